//! Descriptions of live paths for the API.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use weft_proto::id::{Epoch, PathName};
use weft_proto::media::Tracks;
use weft_proto::time::WallClock;

use super::Fabric;
use crate::ownership::NodeId;
use crate::path::{InputFault, InputHealth, PathShared, PublisherSlot, SessionInfo};
use crate::stream::{MessageRate, NoSeam, Stream, TimeOrigin};

/// Identifies a publisher or reader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionDescription {
    /// The session type, as named by the protocol server.
    pub kind: &'static str,
    /// The session's public id.
    pub id: String,
}

/// A publisher that is waiting to take over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StandbyDescription {
    /// The standby's session.
    pub session: SessionDescription,
    /// Lower ranks take over first. 0 means that it connected as a regular publisher.
    pub rank: u8,
    /// Whether it could take over now: it is sending and has delivered a random access point.
    pub ready: bool,
}

/// A path as the API shows it.
#[derive(Clone, Debug, PartialEq)]
pub struct PathDescription {
    /// The path's name.
    pub name: PathName,
    /// The configuration entry that it matched.
    pub conf_name: String,
    /// The owner's label.
    pub node: String,
    /// The current ownership epoch.
    pub epoch: Epoch,
    /// When the publisher started, or `None` if there is no publisher.
    pub online_since: Option<WallClock>,
    /// When the path became available.
    pub available_since: WallClock,
    /// The active publisher or pulled source.
    pub publisher: Option<SessionDescription>,
    /// The standbys on this node, in takeover order.
    pub standbys: Vec<StandbyDescription>,
    /// Number of standby takeovers on this node.
    pub takeovers: u64,
    /// The viewers on this node, except those that another node counts.
    pub readers: Vec<SessionDescription>,
    /// The nodes that this node relays the path to.
    pub relays: Vec<NodeId>,
    /// The current tracks.
    pub tracks: Option<Tracks>,
    /// Payload bytes received from publishers.
    pub inbound_bytes: u64,
    /// Bytes sent to readers.
    pub outbound_bytes: u64,
    /// Number of inbound units that were lost or damaged.
    pub inbound_units_in_error: u64,
    /// Whether the newest group exceeded `groupMaxBytes`, in which case new readers start at the live edge.
    pub group_overgrown: bool,
    /// The names of its timed data, with the traffic that this node has admitted.
    pub messages: Vec<MessageRate>,
}

impl Fabric {
    /// Describes a path, or returns `None` if it is not live.
    pub fn describe(&self, path: &PathName) -> Option<PathDescription> {
        self.inner.directory.find(path).map(|shared| self.description(&shared))
    }

    /// Whether a publisher, a filler or a relay feeds the path. It is false while readers are held without one.
    pub fn is_available(&self, path: &PathName) -> bool {
        let directory = &self.inner.directory;
        directory.find(path).is_some_and(|shared| directory.is_available(&shared))
    }

    /// What is wrong with the media of the publishers and standbys on this node.
    pub fn input_faults(&self) -> Vec<(PathName, InputFault)> {
        let now = self.clock().now();
        let mut faults = Vec::new();
        for (path, shared) in self.inner.directory.paths.read().iter().filter(|(path, _)| !path.is_companion()) {
            // If the camera itself has stopped, that is not the standby's fault.
            if shared.publisher.lock().as_ref().is_some_and(|slot| !slot.stall_detector.has_failed(now)) {
                let standbys = shared.standbys.lock().clone();
                let fault = standbys.iter().find_map(|slot| slot.standby_fault(now));
                faults.extend(fault.map(|fault| (path.clone(), InputFault::Standby(fault))));
            }
            let Some(slot) = shared.active() else { continue };
            let health = *slot.health.lock();
            let has_stalled = slot.video_detector.has_failed(now) && !slot.stall_detector.has_failed(now);
            let stalled = has_stalled.then_some(InputFault::VideoStalled(health.instead()));
            faults.extend(health.faults(now).chain(stalled).map(|fault| (path.clone(), fault)));
        }
        faults
    }

    /// The state of a path's publisher of this kind on this node, whether it is active or a standby.
    pub fn input_health(&self, path: &PathName, kind: &str) -> Option<InputHealth> {
        let slot = self.inner.directory.find(path)?.publisher_with(|slot| !slot.relayed && slot.info.kind == kind)?;
        Some(*slot.health.lock())
    }

    /// A stream that nothing ever publishes to, for what outlasts a path. `None` if the path is not configured.
    pub fn empty_stream(&self, path: &PathName) -> Option<Arc<Stream>> {
        let (directory, clock) = (&self.inner.directory, self.clock());
        let (settings, origin) = (directory.policy.path(path)?.stream, TimeOrigin::new(clock.now(), clock.wall()));
        Some(Stream::new(path.clone(), Epoch::default(), origin, &settings, &directory.budget))
    }

