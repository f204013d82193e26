//! The live paths of a node, and the interfaces for their configuration and observers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use parking_lot::RwLock;
use tokio::sync::watch;
use weft_proto::id::{Epoch, PathName};

use super::assignments::Assignments;
use super::core::PathSettings;
use super::shared::{EndReason, PathShared, SessionInfo};
use crate::clock::Clock;
use crate::ownership::{OwnedBy, OwnershipClient, SourceRule};
use crate::stream::{Budget, History, StartLimits, StreamSettings};

/// The configuration of one path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PathPolicy {
    /// Name of the configuration entry that matched.
    pub conf_name: String,
    /// Rules and timeouts for publishers and readers.
    pub life: PathSettings,
    /// Settings of the stream and its log.
    pub stream: StreamSettings,
    /// Limits on where in the log a player starts.
    pub start: StartLimits,
    /// The source that a node pulls. If set, clients cannot publish, unless it [is hosted](PulledSource::is_hosted).
    pub source: Option<PulledSource>,
}

/// A stream that a node pulls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PulledSource {
    /// The source type, as shown in the API.
    pub kind: &'static str,
    /// The URL to pull from.
    pub url: String,
    /// Pull only while the node is part of a quorum, so that two nodes never pull at once, even during a partition.
    pub exclusive: bool,
}

impl PulledSource {
    /// The path's owner runs a command that may publish to it.
    pub const COMMAND: Self = Self { kind: "command", url: String::new(), exclusive: false };

    /// The path's owner plays a filler while there is no publisher.
    pub const FILLER: Self = Self { kind: "filler", url: String::new(), exclusive: false };

    /// Whether the path is placed on a node like a source, but is fed by clients instead of being pulled.
    pub fn is_hosted(&self) -> bool {
        *self == Self::COMMAND || *self == Self::FILLER
    }
}

impl PathPolicy {
    /// Whether a node pulls the stream, so that no client may publish.
    pub(crate) fn is_pulled(&self) -> bool {
        self.source.as_ref().is_some_and(|source| !source.is_hosted())
    }

    /// Whether the path has an owner even without a publisher or reader, and clients publish to it.
    pub(crate) fn is_always_hosted(&self) -> bool {
        self.life.on_demand.is_none() && self.source.as_ref().is_some_and(PulledSource::is_hosted)
    }
}

/// Observes the active publishers of this node. Relays, fillers and standbys are not reported.
pub trait PublisherObserver: Send + Sync + 'static {
    /// The path's publisher has changed or left. Called in order on the control thread; must not block.
    fn publisher_changed(&self, _path: &PathName, _publisher: Option<&SessionInfo>) {}

    /// The fabric has ended or demoted the path's publisher. [`Self::publisher_changed`] follows at once.
    fn publisher_ended(&self, _path: &PathName, _reason: EndReason) {}

    /// Like [`Self::publisher_changed`], but also when a filler starts or ends. See [`crate::Fabric::local_feed`].
    fn feed_changed(&self, _path: &PathName) {}

    /// A reader or relay has joined a path that has no publisher on this node. Called like the methods above.
    fn publisher_wanted(&self, _path: &PathName) {}
}

/// Provides the configuration of paths.
pub trait Policy: Send + Sync + 'static {
    /// The settings of a path; `None` when no entry allows it.
    fn path(&self, path: &PathName) -> Option<PathPolicy>;

    /// What a path's log keeps for readers that may join.
    fn history(&self, _: &PathName) -> History {
        History::Everything
    }

    /// How much of that history remains besides the newest group, if the node's budget for history does not reach the path.
    /// With `None`, all of it does.
    fn history_min(&self, _: &PathName) -> Option<Duration> {
        None
    }

    /// Whether a path's video tracks are renditions, so that another one leads while the first is silent.
    fn has_renditions(&self, _: &PathName) -> bool {
        false
    }

    /// Whether a path is dated by its publisher's clock.
    fn uses_capture_time(&self, _: &PathName) -> bool {
        false
    }

    /// The names of the messages of timed data that a path carries.
    fn message_names(&self, _: &PathName) -> Vec<String> {
        Vec::new()
    }

    /// Whether a path's clients stay when its own entry is deleted and another entry admits them.
    fn keeps_clients_of_deleted_entry(&self) -> bool {
        false
    }

    /// The paths whose sources one node of the cluster must always pull.
    fn sources(&self) -> Arc<[PathName]> {
        Arc::default()
    }

    /// The paths that are pulled from the same device as this one, sorted and including it. They are kept on one node.
    fn device_paths(&self, _: &PathName) -> Vec<PathName> {
        Vec::new()
    }

    /// Where a path's source, command or filler may run; `None` if it has none.
    fn source_rule(&self, _: &PathName) -> Option<SourceRule> {
        None
    }
}

/// Starts and stops the relaying of other nodes' paths to this one.
pub(crate) trait RelayControl: Send + Sync {
    /// Starts relaying another node's path to this node.
    fn want(&self, path: Arc<PathShared>);

    /// Stops relaying a path that is no longer needed here.
    fn forget(&self, path: &PathName);

    /// Whether the path's owner is up, but known to be out of reach for relays.
    fn is_owner_blocked(&self, path: &PathName) -> bool;

    /// Completes the log of a path that this node was granted, with the units that only other nodes have.
    fn fetch_tail(&self, path: &PathShared, epoch: Epoch) -> LocalBoxFuture<'static, ()>;
}

