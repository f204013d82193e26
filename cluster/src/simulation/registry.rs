//! The paths of one simulated process. The real [`RegistryCore`], [`Core`] and [`EpochGuard`] decide, and `node` executes
//! their commands. This file holds the state that they work on, and receives the member's events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use weft_proto::id::{Epoch, PathName};
use weft_proto::wire::load::RecordKey;

use super::checker::sources;
use super::failover::failover_path;
use super::sites::{site_rule, site_source};
use crate::epochs::{EpochGuard, LOCAL_EPOCH};
use crate::failpoints::NO_DEMOTION;
use crate::membership::OwnershipEvents;
use crate::ownership::{NodeId, PathOwnership, SourceRule};
use crate::path::{Core, PathSettings, PathView, RegistryCore, RegistryEvent, SessionId};

/// The registry of one process.
#[derive(Default)]
pub(super) struct SimRegistry {
    /// The node that this registry belongs to.
    node: Option<NodeId>,
    pub(super) paths: Mutex<SimPaths>,
    pub(super) has_mail: Notify,
}

#[derive(Default)]
pub(super) struct SimPaths {
    pub(super) core: RegistryCore,
    pub(super) live: BTreeMap<PathName, SimPath>,
    /// These outlive their paths, because simulated frames arrive without a subscription.
    pub(super) epochs: BTreeMap<PathName, EpochGuard>,
    /// All epochs that were granted to this process.
    pub(super) grants: BTreeMap<PathName, BTreeSet<Epoch>>,
    /// The always-on sources that the node has accepted.
    pub(super) sources: BTreeSet<PathName>,
    pub(super) mailbox: Vec<(PathName, SimMessage)>,
    pub(super) next_session: u64,
    /// Set after the fault phase, to stop the redundant publisher from connecting and leaving at random.
    pub(super) is_frozen: bool,
}

/// A path in use.
pub(super) struct SimPath {
    pub(super) core: Core,
    pub(super) settings: PathSettings,
    /// The active publisher, the standbys, and those that were told to leave.
    pub(super) publishers: BTreeMap<SessionId, SimPublisher>,
    pub(super) readers: BTreeSet<SessionId>,
    /// The number of publishers and promotions on their way to the core.
    pub(super) pending: usize,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SimPublisher {
    pub(super) rank: u8,
    pub(super) is_stalled: bool,
    pub(super) is_leaving: bool,
}

/// A message that waits for the registry.
pub(super) enum SimMessage {
    Event(RegistryEvent),
    /// The node was assigned a source.
    Pull(Epoch),
    /// A publisher has left.
    Left(SessionId),
}

impl SimPath {
    pub(super) fn new(settings: PathSettings) -> Self {
        let core = Core::new(settings.clone());
        Self { core, settings, publishers: BTreeMap::new(), readers: BTreeSet::new(), pending: 0 }
    }

    pub(super) fn active(&self) -> Option<(SessionId, SimPublisher)> {
        let id = self.core.publisher()?;
        Some((id, *self.publishers.get(&id)?))
    }

    fn standbys(&self) -> impl Iterator<Item = (&SessionId, &SimPublisher)> {
        self.publishers.iter().filter(|(id, publisher)| Some(**id) != self.core.publisher() && !publisher.is_leaving)
    }

    /// The standbys that could take over now, and their ranks.
    pub(super) fn ready(&self) -> impl Iterator<Item = (SessionId, u8)> {
        self.standbys().filter(|(_, standby)| !standby.is_stalled).map(|(id, standby)| (*id, standby.rank))
    }
}

impl SimPaths {
    pub(super) fn view(&self, path: &PathName, agreed: PathOwnership) -> PathView {
        let Some(live) = self.live.get(path) else { return PathView { agreed, ..PathView::default() } };
        let active = live.active().map(|(_, publisher)| publisher);
        PathView {
            agreed,
            is_live: true,
            epochs: self.epochs.get(path).copied().unwrap_or_default(),
            active_rank: active.map(|publisher| publisher.rank),
            is_leaving: active.is_some_and(|publisher| publisher.is_leaving),
            ready_rank: live.ready().map(|(_, rank)| rank).min(),
            has_standbys: live.standbys().next().is_some(),
            is_fed: active.is_some(),
            has_pending: live.pending > 0,
            overrides: live.settings.override_publisher,
            fails_back: live.settings.standby_return,
        }
    }

