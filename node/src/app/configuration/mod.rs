//! The configuration of a running node, and how changes to it are committed.
//!
//! Like a claim, a change is sent to the leader (`writer`) and is valid once committed. The node's main loop then applies it
//! (`follow`), and only then does the caller get a response. On a standalone node, the same log stores the edits that
//! overlay its file.

mod backup;
mod commit_plan;
mod deferred;
mod follow;
mod forming;
mod guesses;
mod newcomer;
mod offline;
mod own;
mod peers;
mod projector;
mod reconcile;
mod stored;
mod trial;
mod writer;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::{mpsc, oneshot, watch};
use tracing::{info, warn};
use weft_admin::api::{
    ConfigError, ConfigFuture, ConfigSource, DryRunResponse, Revision, SourceTrial, WriteRequest, WriteResponse,
};
use weft_cluster::task::{spawn_blocking, spawn_local};
use weft_config::policy::unplaceable;
use weft_config::{
    AcceptedEdit, ChangeEffect, Difference, Document, Draft, Edit, EffectKind, EffectiveConfig, KeyValues,
    RecordingChange, RevisionInfo, RevisionNote, SuppliedSetting,
};

use weft_cluster::Clock;

use weft_cluster::membership::{Cluster, OwnershipHistory};
use weft_cluster::ownership::{Entry, EntryResponse, State};
use weft_cluster::raft::Observer;
use weft_cluster::trace::Trace;
use weft_proto::id::PathName;
use weft_recording::{PlannedChange, Recording};

use self::commit_plan::RequestedChange;
use self::guesses::GuessThrottle;
use self::stored::StoredRevision;
use self::writer::{QueuedChange, WrittenChange};
use super::sites;

pub(crate) use backup::{has_ended_secret, restore_contents, restore_storages};
pub(super) use deferred::DeferredOwnershipEvents;
pub(super) use follow::{begin, report_overrides};
pub(super) use forming::{has_only_file, import, lacks_a_file};
pub(super) use newcomer::NewcomerGuard;
pub(crate) use offline::OfflineChange;
pub(super) use own::read;
pub(crate) use own::store as own_edits;
pub(super) use projector::EdgeProjector;
pub(crate) use stored::stored_config;

/// The API's access to the configuration.
pub(super) struct ConfigManager {
    cluster: Cluster,
    clock: Clock,
    /// This node's label.
    node: String,
    in_force: ArcSwap<EffectiveConfig>,
    /// Publishes the applied revision to waiting writers.
    revision: watch::Sender<u64>,
    /// Sends node-local edits to the main loop.
    edit_requests: mpsc::Sender<LocalEditRequest>,
    /// Sends changes to the writer.
    changes: mpsc::Sender<QueuedChange>,
    /// A new cluster's import has a writer of its own, because the other one may be waiting for it.
    first_imports: mpsc::Sender<QueuedChange>,
    guesses: parking_lot::Mutex<GuessThrottle>,
    pub(super) recording: Arc<Recording>,
}

/// A request to change node-local keys.
pub(super) struct LocalEditRequest {
    set: KeyValues,
    unset: Vec<String>,
    reply: oneshot::Sender<Result<(), ConfigError>>,
}

/// Queue length for node-local edits. Each takes a few milliseconds.
const EDIT_REQUESTS_MAX: usize = 16;

/// How long a read waits to catch up with the leader before it falls back to local state.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(200);

impl ConfigManager {
    /// Starts the writers. Returns the manager, and the receiver of edits for the main loop.
    pub(super) fn start(
        (cluster, clock): (Cluster, Clock),
        node: String,
        in_force: EffectiveConfig,
        revision: watch::Sender<u64>,
        recording: Arc<Recording>,
    ) -> (Arc<Self>, mpsc::Receiver<LocalEditRequest>) {
        let (edit_requests, edit_rx) = mpsc::channel(EDIT_REQUESTS_MAX);
        revision.send_replace(in_force.revision);
        let in_force = ArcSwap::from_pointee(in_force);
        let (changes, change_rx) = mpsc::channel(writer::QUEUE_MAX);
        let (first_imports, import_rx) = mpsc::channel(1);
        let manager = Arc::new(Self {
            cluster,
            clock,
            node,
            in_force,
            revision,
            edit_requests,
            changes,
            first_imports,
            guesses: Default::default(),
            recording,
        });
        spawn_local(writer::run(manager.clone(), change_rx));
        spawn_local(writer::run(manager.clone(), import_rx));
        spawn_local(reconcile::run(manager.clone()));
        (manager, edit_rx)
    }

    /// Publishes a newly applied configuration.
    pub(super) fn set(&self, effective: EffectiveConfig) {
        let revision = effective.revision;
        self.in_force.store(Arc::new(effective));
        self.revision.send_replace(revision);
    }