    /// The stream of a live path, without becoming its reader.
    pub fn stream(&self, path: &PathName) -> Option<Arc<Stream>> {
        self.inner.directory.find(path).map(|shared| shared.stream.clone())
    }

    /// The names of all paths that are live, have viewers, or have had some in the running show. In order and without
    /// companions.
    pub fn names(&self) -> Vec<PathName> {
        let mut names = self.inner.directory.seats.paths();
        names.extend(self.inner.directory.paths.read().keys().filter(|path| !path.is_companion()).cloned());
        names.extend(self.inner.directory.shows.dropped_paths().into_iter().filter(|path| self.sent_earlier(path) > 0));
        names.sort();
        names.dedup();
        names
    }

    /// Describes all live paths but companions, sorted by name.
    pub fn list(&self) -> Vec<PathDescription> {
        self.inner
            .directory
            .list()
            .iter()
            .filter(|shared| !shared.stream.path().is_companion())
            .map(|shared| self.description(shared))
            .collect()
    }

    /// Explains in one sentence which node owns a path, under which epoch, and who is publishing.
    pub fn why(&self, path: &PathName) -> String {
        let Some(description) = self.describe(path) else {
            return match self.inner.directory.ownership.owner(path) {
                Some((node, Epoch(epoch))) => format!("{path}: node {node} owns it under epoch {epoch}"),
                None => format!("{path}: nobody publishes or reads it, so no node owns it"),
            };
        };
        let Epoch(epoch) = description.epoch;
        let publisher = match &description.publisher {
            Some(publisher) => format!("{} {} publishes", publisher.kind, publisher.id),
            None if self.is_published_here(path) => "nobody publishes and its filler plays".to_owned(),
            None => "its publisher disconnected and its readers are waiting".to_owned(),
        };
        format!("{path}: node {} owns it under epoch {epoch}; {publisher}", description.node)
    }

    /// The source that this node pulls for a path.
    fn source_of(&self, path: &PathName) -> Option<SessionDescription> {
        let source = self.inner.directory.assignments.of(path).filter(|source| !source.is_hosted())?;
        Some(SessionDescription { kind: source.kind, id: String::new() })
    }

    /// If the path's publisher on this node has taken over as a standby: why it did not continue with the next frame.
    pub fn last_takeover(&self, path: &PathName) -> Option<Result<(), NoSeam>> {
        let publisher = self.inner.directory.find(path)?.active()?;
        let takeover = publisher.target.lock().takeover?;
        Some(takeover.map(drop))
    }

    fn owner_name(&self, path: &PathName) -> String {
        self.inner.directory.ownership.owner(path).map_or_else(|| self.inner.node.clone(), |(node, _)| node)
    }

    fn description(&self, shared: &PathShared) -> PathDescription {
        let describe = |info: &SessionInfo| SessionDescription { kind: info.kind, id: info.id.clone() };
        let publisher = shared.publisher.lock().clone().filter(|slot| !slot.is_filler);
        let (stream, now) = (&shared.stream, self.clock().now());
        let standby = |slot: &Arc<PublisherSlot>| StandbyDescription {
            session: describe(&slot.info),
            rank: slot.rank,
            ready: slot.is_ready(now),
        };
        let mut standbys: Vec<_> = shared.standbys.lock().iter().map(standby).collect();
        standbys.sort_by_key(|standby| (standby.rank, !standby.ready));
        let counters = stream.counters();
        let relays = shared.relay_subscribers();
        let readers = shared.readers.lock();
        let viewers = readers.values().filter(|slot| slot.is_counted());
        PathDescription {
            name: stream.path().clone(),
            conf_name: shared.policy().conf_name.clone(),
            node: self.owner_name(stream.path()),
            epoch: stream.epoch(),
            online_since: publisher.as_ref().map(|slot| slot.since),
            available_since: stream.origin().wall(),
            publisher: publisher.as_ref().map(|slot| describe(&slot.info)).or_else(|| self.source_of(stream.path())),
            standbys,
            takeovers: counters.takeovers.load(Ordering::Relaxed),
            readers: viewers.map(|slot| describe(&slot.info)).chain(self.seated_viewers(stream.path())).collect(),
            relays,
            tracks: stream.tracks(),
            inbound_bytes: counters.inbound_bytes.load(Ordering::Relaxed),
            outbound_bytes: counters.outbound_bytes.load(Ordering::Relaxed),
            inbound_units_in_error: counters.inbound_units_in_error.load(Ordering::Relaxed),
            group_overgrown: stream.is_overgrown(),
            messages: stream.message_rates(self.clock().now()),
        }
    }
}
