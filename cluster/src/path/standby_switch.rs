//! Switches a path between its active publisher and its standbys, as directed by the core or the registry.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use actix::prelude::*;
use tracing::{info, warn};
use weft_proto::id::Epoch;
use weft_proto::media::{Tracks, VideoSet};
use weft_proto::time::Now;

use super::actor::PathActor;
use super::core::{Event, SessionId};
use super::input_health::StandbyFault;
use super::registry_core::RETURN_AFTER;
use super::shared::{PathShared, PublishTarget, PublisherSlot};
use crate::metrics::METRICS;
use crate::stream::{NoSeam, StandbyMatch, Stream};
use crate::trace::{Trace, failover};

/// Triggers a check of the active publisher and the standbys.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct FailoverTick;

/// This node has acquired the path for one of its standbys.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct ActivateStandby {
    pub(super) epoch: Epoch,
}

/// Another node now owns the path, so the local publisher becomes a standby.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct Demoted;

impl PublisherSlot {
    /// Whether this publisher is a standby.
    pub(crate) fn waits(&self, shared: &PathShared) -> bool {
        self.target.lock().stream.key() != shared.stream.key()
    }

    /// Whether this standby could take over now: it is sending and has buffered a random access point.
    pub(crate) fn is_ready(&self, now: Now) -> bool {
        let has_stalled = self.stall_detector.has_stalled(now) || self.video_detector.has_stalled(now);
        let can_start = self.is_due.load(Ordering::Acquire) || !has_stalled && self.target.lock().stream.has_group();
        self.ended.get().is_none() && can_start
    }

    /// Why this standby could not take over now, if it could not.
    pub(crate) fn standby_fault(&self, now: Now) -> Option<StandbyFault> {
        let stream = self.target.lock().stream.clone();
        if self.stall_detector.has_failed(now) || self.video_detector.has_failed(now) {
            Some(StandbyFault::Stalled)
        } else if stream.is_overgrown() {
            Some(StandbyFault::LongGroups)
        } else {
            (!stream.has_group()).then_some(StandbyFault::NoKeyframe)
        }
    }

    /// Compares this standby with its path.
    pub(super) fn compare(&self, shared: &PathShared) -> StandbyMatch {
        let target = self.target.lock();
        let own = target.comparison.is_some().then(|| target.stream.clone());
        drop(target);
        own.map_or(StandbyMatch::Differs, |own| shared.stream.compare(&own))
    }

    /// How long it has been sending all its tracks.
    fn healthy_for(&self, now: Now) -> Duration {
        self.stall_detector.healthy_for(now).min(self.video_detector.healthy_for(now))
    }
}

impl PathShared {
    /// The standbys that could take over now, best rank first.
    pub(crate) fn ready(&self, now: Now) -> Vec<Arc<PublisherSlot>> {
        let mut ready: Vec<_> = self.standbys.lock().iter().filter(|slot| slot.is_ready(now)).cloned().collect();
        ready.sort_by_key(|slot| slot.rank);
        ready
    }

    /// The source that waits as a standby, if there is one.
    pub(super) fn source_standby(&self) -> Option<Arc<PublisherSlot>> {
        self.standbys.lock().iter().find(|slot| slot.is_source).cloned()
    }

    /// The active publisher on this node. Relays and fillers do not count.
    pub(crate) fn active(&self) -> Option<Arc<PublisherSlot>> {
        self.publisher.lock().clone().filter(|slot| !slot.relayed && !slot.is_filler)
    }
}

impl PathActor {
    /// Creates the private stream that buffers a standby's units.
    pub(super) fn target_of_standby(&self, tracks: Tracks) -> PublishTarget {
        let (path, policy) = (self.shared.stream.path(), self.shared.policy());
        let is_compared = self.directory.has_seams(path, &policy);
        let stream = Stream::of_standby(path.clone(), tracks, is_compared, &policy.stream, self.shared.stream.budget());
        let comparison = || (self.shared.stream.hold_for_comparison(), self.shared.video_demand.add(VideoSet::ALL));
        let generation = stream.generation();
        PublishTarget { comparison: is_compared.then(comparison), ..PublishTarget::new(stream, generation) }
    }

    /// Relays the path from its owner while a standby is compared with it.
    pub(super) fn follow_owner(&mut self, ctx: &mut Context<Self>) {
        let standbys = self.shared.standbys.lock().clone();
        if standbys.iter().any(|slot| slot.target.lock().comparison.is_some()) && self.is_elsewhere() {
            self.feed(Event::Follow, ctx);
        }
    }

    /// Reports to the core which standbys are ready.
    pub(super) fn report_ready(&mut self, ctx: &mut Context<Self>) {
        if !self.shared.standbys.lock().is_empty() {
            let ready = self.shared.ready(self.clock.now()).iter().map(|slot| slot.id).collect();
            self.feed(Event::Ready(ready), ctx);
        }
    }