    /// Whether the document holds the whole shared configuration, rather than edits to the file.
    fn is_whole(&self) -> bool {
        self.cluster.identity().is_some()
    }

    fn is_first_import(&self, edit: &Edit) -> bool {
        matches!(edit, Edit::Import(..)) && self.is_whole() && self.in_force.load().document.whole.is_none()
    }

    /// Returns the latest committed configuration, which the main loop may not have applied yet.
    async fn newest(&self) -> Result<Arc<EffectiveConfig>, ConfigError> {
        let in_force = self.in_force.load_full();
        let newer = StoredRevision::after(&self.cluster.state().read(), in_force.revision);
        let Some(newer) = newer else { return Ok(in_force) };
        let revision = newer.number;
        // An unreadable revision must not count as empty, or the next change would discard all of it.
        blocking(move || newer.following(&in_force)).await?.map(Arc::new).ok_or_else(|| unreadable(revision))
    }

    /// Whether the file is in effect, with the revisions as edits on top of it. Revision 0 is then the file alone.
    fn has_revision_zero(&self) -> bool {
        !self.is_whole() && self.in_force.load().document.whole.is_none()
    }

    /// The part of a plan that needs facts from the nodes. A node waits for a moment before it deletes footage.
    async fn gathered_effects(&self, only: Option<&[&str]>, change: PlannedChange<'_>) -> Vec<ChangeEffect> {
        let mut effects = self.recording.plan(&change).await;
        let entries = unplaceable(&change.new, &self.cluster.state().read(), only);
        let warning = sites::describe_unplaceable(&entries);
        effects.extend(warning.and_then(|text| ChangeEffect::on_paths(EffectKind::SourceUnplaced, entries, |_| text)));
        effects
    }

    /// The same for a change that has been made.
    async fn effects_since(
        &self,
        only: Option<&[&str]>,
        before: &EffectiveConfig,
        after: &EffectiveConfig,
    ) -> Vec<ChangeEffect> {
        let keys = RecordingChange::between(&before.shared, &after.shared, &after.records, only);
        let new = Arc::new(after.config.clone());
        self.gathered_effects(only, PlannedChange { old: &before.config, new, keys, may_try_places: true }).await
    }

    /// Logs the plan of a changed file.
    pub(super) fn log_reload(self: Arc<Self>, before: &EffectiveConfig, after: &EffectiveConfig) {
        log_plan(&after.plan_since(before));
        let before = before.clone();
        let after = after.clone();
        spawn_local(async move { log_plan(&self.effects_since(None, &before, &after).await) });
    }

    fn revision_zero(&self) -> Document {
        let write = RevisionInfo { node: self.node.clone(), what: "the file alone".into(), ..RevisionInfo::default() };
        Document { write, ..Document::default() }
    }
}

/// Logs the consequences of a change that has been made.
fn log_plan(plan: &[ChangeEffect]) {
    for ChangeEffect { kind, text, .. } in plan {
        match kind {
            EffectKind::PasswordRemoved => warn!("{text}"),
            kind if kind.is_warning() => warn!("{text}"),
            _ => info!("{text}"),
        }
    }
}

/// Runs work that can take long, off the control thread.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, ConfigError> {
    spawn_blocking(work).await.map_err(|error| ConfigError::Internal(error.to_string()))
}

fn stopping() -> ConfigError {
    ConfigError::Unavailable("the node is stopping".into())
}

fn unreadable(revision: u64) -> ConfigError {
    ConfigError::Unavailable(format!("this node cannot read revision {revision}: it may need a newer version of Weft"))
}

impl ConfigSource for ConfigManager {
    fn in_force(&self) -> Arc<EffectiveConfig> {
        self.in_force.load_full()
    }

