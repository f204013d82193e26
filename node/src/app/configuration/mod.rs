//! The configuration of a running node, and how changes to it are committed.
//!
//! Like a claim, a change is sent to the leader and is valid once committed. The node's main loop then applies it
//! (`follow`), and only then does the caller get a response. On a standalone node, the same log stores the edits that
//! overlay its file.

mod deferred;
mod follow;
mod forming;
mod guesses;
mod own;

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use futures_util::FutureExt;
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio::time::{Instant, timeout_at};
use tracing::warn;
use uuid::Uuid;
use weft_cluster::Clock;
use weft_cluster::limits::DOCUMENT_BYTES_MAX;
use weft_cluster::membership::{Cluster, OwnershipHistory};
use weft_cluster::ownership::{Entry, EntryRefusal, EntryResponse, State};
use weft_cluster::raft::{Observer, ProposeError};
use weft_cluster::trace::Trace;

use self::guesses::GuessThrottle;
use crate::admin::api::{
    ConfigError, ConfigFuture, ConfigSource, DryRunResponse, Revision, WriteRequest, WriteResponse,
};
use crate::config::{Difference, Document, Edit, EditError, EffectiveConfig, KeyValues, RevisionInfo, protected};

pub(super) use deferred::DeferredOwnershipEvents;
pub(super) use follow::begin;
pub(super) use forming::import;
pub(super) use own::read;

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
    /// Serializes this node's changes, so that they do not force each other to retry.
    writing: Mutex<()>,
    guesses: parking_lot::Mutex<GuessThrottle>,
}

/// A request to change node-local keys.
pub(super) struct LocalEditRequest {
    set: KeyValues,
    unset: Vec<String>,
    reply: oneshot::Sender<Result<(), ConfigError>>,
}

/// Queue length for node-local edits. Each takes a few milliseconds.
const EDIT_REQUESTS_MAX: usize = 16;

/// Timeout for applying a committed revision on this node. A large configuration takes tens of milliseconds.
const APPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// How often to check for the cluster's first configuration.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long a read waits to catch up with the leader before it falls back to local state.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(200);