    /// Makes a standby the active publisher, from the path's next frame on or else from its own newest group.
    pub(super) fn take_over(&self, id: SessionId) {
        let Some(slot) = self.shared.standbys.lock().iter().find(|slot| slot.id == id).cloned() else { return };
        let (stream, now) = (&self.shared.stream, self.clock.now());
        let mut target = slot.target.lock();
        let Some(tracks) = target.stream.tracks() else { return };
        let seam =
            if target.comparison.is_some() { stream.join(&target.stream, now) } else { Err(NoSeam::NotCompared) };
        let generation = match seam {
            Ok((generation, _)) => generation,
            Err(_) => stream.splice(tracks, target.stream.group(), now),
        };
        let mut waiting = std::mem::replace(&mut *target, PublishTarget::new(stream.clone(), generation));
        target.takeover = Some(seam.map(|(_, keyframe_micros)| keyframe_micros));
        target.history = waiting.comparison.take().map(|(history, _)| history);
        drop((target, waiting));
        slot.is_due.store(false, Ordering::Release);
        let path = stream.path();
        let seamless = seam.is_ok();
        let reason = seam.err().map(|reason| reason.to_string());
        let epoch = stream.epoch().0;
        info!(%path, epoch, kind = slot.info.kind, session = slot.info.id, seamless, reason, "a standby has taken over");
        METRICS.takeovers.inc();
        let span = Trace::Path(path).span("takeover").session(slot.info.kind, &slot.info.id).epoch(stream.epoch());
        drop(match reason {
            None => span.set("weft.result", "seamless"),
            Some(reason) => span.set("weft.result", "spliced").set("weft.reason", reason),
        });
        failover::path_resumed(path, stream.since_relayed(now));
        // In this order, another thread always finds the publisher in at least one of the two places.
        *self.shared.publisher.lock() = Some(slot);
        self.shared.standbys.lock().retain(|slot| slot.id != id);
    }

    /// Makes the active publisher a standby.
    pub(super) fn demote(&self, id: SessionId) {
        let Some(slot) = self.shared.publisher.lock().take_if(|slot| slot.id == id) else { return };
        let stream = &self.shared.stream;
        if let Some(tracks) = stream.tracks() {
            *slot.target.lock() = self.target_of_standby(tracks);
        }
        info!(path = %stream.path(), kind = slot.info.kind, session = slot.info.id, "publisher is now a standby");
        self.shared.standbys.lock().push(slot);
    }
}

impl Handler<FailoverTick> for PathActor {
    type Result = ();

    fn handle(&mut self, _: FailoverTick, ctx: &mut Self::Context) {
        self.arrived();
        self.report_ready(ctx);
        self.follow_owner(ctx);
        let now = self.clock.now();
        let Some(active) = self.shared.active() else { return };
        // If a camera stalls, so does its standby, which must have time to withdraw. A handover would close this connection,
        // and lose what the camera sends next.
        let is_silent = if self.shared.policy().is_pulled() {
            active.stall_detector.has_failed(now)
        } else {
            active.stall_detector.has_stalled(now)
        };
        if is_silent || active.video_detector.has_failed(now) {
            self.feed(Event::Stalled { id: active.id }, ctx);
            if self.core.publisher() != Some(active.id) {
                let path = self.shared.stream.path();
                let (detector, missing) =
                    if is_silent { (&active.stall_detector, "media") } else { (&active.video_detector, "video") };
                let silent_for = detector.silent_for(now);
                warn!(%path, session = active.info.id, ?silent_for, "publisher stalled: no {missing} received");
                Trace::Path(path).span("stall").session(active.info.kind, &active.info.id).took(silent_for);
            }
        } else if let Some(better) = self.shared.ready(now).first().filter(|slot| slot.healthy_for(now) >= RETURN_AFTER)
        {
            self.feed(Event::Recovered { id: better.id }, ctx);
        }
    }
}

impl Handler<ActivateStandby> for PathActor {
    type Result = ();

    fn handle(&mut self, ActivateStandby { epoch }: ActivateStandby, ctx: &mut Self::Context) {
        self.arrived();
        if !self.shared.stream.accept_grant(epoch) {
            return;
        }
        self.report_ready(ctx);
        self.end_filler(ctx);
        self.feed(Event::Turn, ctx);
    }
}

impl Handler<Demoted> for PathActor {
    type Result = ();

    fn handle(&mut self, _: Demoted, ctx: &mut Self::Context) {
        self.arrived();
        // The path may have returned to this node in the meantime.
        if self.is_elsewhere() {
            self.end_filler(ctx);
            self.feed(Event::Passed, ctx);
        }
    }
}
