//! The hooks of paths, which run on the path's owner.
//!
//! `runOnInit` and `runOnDemand` follow the fabric's assignments. `runOnAvailable` and `runOnOnline` follow its
//! publishers, except that a path with a filler is available as long as it is assigned.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use weft_cluster::Fabric;
use weft_cluster::path::{EndReason, PublisherObserver, SessionInfo};
use weft_cluster::task::spawn_local;
use weft_config::Config;
use weft_config::hooks::HookKind;
use weft_proto::id::PathName;

use super::runner::{CommandHandle, CurrentGroup};
use super::subject::HookSubject;
use super::{ActiveHook, HookClient, Hooks};

/// The states of the paths that this node owns.
#[derive(Default)]
pub(super) struct PathStates {
    /// States that last as long as an assignment; `None` while the reader's query is being fetched from other nodes.
    assigned: BTreeMap<(PathName, HookKind), Option<ActiveHook>>,
    /// States that last as long as a publisher, in the order in which they end.
    published: BTreeMap<PathName, Vec<ActiveHook>>,
    /// Paths whose `runOnDemand` has exited, and is about to be started again for a new reader.
    retrying: BTreeSet<PathName>,
    is_stopped: bool,
}

struct PublisherHooks(Arc<Hooks>);

/// How often the node checks whether it is the first one of its cluster.
const MEMBERS_POLL: Duration = Duration::from_secs(1);

/// The minimum time between two starts of `runOnDemand`, however many readers arrive.
const DEMAND_RETRY_PAUSE: Duration = Duration::from_secs(2);

impl Hooks {
    /// Starts running hooks for the fabric's paths. Call it on the control thread.
    pub fn follow(self: &Arc<Self>, fabric: &Fabric) {
        fabric.add_publisher_observer(Arc::new(PublisherHooks(self.clone())));
        let (hooks, mut assignments) = (self.clone(), fabric.assignments());
        spawn_local(async move {
            let mut unplaced = Vec::new();
            loop {
                let is_reconfigured = tokio::select! {
                    biased;
                    () = hooks.reconfigured.notified() => true,
                    changed = assignments.changed() => if changed.is_ok() { false } else { return },
                    () = tokio::time::sleep(MEMBERS_POLL), if !unplaced.is_empty() => false,
                };
                let config = hooks.config.load_full();
                if is_reconfigured {
                    unplaced = config.paths.unplaced_with_init().iter().cloned().collect();
                    hooks.paths.lock().reconfigure(&config);
                }
                let mut wanted: BTreeSet<_> =
                    assignments.borrow_and_update().iter().flat_map(|it| assigned_states(&config, &it.path)).collect();
                if hooks.peers.as_ref().is_none_or(|peers| peers.is_first_node()) {
                    wanted.extend(unplaced.iter().map(|path| (path.clone(), HookKind::Init)));
                }
                hooks.set_assigned(wanted);
                if is_reconfigured {
                    hooks.restore_available(&config);
                }
            }
        });
    }

    /// Ends the hooks of all paths at shutdown.
    pub fn stop_paths(&self) {
        let mut paths = self.paths.lock();
        paths.published.values_mut().flatten().for_each(|hook| hook.end_cause = Some(EndReason::Shutdown));
        *paths = PathStates { is_stopped: true, ..PathStates::default() };
    }

    /// The commands that may publish to a path.
    pub(super) fn publishing_commands(&self, path: &PathName) -> Vec<CurrentGroup> {
        let paths = self.paths.lock();
        let command = |kind| paths.assigned.get(&(path.clone(), kind))?.as_ref()?.command.as_ref();
        [HookKind::Init, HookKind::Demand].into_iter().filter_map(command).map(|it| it.group.clone()).collect()
    }

    /// Restarts `runOnDemand` with the newest reader's query, unless a publisher has arrived by then.
    async fn retry_demand(self: Arc<Self>, path: PathName, due: Instant) {
        tokio::time::sleep_until(due).await;
        let client = self.demanding_client(&path).await;
        let mut paths = self.paths.lock();
        paths.retrying.remove(&path);
        if let Some(hook) = paths.exited_demand(&path) {
            if !client.query.is_empty() || !client.user.is_empty() {
                let groups = hook.subject.groups.clone();
                hook.subject =
                    Arc::new(HookSubject { groups, ..HookSubject::new(HookKind::Demand, Some(path), client) });
            }
            hook.start_command();
        }
    }