impl ConfigManager {
    /// Returns the manager, and the receiver of edits for the main loop.
    pub(super) fn new(
        (cluster, clock): (Cluster, Clock),
        node: String,
        in_force: EffectiveConfig,
        revision: watch::Sender<u64>,
    ) -> (Arc<Self>, mpsc::Receiver<LocalEditRequest>) {
        let (edit_requests, edit_rx) = mpsc::channel(EDIT_REQUESTS_MAX);
        revision.send_replace(in_force.revision);
        let in_force = ArcSwap::from_pointee(in_force);
        let (writing, guesses) = Default::default();
        (Arc::new(Self { cluster, clock, node, in_force, revision, edit_requests, writing, guesses }), edit_rx)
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

    /// Returns the latest committed configuration, which the main loop may not have applied yet.
    async fn newest(&self) -> Result<EffectiveConfig, ConfigError> {
        let in_force = self.in_force.load_full();
        let agreed = agreed(&self.cluster.state().read()).filter(|(revision, _)| *revision != in_force.revision);
        let Some((revision, text)) = agreed else { return Ok(in_force.as_ref().clone()) };
        let local = in_force.local.clone();
        let newest = move || Document::parse(&text).map(|document| EffectiveConfig::of(local, revision, document));
        let made = tokio::task::spawn_blocking(newest).await;
        // An unreadable revision must not count as empty, or the next change would discard all of it.
        made.map_err(|error| ConfigError::Internal(error.to_string()))?.ok_or_else(|| {
            ConfigError::Unavailable(format!(
                "this node cannot read revision {revision}: it may need a newer version of Weft"
            ))
        })
    }

    /// Retries until the change is committed or refused, or the deadline passes.
    async fn commit(
        &self,
        edit: Edit,
        write_request: WriteRequest,
        deadline: Instant,
    ) -> Result<WriteResponse, ConfigError> {
        let left = || deadline.saturating_duration_since(Instant::now());
        let id = write_request.id.unwrap_or_else(|| Uuid::new_v4().simple().to_string());
        let (edit, begun) = (Arc::new(edit), Instant::now());
        loop {
            self.cluster.catch_up(left()).await.map_err(|error| unavailable(error, false))?;
            let now = self.newest().await?;
            if self.is_whole() && now.document.whole.is_none() && !matches!(*edit, Edit::Import(..)) {
                // The cluster has just formed, and one node's file is about to be imported.
                if left().is_zero() {
                    return Err(ConfigError::Unavailable("the cluster has no configuration yet: try again".into()));
                }
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            }
            if is_applied(&now.document, &id, &edit)? {
                return Ok(WriteResponse { revision: now.revision, warnings: Vec::new() });
            }
            if write_request.expected.is_some_and(|expected| expected != now.revision) {
                return Err(ConfigError::OtherRevision(now.revision));
            }
            let write = self.write_of(write_request.user.clone());
            let (edit, whole, change_id) = (edit.clone(), self.is_whole(), id.clone());
            let (revision, was_whole) = (now.revision, now.document.whole.is_some());
            let made = tokio::task::spawn_blocking(move || {
                if !write_request.is_privileged {
                    refuse_protected(&now, &edit)?;
                }
                now.edited(&edit, whole, &change_id, write).map_err(ConfigError::Edit)
            })
            .await;
            if !write_request.is_privileged {
                self.guesses.lock().admit(matches!(made, Ok(Err(ConfigError::Protected(_)))), self.clock.now())?;
            }
            let (document, warnings) = made.map_err(|error| ConfigError::Internal(error.to_string()))??;
            let warnings: Vec<String> = warnings.into_iter().map(|warning| warning.message).collect();
            if document.write.changed.is_empty() && was_whole == document.whole.is_some() {
                return Ok(WriteResponse { revision, warnings });
            }
            let text = document.text();
            if text.len() > DOCUMENT_BYTES_MAX {
                return Err(too_large(text.len()));
            }
            if Document::parse(&text).is_none() {
                return Err(ConfigError::Edit(EditError::Invalid("the configuration is nested too deeply".into())));
            }
            let entry = Entry::Configure { expected: revision, document: text };
            match self.cluster.propose(entry, left()).await {
                Ok((_, EntryResponse::Revision(revision))) => {
                    let span = Trace::Configuration(revision).root("change configuration");
                    span.set_number("weft.revision", revision).took(begun.elapsed());
                    return Ok(WriteResponse { revision, warnings });
                }
                // Either another change won, or this one was committed and the response lost. The retry finds out.
                Ok((_, EntryResponse::Refused(EntryRefusal::OtherRevision(_)))) => {}
                Ok((_, answer)) => {
                    return Err(ConfigError::Internal(format!("the configuration change was not committed: {answer}")));
                }
                Err(error) => return Err(unavailable(error, true)),
            }
        }
    }

    fn write_of(&self, user: Option<String>) -> RevisionInfo {
        RevisionInfo {
            at_micros: self.clock.wall().unix_micros(),
            node: self.node.clone(),
            user,
            ..RevisionInfo::default()
        }
    }

    async fn write(&self, edit: Edit, write_request: WriteRequest) -> Result<WriteResponse, ConfigError> {
        if let Some(referral) = super::sites::referral(&self.cluster) {
            return Err(ConfigError::OnEdge(referral));
        }
        let claim_timeout = self.in_force.load().config.cluster.timings.claim_timeout;
        let deadline = Instant::now() + claim_timeout;
        let turn = timeout_at(deadline, self.writing.lock()).await;
        let turn = turn.map_err(|_| ConfigError::Unavailable("too many changes at a time: try again".into()))?;
        let written = self.commit(edit, write_request, deadline).await?;
        drop(turn);
        let mut revision = self.revision.subscribe();
        let in_force = revision.wait_for(|revision| *revision >= written.revision);
        match tokio::time::timeout(APPLY_TIMEOUT, in_force).await {
            Ok(Ok(_)) => Ok(written),
            _ => Err(ConfigError::Unavailable(format!(
                "committed as revision {}, but not yet applied on this node",
                written.revision
            ))),
        }
    }
}

/// Runs before cross-key validation, whose messages could reveal information about files.
fn refuse_protected(now: &EffectiveConfig, edit: &Edit) -> Result<(), ConfigError> {
    let wanted = edit.apply(&now.shared, now.document.whole.is_none().then_some(&now.local.shared))?;
    protected::shared_changes(&now.shared, &wanted)
        .into_iter()
        .next()
        .map_or(Ok(()), |key| Err(ConfigError::Protected(key)))
}

/// Whether this change was already applied under this id. A different change with the same id is refused.
fn is_applied(document: &Document, id: &String, edit: &Edit) -> Result<bool, ConfigError> {
    if !document.recent.contains(id) {
        return Ok(false);
    }
    match document.fingerprints.get(id) {
        Some(made) if *made != edit.fingerprint() => Err(ConfigError::OtherChange),
        // Older releases store no fingerprint.
        _ => Ok(true),
    }
}

/// The newest revision and its text.
fn agreed(state: &State) -> Option<(u64, String)> {
    state.configuration().map(|(revision, text)| (revision, text.to_owned()))
}

fn too_large(bytes: usize) -> ConfigError {
    let most = DOCUMENT_BYTES_MAX >> 20;
    ConfigError::Edit(EditError::Invalid(format!("the configuration would have {bytes} bytes; the limit is {most} MB")))
}

fn unavailable(error: ProposeError, write_request: bool) -> ConfigError {
    let after = if write_request {
        "; the change may still be applied when the quorum returns"
    } else {
        ": nothing is changed"
    };
    match error {
        ProposeError::NoQuorum => ConfigError::Unavailable(format!("no quorum{after}")),
        error => ConfigError::Unavailable(error.to_string()),
    }
}

impl ConfigSource for ConfigManager {
    fn in_force(&self) -> Arc<EffectiveConfig> {
        self.in_force.load_full()
    }

