//! The registry's handling of sources. It claims a path before the source is pulled, keeps it during the pull, and
//! releases it when the demand ends.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use actix::prelude::*;
use tracing::{debug, warn};
use weft_proto::id::{Epoch, PathName};

use super::actor::PullStarted;
use super::registry::Registry;
use super::registry_core::RegistryEvent;
use super::shared::PathShared;
use super::source_move::{MoveAttempt, MoveProgress, OwnerStream};
use crate::ownership::{ClaimError, ClaimFuture};

/// The cluster has made this node the owner of a path whose source it must pull.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct SourceAssigned {
    pub(crate) path: PathName,
    pub(crate) epoch: Epoch,
}

/// This node has lost the path and no longer pulls its source.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct SourceUnassigned {
    pub(crate) path: PathName,
}

/// Asks this node to take over a source from the node that pulls it.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct TakeSource {
    pub(crate) path: PathName,
}

/// Completes a [`TakeSource`] without waiting for media.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct CompleteTake {
    pub(crate) path: PathName,
}

/// Cancels a [`TakeSource`] whose source has not delivered media.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct CancelTake {
    pub(crate) path: PathName,
}

/// A reader wants a source that is pulled on demand.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct SourceDemand {
    pub(crate) path: PathName,
    /// Another node has the reader, and has chosen this one.
    pub(crate) is_delegated: bool,
}

/// An on-demand source is no longer needed.
#[derive(Message)]
#[rtype(result = "()")]
pub(crate) struct SourceDemandGone {
    pub(crate) path: PathName,
}

/// Timeout of a takeover's claim. It is short because both nodes are connected to the source in the meantime.
const TAKEOVER_CLAIM_TIMEOUT: Duration = Duration::from_millis(500);

/// Applies the short takeover timeout to a claim.
pub(super) fn with_takeover_timeout(claim: ClaimFuture, allowance: Duration) -> ClaimFuture {
    Box::pin(async move {
        tokio::time::timeout(TAKEOVER_CLAIM_TIMEOUT + allowance, claim).await.unwrap_or(Err(ClaimError::NoQuorum))
    })
}

impl Registry {
    /// Keeps the path alive whether or not its source responds.
    pub(super) fn keep(&mut self, path: &PathName, epoch: Epoch, ctx: &Context<Self>) {
        // A drain may promote this node's standby and ask it for a move too, whose timeout would stop the source.
        self.taking_over.remove(path);
        let Some(shared) = self.find_or_create(path) else { return };
        // If it is refused, so is the source when it connects, and the loss of the path is reported soon.
        shared.stream.accept_grant(epoch);
        shared.pulled.store(true, Ordering::Release);
        let addr = self.actor(&shared, &ctx.address());
        shared.pending.fetch_add(1, Ordering::AcqRel);
        addr.do_send(PullStarted);
    }

    /// Assigns a path's source to this node, which has just been found to own the path.
    pub(super) fn assign_claimed(&mut self, path: PathName, epoch: Epoch, ctx: &mut Context<Self>) {
        let Some(source) = self.directory.policy.path(&path).and_then(|policy| policy.source) else { return };
        self.directory.assignments.assign(&path, &source);
        self.keep(&path, epoch, ctx);
        // If the path was lost a moment ago, the cluster thread found no assignment to remove.
        let held = self.directory.ownership.held(&path).into_actor(self);
        ctx.spawn(held.map(move |held, this, _| {
            if held.is_err() && this.directory.assignments.unassign(&path) {
                this.release(&path);
            }
        }));
    }

    /// Stops keeping the path alive: it now lasts only as long as it has a publisher or readers.
    pub(super) fn release(&mut self, path: &PathName) {
        let Some(shared) = self.directory.find(path) else { return };
        shared.pulled.store(false, Ordering::Release);
        if shared.is_unused() {
            self.directory.report_publisher(&shared);
            self.directory.remove(&shared);
            self.actors.remove(path);
        }
    }

    /// Stops pulling the source on this node's own initiative and releases the path.
    fn give_up(&mut self, path: &PathName) {
        let Some(source) = self.directory.assignments.of(path) else { return };
        self.directory.assignments.unassign(path);
        self.release(path);
        // A client that publishes to a hosted path keeps it until it leaves.
        let has_client = source.is_hosted() && self.directory.find(path).is_some_and(|it| it.active().is_some());
        if !has_client {
            self.directory.ownership.let_go(path);
        }
    }

    /// Claims a source that this node is taking over, once its standby can take the place of the owner's connection.
    pub(super) fn advance_move(&mut self, shared: &Arc<PathShared>, ctx: &mut Context<Self>) {
        let path = shared.stream.path().clone();
        let now = self.directory.clock.now();
        let Some((attempt, standby)) = self.taking_over.get_mut(&path).zip(shared.source_standby()) else { return };
        let relay = shared.publisher.lock().clone();
        let owner = match relay {
            _ if shared.has_left_elsewhere() => OwnerStream::Left,
            Some(relay) if !relay.stall_detector.has_stalled(now) => OwnerStream::Flowing,
            _ => OwnerStream::Silent,
        };
        let group = standby.target.lock().stream.newest_group().map(|(index, _)| index);
        let segment_seconds = shared.stream.reached().map_or(0, |progress| progress.numbers.target_seconds);
        if !attempt.is_due(MoveProgress { owner, comparison: standby.compare(shared), group, segment_seconds }, now) {
            return;
        }
        self.taking_over.remove(&path);
        self.core.begin_claim(&path);
        let ownership = &self.directory.ownership;
        let claim = with_takeover_timeout(ownership.claim_source(&path, true), ownership.allowance());
        let shared = shared.clone();
        ctx.spawn(claim.into_actor(self).map(move |claimed, this, ctx| {
            this.core.end_claim(&path);
            match claimed {
                Ok(epoch) if shared.source_standby().is_some() => this.feed(&path, RegistryEvent::Promoted(epoch), ctx),
                _ => this.taken(&path, claimed, ctx),
            }
        }));
    }