    fn write(&self, edit: Edit, write_request: WriteRequest) -> ConfigFuture<'_, WriteResponse> {
        async move {
            if let Some(referral) = sites::referral(&self.cluster) {
                return Err(ConfigError::OnEdge(referral));
            }
            let (change, (reply, answer)) =
                (Arc::new(RequestedChange { edit, request: write_request }), oneshot::channel());
            let queue = if self.is_first_import(&change.edit) { &self.first_imports } else { &self.changes };
            let begun = Instant::now();
            let before = self.in_force.load_full();
            queue.send(QueuedChange { change: change.clone(), reply }).await.map_err(|_| stopping())?;
            let WrittenChange { mut response, first_of } = answer.await.map_err(|_| stopping())??;
            if let Some(revision) = first_of {
                // Only a span of the request's own task links to its caller.
                let span = Trace::Configuration(revision).root("change configuration");
                span.set_number("weft.revision", revision).took(begun.elapsed());
            }
            log_plan(&response.plan);
            let after = self.in_force.load_full();
            let gathered = self.effects_since(change.edit.affected_paths().as_deref(), &before, &after).await;
            log_plan(&gathered);
            response.plan.extend(gathered);
            Ok(response)
        }
        .boxed()
    }

    fn write_own(&self, set: KeyValues, unset: Vec<String>) -> ConfigFuture<'_, ()> {
        async move {
            let (reply, answer) = oneshot::channel();
            self.edit_requests.send(LocalEditRequest { set, unset, reply }).await.map_err(|_| stopping())?;
            answer.await.map_err(|_| stopping())?
        }
        .boxed()
    }

    fn dry_run(&self, edit: Edit, is_privileged: bool) -> ConfigFuture<'_, DryRunResponse> {
        async move {
            // Without a quorum the local state may be stale, but it is the best available.
            let _ = self.cluster.catch_up(CATCH_UP_TIMEOUT).await;
            let now = self.newest().await?;
            let before = now.clone();
            let tried = blocking(move || {
                let (revision, mut draft) = (now.settings_revision, Draft::new(now));
                let prepared = draft.prepare(&edit)?;
                let is_permitted = is_privileged || draft.protected_key(&prepared).is_none();
                let AcceptedEdit { warnings, plan } = draft.accept_with_plan(prepared, &edit)?;
                let response = DryRunResponse { revision, warnings, plan, differences: draft.differences() };
                Ok::<_, ConfigError>((response, edit, draft, is_permitted))
            });
            let (mut response, edit, draft, is_permitted) = tried.await??;
            if !is_privileged {
                let is_guess = response.differences.iter().any(Difference::changes_secret);
                self.guesses.lock().admit(is_guess, self.clock.now())?;
            }
            let only = edit.affected_paths();
            let change = PlannedChange {
                old: &before.config,
                new: Arc::new(draft.config().clone()),
                keys: draft.recording_change(only.as_deref()),
                may_try_places: is_permitted,
            };
            response.plan.extend(self.gathered_effects(only.as_deref(), change).await);
            Ok(response)
        }
        .boxed()
    }

    fn try_source(&self, edit: Edit, path: PathName, is_privileged: bool) -> ConfigFuture<'_, SourceTrial> {
        self.trial(edit, path, is_privileged).boxed()
    }

    fn supplied_by_peers(&self) -> BoxFuture<'_, Vec<SuppliedSetting>> {
        async { self.ask_cores(&peers::SuppliedSettings).await.concat() }.boxed()
    }

    fn revisions(&self) -> ConfigFuture<'_, Vec<Revision>> {
        async {
            let _ = self.cluster.catch_up(CATCH_UP_TIMEOUT).await;
            let history = stored::history(&self.cluster.state().read());
            let readable = blocking(history).await?.into_iter().filter_map(|(number, note)| {
                if note.is_none() {
                    warn!(number, "a revision of the configuration cannot be read");
                }
                Some(Revision { number, note: note? })
            });
            let zero = Revision { number: 0, note: RevisionNote::of(&self.revision_zero()) };
            Ok(self.has_revision_zero().then_some(zero).into_iter().chain(readable).collect())
        }
        .boxed()
    }

    fn document(&self, revision: u64) -> ConfigFuture<'_, Document> {
        async move {
            if revision == 0 && self.has_revision_zero() {
                return Ok(self.revision_zero());
            }
            let _ = self.cluster.catch_up(CATCH_UP_TIMEOUT).await;
            let state = self.cluster.state().clone();
            blocking(move || {
                let stored = StoredRevision::at(&state.read(), revision);
                stored.ok_or(ConfigError::NoRevision(revision))?.document().ok_or_else(|| unreadable(revision))
            })
            .await?
        }
        .boxed()
    }
}

/// Observes commits on the cluster thread, to record path history and announce new revisions.
pub(super) struct CommitObserver {
    pub(super) history: Arc<OwnershipHistory>,
    pub(super) revision: watch::Sender<u64>,
    /// Whether any revision has changed a setting.
    pub(super) has_settings: Arc<AtomicBool>,
}

impl CommitObserver {
    fn announce(&self, state: &State) {
        self.has_settings.store(state.settings_revision() > 0, Ordering::Relaxed);
        self.revision.send_replace(state.revision());
    }
}

impl Observer for CommitObserver {
    fn applied(&self, index: u64, entry: &Entry, answer: EntryResponse, state: &State) {
        self.history.applied(index, entry, answer, state);
        if let EntryResponse::Revision(_) = answer {
            self.announce(state);
        }
    }

    fn installed(&self, state: &State) {
        self.history.installed(state);
        self.announce(state);
    }

    fn viewed(&self, state: &State) {
        self.history.viewed(state);
        self.revision.send_if_modified(|known| std::mem::replace(known, state.revision()) != state.revision());
    }
}