    fn write(&self, edit: Edit, write_request: WriteRequest) -> ConfigFuture<'_, WriteResponse> {
        self.write(edit, write_request).boxed()
    }

    fn write_own(&self, set: KeyValues, unset: Vec<String>) -> ConfigFuture<'_, ()> {
        async move {
            let gone = || ConfigError::Unavailable("the node is stopping".into());
            let (reply, answer) = oneshot::channel();
            self.edit_requests.send(LocalEditRequest { set, unset, reply }).await.map_err(|_| gone())?;
            answer.await.map_err(|_| gone())?
        }
        .boxed()
    }

    fn dry_run(&self, edit: Edit, is_privileged: bool) -> ConfigFuture<'_, DryRunResponse> {
        async move {
            // Without a quorum the local state may be stale, but it is the best available.
            let _ = self.cluster.catch_up(CATCH_UP_TIMEOUT).await;
            let now = self.newest().await?;
            let (whole, write) = (self.is_whole(), RevisionInfo::default());
            let tried = move || {
                let (document, warnings) = now.edited(&edit, whole, "", write)?;
                let differences: Vec<Difference> = now.shared.differences(&document.over(&now.local.shared));
                Ok(DryRunResponse {
                    revision: now.revision,
                    differences,
                    warnings: warnings.into_iter().map(|warning| warning.message).collect(),
                })
            };
            let tried =
                tokio::task::spawn_blocking(tried).await.map_err(|error| ConfigError::Internal(error.to_string()))?;
            if let (Ok(tried), false) = (&tried, is_privileged) {
                self.guesses
                    .lock()
                    .admit(tried.differences.iter().any(Difference::changes_secret), self.clock.now())?;
            }
            tried
        }
        .boxed()
    }

    fn revisions(&self) -> ConfigFuture<'_, Vec<Revision>> {
        async {
            let _ = self.cluster.catch_up(CATCH_UP_TIMEOUT).await;
            // Copy first: parsing is slow, and holding the lock would block the state machine.
            let texts: Vec<(u64, String)> =
                self.cluster.state().read().revisions().map(|(number, text)| (number, text.to_owned())).collect();
            let revision = |(number, text): (u64, String)| match Document::parse(&text) {
                Some(document) => Some(Revision { number, document }),
                None => {
                    warn!(number, "a revision of the configuration cannot be read");
                    None
                }
            };
            let parsed = tokio::task::spawn_blocking(move || texts.into_iter().filter_map(revision).collect()).await;
            let mut revisions: Vec<Revision> = parsed.map_err(|error| ConfigError::Internal(error.to_string()))?;
            if !self.is_whole() && self.in_force.load().document.whole.is_none() {
                // Revision 0 is the file without any edits, and is always available for a rollback.
                let write =
                    RevisionInfo { node: self.node.clone(), what: "the file alone".into(), ..RevisionInfo::default() };
                revisions.insert(0, Revision { number: 0, document: Document { write, ..Document::default() } });
            }
            Ok(revisions)
        }
        .boxed()
    }
}

/// Observes commits on the cluster thread, to record path history and announce new revisions.
pub(super) struct CommitObserver {
    pub(super) history: Arc<OwnershipHistory>,
    pub(super) revision: watch::Sender<u64>,
}

impl Observer for CommitObserver {
    fn applied(&self, index: u64, entry: &Entry, answer: EntryResponse, state: &State) {
        self.history.applied(index, entry, answer, state);
        if let EntryResponse::Revision(revision) = answer {
            self.revision.send_replace(revision);
        }
    }

    fn installed(&self, state: &State) {
        self.history.installed(state);
        if let Some((revision, _)) = state.configuration() {
            self.revision.send_replace(revision);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idempotency_key_matches_one_change() {
        let add = |name: &str| Edit::AddPath(name.into(), crate::config::EditFields::default());
        let document = Document {
            recent: ["a".to_owned(), "old".to_owned()].into(),
            fingerprints: [("a".to_owned(), add("cam").fingerprint())].into(),
            ..Document::default()
        };
        let is_applied = |id: &str, edit: &Edit| is_applied(&document, &id.to_owned(), edit);
        assert_eq!(is_applied("a", &add("cam")), Ok(true));
        assert_eq!(is_applied("a", &add("other")), Err(ConfigError::OtherChange));
        assert_eq!(is_applied("b", &add("cam")), Ok(false));
        assert_eq!(is_applied("old", &add("cam")), Ok(true), "older releases store no fingerprint");
    }
}