    /// Handles the result of the claim for a source that this node is taking over.
    pub(super) fn taken(&mut self, path: &PathName, claimed: Result<Epoch, ClaimError>, ctx: &Context<Self>) {
        match claimed {
            Ok(epoch) => self.keep(path, epoch, ctx),
            Err(error) => {
                warn!(%path, "cannot take over the source: {error}");
                self.directory.assignments.unassign(path);
                // The claim may still be granted a moment later.
                self.directory.ownership.let_go(path);
            }
        }
    }

    /// Applies a configuration change: releases the sources that were removed or belong elsewhere, and updates the others.
    pub(super) fn review_assignments(&mut self, ctx: &Context<Self>) {
        for path in self.directory.assignments.paths() {
            match self.directory.source_for_here(&path) {
                None => self.give_up(&path),
                Some(source) => {
                    self.directory.assignments.update(&path, &source);
                    // The source may have become on-demand.
                    if let Some(shared) = self.directory.find(&path) {
                        let addr = self.actor(&shared, &ctx.address());
                        shared.pending.fetch_add(1, Ordering::AcqRel);
                        addr.do_send(PullStarted);
                    }
                }
            }
        }
    }
}

impl Handler<SourceAssigned> for Registry {
    type Result = ();

    fn handle(&mut self, SourceAssigned { path, epoch }: SourceAssigned, ctx: &mut Self::Context) {
        // The assignment may have been lost again in the meantime.
        if self.directory.assignments.of(&path).is_some() {
            self.keep(&path, epoch, ctx);
        }
    }
}

impl Handler<SourceUnassigned> for Registry {
    type Result = ();

    fn handle(&mut self, SourceUnassigned { path }: SourceUnassigned, _: &mut Self::Context) {
        if self.directory.assignments.of(&path).is_none() {
            self.release(&path);
        }
    }
}

/// A source that is being taken over must deliver media within this time.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(10);

impl Handler<TakeSource> for Registry {
    type Result = ();

    fn handle(&mut self, TakeSource { path }: TakeSource, ctx: &mut Self::Context) {
        let source = self.directory.source_for_here(&path);
        let (Some(source), None) = (source, self.directory.assignments.of(&path)) else { return };
        if source.is_hosted() {
            return self.take_hosted(path, ctx);
        }
        self.takeovers += 1;
        let number = self.takeovers;
        self.taking_over.insert(path.clone(), MoveAttempt::new(number, self.directory.clock.now()));
        self.directory.assignments.assign(&path, &source);
        ctx.run_later(TAKEOVER_TIMEOUT, move |this, _| {
            if this.taking_over.get(&path).is_some_and(|attempt| attempt.number == number) {
                this.taking_over.remove(&path);
                warn!(%path, "taking over the source timed out: it stays on its current node");
                this.directory.assignments.unassign(&path);
            }
        });
    }
}

impl Handler<CompleteTake> for Registry {
    type Result = ();

    fn handle(&mut self, CompleteTake { path }: CompleteTake, ctx: &mut Self::Context) {
        if self.taking_over.remove(&path).is_some() {
            let claim = self.directory.ownership.claim_source(&path, true).into_actor(self);
            ctx.spawn(claim.map(move |claimed, this, ctx| this.taken(&path, claimed, ctx)));
        }
    }
}

impl Handler<CancelTake> for Registry {
    type Result = ();

    fn handle(&mut self, CancelTake { path }: CancelTake, _: &mut Self::Context) {
        if self.taking_over.remove(&path).is_some() {
            self.directory.assignments.unassign(&path);
        }
    }
}

impl Handler<SourceDemand> for Registry {
    type Result = ResponseActFuture<Self, ()>;

    fn handle(&mut self, SourceDemand { path, is_delegated }: SourceDemand, _: &mut Self::Context) -> Self::Result {
        let ownership = &self.directory.ownership;
        let is_here = is_delegated || !self.directory.is_clustered();
        let claim = if is_here { ownership.claim_source(&path, false) } else { ownership.demand_source(&path) };
        Box::pin(claim.into_actor(self).map(move |claimed, this, ctx| match claimed {
            Ok(epoch) if this.directory.policy.path(&path).is_some_and(|policy| policy.source.is_some()) => {
                this.assign_claimed(path, epoch, ctx);
            }
            Ok(_) => this.directory.ownership.let_go(&path),
            // Another node has to pull the source, or claimed it at the same time and won.
            Err(ClaimError::Owned(_)) => {
                debug!(%path, "another node pulls the source");
                if let (Some(relays), Some(shared)) = (this.directory.relays.get(), this.directory.find(&path)) {
                    relays.want(shared);
                }
            }
            Err(ClaimError::NoNode) if path.is_transcoded() => warn!(%path, "no node can transcode the output"),
            Err(error) => warn!(%path, "cannot start pulling the source: {error}"),
        }))
    }
}

impl Handler<SourceDemandGone> for Registry {
    type Result = ();

    fn handle(&mut self, SourceDemandGone { path }: SourceDemandGone, _: &mut Self::Context) {
        let policy = self.directory.policy.path(&path);
        if policy.is_some_and(|policy| policy.source.is_some() && policy.life.on_demand.is_some()) {
            self.give_up(&path);
        }
    }
}
