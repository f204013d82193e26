//! Live paths as the API shows them.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use weft_proto::id::{Epoch, PathName};
use weft_proto::media::Tracks;
use weft_proto::time::WallClock;

use super::Fabric;
use crate::ownership::NodeId;
use crate::path::{PathShared, PublisherSlot, ReaderRole, SessionInfo};

/// A session in a description.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionDescription {
    /// The protocol server's name for its kind.
    pub kind: &'static str,
    /// Its public id.
    pub id: String,
}

/// A publisher that waits for its turn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StandbyDescription {
    /// Who it is.
    pub session: SessionDescription,
    /// The lower the sooner its turn comes; 0 for one that came to be the active publisher.
    pub rank: u8,
    /// It could take over now: it sends, and decoding can begin with what it has sent.
    pub ready: bool,
}

/// A path as the API shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PathDescription {
    /// The path.
    pub name: PathName,
    /// The configuration entry that it matched.
    pub conf_name: String,
    /// The owner's label.
    pub node: String,
    /// The ownership.
    pub epoch: Epoch,
    /// Since when somebody publishes; `None` while nobody does.
    pub online_since: Option<WallClock>,
    /// Since when the path lives.
    pub available_since: WallClock,
    /// Who publishes.
    pub publisher: Option<SessionDescription>,
    /// Who waits on this node to publish, the next one first.
    pub standbys: Vec<StandbyDescription>,
    /// How often a standby has taken over on this node.
    pub takeovers: u64,
    /// Who reads.
    pub readers: Vec<SessionDescription>,
    /// To which nodes it is relayed from here.
    pub relays: Vec<NodeId>,
    /// The tracks in force.
    pub tracks: Option<Tracks>,
    /// Payload bytes from publishers.
    pub inbound_bytes: u64,
    /// Bytes to readers.
    pub outbound_bytes: u64,
    /// Units lost or damaged on the way in.
    pub inbound_units_in_error: u64,
    /// The newest group outgrew `groupMax`: new readers start live.
    pub group_overgrown: bool,
}

impl Fabric {
    /// What is known of a path; `None` when it is not live.
    pub fn describe(&self, path: &PathName) -> Option<PathDescription> {
        self.inner.directory.find(path).map(|shared| self.description(&shared))
    }

    /// Whether a publisher, a filler or a relay feeds the path. It is false while readers are held without one.
    pub fn is_available(&self, path: &PathName) -> bool {
        let directory = &self.inner.directory;
        directory.find(path).is_some_and(|shared| directory.is_available(&shared))
    }

    /// The names of all live paths, in order.
    pub fn names(&self) -> Vec<PathName> {
        self.inner.directory.paths.read().keys().cloned().collect()
    }

    /// All live paths, by name.
    pub fn list(&self) -> Vec<PathDescription> {
        self.inner.directory.list().iter().map(|shared| self.description(shared)).collect()
    }

    /// Who owns a path, since when, under which epoch: in a sentence.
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
        let viewers = readers.values().filter(|slot| slot.role == ReaderRole::Viewer);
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
            readers: viewers.map(|slot| describe(&slot.info)).collect(),
            relays,
            tracks: stream.tracks(),
            inbound_bytes: counters.inbound_bytes.load(Ordering::Relaxed),
            outbound_bytes: counters.outbound_bytes.load(Ordering::Relaxed),
            inbound_units_in_error: counters.inbound_units_in_error.load(Ordering::Relaxed),
            group_overgrown: stream.is_overgrown(),
        }
    }
}