    fn set_assigned(self: &Arc<Self>, mut wanted: BTreeSet<(PathName, HookKind)>) {
        let PathStates { assigned, is_stopped: false, .. } = &mut *self.paths.lock() else { return };
        assigned.retain(|key, _| wanted.remove(key));
        for (path, kind) in wanted {
            let hook = if kind == HookKind::Demand {
                spawn_local(self.clone().begin_demand(path.clone()));
                None
            } else {
                Some(self.begin(HookSubject::new(kind, Some(path.clone()), HookClient::default())))
            };
            assigned.insert((path, kind), hook);
        }
    }

    /// A path that has lost its filler in a reload is still available while its publisher stays.
    fn restore_available(self: &Arc<Self>, config: &Config) {
        for (path, states) in &mut self.paths.lock().published {
            if let [online] = &states[..]
                && config.path(path).is_some_and(|(_, path)| path.filler.is_none())
            {
                let client = online.subject.client.clone();
                states.push(self.begin(HookSubject::new(HookKind::Available, Some(path.clone()), client)));
            }
        }
    }

    async fn begin_demand(self: Arc<Self>, path: PathName) {
        let client = self.demanding_client(&path).await;
        if let Some(hook @ None) = self.paths.lock().assigned.get_mut(&(path.clone(), HookKind::Demand)) {
            *hook = Some(self.begin(HookSubject::new(HookKind::Demand, Some(path), client)));
        }
    }
}

impl PathStates {
    /// The path's `runOnDemand`, if its command has exited and there is no publisher.
    fn exited_demand(&mut self, path: &PathName) -> Option<&mut ActiveHook> {
        let hook = self.assigned.get_mut(&(path.clone(), HookKind::Demand))?.as_mut()?;
        let has_exited =
            !hook.config.command.is_empty() && hook.command.as_ref().is_none_or(CommandHandle::has_finished);
        (has_exited && !self.published.contains_key(path)).then_some(hook)
    }

    fn reconfigure(&mut self, config: &Config) {
        for (path, hooks) in &mut self.published {
            if config.has_filler(path) {
                hooks.retain(|hook| hook.subject.kind != HookKind::Available);
            }
        }
        let hooks = self.assigned.values_mut().flatten().chain(self.published.values_mut().flatten());
        hooks.for_each(|hook| hook.reconfigure(config));
    }
}

impl PublisherObserver for PublisherHooks {
    fn publisher_ended(&self, path: &PathName, reason: EndReason) {
        let Self(hooks) = self;
        hooks.paths.lock().published.get_mut(path).into_iter().flatten().for_each(|hook| hook.end_cause = Some(reason));
    }

    fn publisher_changed(&self, path: &PathName, publisher: Option<&SessionInfo>) {
        let Self(hooks) = self;
        let mut paths = hooks.paths.lock();
        paths.published.remove(path);
        let Some(publisher) = publisher.filter(|_| !paths.is_stopped && !path.is_companion()) else { return };
        // A source has no session.
        let session = hooks.publishers.lock().get(&publisher.id).cloned().unwrap_or_default();
        let client = HookClient { kind: publisher.kind.to_owned(), id: publisher.id.clone(), ..session };
        let begin = |kind| hooks.begin(HookSubject::new(kind, Some(path.clone()), client.clone()));
        let has_filler = hooks.config.load().has_filler(path);
        let available = (!has_filler).then(|| begin(HookKind::Available));
        paths.published.insert(path.clone(), [begin(HookKind::Online)].into_iter().chain(available).collect());
    }

    /// Each new reader prolongs the demand, so without a restart, reconnecting players would keep the path empty.
    fn publisher_wanted(&self, path: &PathName) {
        let Self(hooks) = self;
        let mut paths = hooks.paths.lock();
        if let Some(due) = paths.exited_demand(path).map(|hook| hook.started_at + DEMAND_RETRY_PAUSE)
            && paths.retrying.insert(path.clone())
        {
            spawn_local(hooks.clone().retry_demand(path.clone(), due));
        }
    }
}

/// The states that a path is in while it is assigned to this node.
fn assigned_states(config: &Config, name: &PathName) -> Vec<(PathName, HookKind)> {
    let Some((_, path)) = config.path(name).filter(|_| !name.is_companion()) else { return Vec::new() };
    let states = [
        (HookKind::Init, path.is_always_placed() && path.hooks.get(HookKind::Init).is_some()),
        (HookKind::Demand, path.on_demand().is_some()),
        (HookKind::Available, path.filler.is_some()),
    ];
    states.into_iter().filter(|(_, holds)| *holds).map(|(kind, _)| (name.clone(), kind)).collect()
}