/// The live paths by name. Only the registry writes to it.
pub(crate) struct Directory {
    pub(crate) video_demands: super::VideoDemands,
    pub(crate) seats: super::ViewerSeats,
    pub(crate) shows: super::ShowTotals,
    /// Claims and releases paths for this node.
    pub(crate) ownership: Arc<dyn OwnershipClient>,
    /// Controls relays; unset on a standalone node.
    pub(crate) relays: OnceLock<Box<dyn RelayControl>>,
    pub(crate) clock: Clock,
    pub(crate) budget: Arc<Budget>,
    pub(crate) policy: Arc<dyn Policy>,
    pub(crate) paths: RwLock<BTreeMap<PathName, Arc<PathShared>>>,
    /// The sources that this node pulls.
    pub(crate) assignments: Assignments,
    /// The sources of other nodes that this node pulls as their standby.
    pub(crate) standby_sources: watch::Sender<BTreeSet<PathName>>,
    pub(crate) observers: RwLock<Vec<Arc<dyn PublisherObserver>>>,
}

impl Directory {
    /// Notifies the observers if the path's publisher or filler has changed since the last report.
    pub(super) fn report_publisher(&self, shared: &PathShared) {
        let active = shared.active();
        let earlier = std::mem::replace(&mut *shared.reported.lock(), active.clone());
        if earlier.as_ref().map(|slot| slot.id) != active.as_ref().map(|slot| slot.id) {
            let reason = earlier.and_then(|earlier| {
                // A publisher that a standby has replaced stays connected, as a standby itself.
                let is_demoted = shared.standbys.lock().iter().any(|slot| slot.id == earlier.id);
                earlier.ended.get().copied().or(is_demoted.then_some(EndReason::Replaced))
            });
            for observer in self.observers.read().iter() {
                if let Some(reason) = reason {
                    observer.publisher_ended(shared.stream.path(), reason);
                }
                observer.publisher_changed(shared.stream.path(), active.as_ref().map(|slot| &slot.info));
            }
        }
        let feed = shared.local_feed().map(|slot| slot.id);
        if std::mem::replace(&mut *shared.reported_feed.lock(), feed) != feed {
            self.observers.read().iter().for_each(|observer| observer.feed_changed(shared.stream.path()));
        }
    }

    /// Notifies the observers of a new reader, if the path has no publisher for it.
    pub(super) fn report_reader(&self, shared: &PathShared) {
        if shared.active().is_none() {
            self.observers.read().iter().for_each(|observer| observer.publisher_wanted(shared.stream.path()));
        }
    }

    /// Whether a publisher, a filler or a relay from the owner feeds the path. Held readers alone do not count.
    pub(crate) fn is_available(&self, shared: &PathShared) -> bool {
        let is_relayed = shared.publisher.lock().as_ref().map(|slot| slot.relayed);
        // A relay outlives its owner's claim while its readers are held.
        let is_fed = is_relayed.is_some_and(|is_relayed| !is_relayed || self.is_elsewhere(shared.stream.path()));
        is_fed && shared.stream.tracks().is_some()
    }

    /// Removes a path that is no longer used here. Its show may go on at other nodes.
    pub(super) fn remove(&self, shared: &PathShared) {
        let path = shared.stream.path();
        let sent = shared.stream.counters().outbound_bytes.load(Ordering::Relaxed);
        if sent > 0 && self.is_clustered() && !path.is_companion() {
            self.shows.with(path, &*self.ownership, |show| show.sent_earlier = sent);
        }
        self.paths.write().remove(path);
    }

    pub(crate) fn find(&self, path: &PathName) -> Option<Arc<PathShared>> {
        self.paths.read().get(path).cloned()
    }

    /// Returns the path's source, if its rule lets this node pull it.
    pub(crate) fn source_for_here(&self, path: &PathName) -> Option<PulledSource> {
        let source = self.policy.path(path)?.source?;
        // A standalone node runs every source, so that a cluster's configuration can be tried on it.
        let is_permitted =
            !self.is_clustered() || self.policy.source_rule(path).is_none_or(|rule| self.ownership.may_pull(&rule));
        is_permitted.then_some(source)
    }

    /// Whether a standby with the same frames may continue a path within a group.
    pub(super) fn has_seams(&self, path: &PathName, policy: &PathPolicy) -> bool {
        let has_plain_source = policy.source.as_ref().is_none_or(|source| !source.exclusive && !source.is_hosted());
        has_plain_source && policy.life.on_demand.is_none() && !path.is_transcoded()
    }

    /// Whether this node pulls another node's source as its standby.
    pub(crate) fn is_source_standby(&self, path: &PathName) -> bool {
        self.standby_sources.borrow().contains(path)
    }

    /// Whether there can be other nodes. A standalone node has no relays.
    pub(crate) fn is_clustered(&self) -> bool {
        self.relays.get().is_some()
    }

    /// Whether another node owns the path.
    pub(crate) fn is_elsewhere(&self, path: &PathName) -> bool {
        self.is_clustered() && self.ownership.standing(path).owner == OwnedBy::Other
    }

    /// Whether a path has no media here, and none can come, because its owner is out of reach.
    pub(crate) fn is_out_of_reach(&self, path: &PathName) -> bool {
        self.relays.get().is_some_and(|relays| relays.is_owner_blocked(path))
            && self.find(path).is_none_or(|shared| !self.is_available(&shared))
    }

    /// All live paths, by name.
    pub(crate) fn list(&self) -> Vec<Arc<PathShared>> {
        self.paths.read().values().cloned().collect()
    }
}