    /// Records a grant for the checker. Returns whether it is the newest so far.
    pub(super) fn record_grant(&mut self, path: &PathName, epoch: Epoch) -> bool {
        let grants = self.grants.entry(path.clone()).or_default();
        grants.insert(epoch) && grants.last() == Some(&epoch)
    }

    pub(super) fn guard(&mut self, path: &PathName) -> &mut EpochGuard {
        self.epochs.entry(path.clone()).or_default()
    }
}

impl SimRegistry {
    pub(super) fn of(node: NodeId) -> Self {
        Self { node: Some(node), ..Self::default() }
    }

    pub(super) fn post(&self, path: &PathName, message: SimMessage) {
        self.paths.lock().mailbox.push((path.clone(), message));
        self.has_mail.notify_one();
    }

    pub(super) fn active(&self, path: &PathName) -> Option<(SessionId, SimPublisher)> {
        self.paths.lock().live.get(path)?.active()
    }

    /// Changes a publisher, unless it has left.
    pub(super) fn change(&self, path: &PathName, id: SessionId, change: impl FnOnce(&mut SimPublisher)) {
        if let Some(publisher) = self.paths.lock().live.get_mut(path).and_then(|live| live.publishers.get_mut(&id)) {
            change(publisher);
        }
    }

    /// Tells a publisher to leave, which it does a moment later.
    pub(super) fn end(&self, path: &PathName, id: SessionId) {
        self.change(path, id, |publisher| publisher.is_leaving = true);
        self.post(path, SimMessage::Left(id));
    }
}

impl OwnershipEvents for SimRegistry {
    fn lost(&self, path: &PathName, _: Epoch, owner: Option<NodeId>) {
        assert!(owner.is_none() || owner != self.node, "{path} was reported lost to this node itself ({owner:?})");
        // A box that was refused as a copy stops what it has started without an uplink.
        let newest_grant = self.paths.lock().grants.get(path).and_then(|grants| grants.last().copied());
        assert!(
            *path != site_source() || owner.is_none() && newest_grant == Some(LOCAL_EPOCH),
            "the edge stopped its source, which no other node may pull"
        );
        self.paths.lock().sources.remove(path);
        match self.active(path) {
            Some((_, publisher)) if publisher.rank > 0 && owner.is_some() => self.passed(path),
            Some((id, _)) if !NO_DEMOTION.is_on() => self.end(path, id),
            _ => {}
        }
    }

    fn passed(&self, path: &PathName) {
        if !NO_DEMOTION.is_on() {
            self.post(path, SimMessage::Event(RegistryEvent::TakenOver));
        }
    }

    fn renewed(&self, path: &PathName, epoch: Epoch) {
        let mut paths = self.paths.lock();
        paths.record_grant(path, epoch);
        paths.guard(path).accept_grant(epoch);
    }

    fn assigned(&self, path: &PathName, epoch: Epoch) -> bool {
        self.paths.lock().record_grant(path, epoch);
        let view = self.paths.lock().view(path, PathOwnership::default());
        if view.has_standbys {
            self.post(path, SimMessage::Event(RegistryEvent::Promoted(epoch)));
        } else if *path == failover_path() {
            return view.active_rank.is_some();
        } else if self.sources().contains(path) {
            self.paths.lock().sources.insert(path.clone());
        } else {
            self.post(path, SimMessage::Pull(epoch));
        }
        true
    }

    fn is_assigned(&self, path: &PathName) -> bool {
        self.paths.lock().sources.contains(path)
    }

    fn sources(&self) -> Arc<[PathName]> {
        sources().into_iter().chain([site_source()]).collect()
    }

    fn source_rule(&self, path: &PathName) -> Option<SourceRule> {
        if *path == site_source() {
            return Some(site_rule());
        }
        sources()
            .contains(path)
            .then(|| SourceRule { recording: Some(record_folder().target(path)), ..SourceRule::default() })
    }
}

/// The folder in which the sources are recorded.
pub(super) fn record_folder() -> RecordKey {
    RecordKey::of_folder(&["recordings"])
}
