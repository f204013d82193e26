//! Commits this node's changes, one entry at a time. Changes that arrive meanwhile share the next entry.
//!
//! A change has no deadline while it waits, so load delays changes but does not fail them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tracing::warn;
use uuid::Uuid;
use weft_admin::api::{ConfigError, WriteResponse};
use weft_cluster::limits::ITEMS_BYTES_MAX;
use weft_cluster::membership::LevelError;
use weft_cluster::ownership::{EntryRefusal, EntryResponse};
use weft_cluster::raft::ProposeError;
use weft_config::{AcceptedEdit, Edit, EffectiveConfig, RevisionInfo};

use super::commit_plan::{CommitPlan, PlanBasis, RequestedChange, invalid};
use super::{ConfigManager, blocking};

/// A change and its waiting caller.
pub(super) struct QueuedChange {
    pub(super) change: Arc<RequestedChange>,
    pub(super) reply: oneshot::Sender<Result<WrittenChange, ConfigError>>,
}

/// A change that was committed, or that changed nothing.
#[derive(Clone)]
pub(super) struct WrittenChange {
    pub(super) response: WriteResponse,
    /// The new revision, if this is its first change.
    pub(super) first_of: Option<u64>,
}

/// The result of a group.
struct WrittenGroup {
    /// The revision that contains the accepted changes.
    revision: u64,
    /// The latest revision of the settings at that point.
    settings_revision: u64,
    is_new: bool,
    outcomes: Outcomes,
}

/// Changes that can be chosen for the next entry. Further callers wait for a place.
pub(super) const QUEUE_MAX: usize = 1024;

/// Changes in one entry.
const GROUP_MAX: usize = 100;

/// How long an entry is tried in a cluster that has a quorum, but is slow or keeps changing the same items.
const BUSY_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a response waits for this node to apply the revision. Checking 100,000 paths takes a few seconds.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// A change waits for this many attempts to import the first configuration. Each may take a whole `claimTimeout`.
const IMPORT_ATTEMPTS: u32 = 3;

/// How often to check for the cluster's first configuration.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The outcome of each change of a group.
type Outcomes = Vec<Result<AcceptedEdit, ConfigError>>;

/// Why a whole group failed.
enum GroupError {
    /// The cluster cannot take any change, and nothing was proposed.
    Unavailable(ConfigError),
    Failed(ConfigError),
}

impl From<ConfigError> for GroupError {
    fn from(error: ConfigError) -> Self {
        Self::Failed(error)
    }
}

/// Runs until the node stops.
pub(super) async fn run(manager: Arc<ConfigManager>, mut queue: mpsc::Receiver<QueuedChange>) {
    let mut waiting = VecDeque::new();
    // How many of the next changes get an entry of their own.
    let mut alone = 0_usize;
    loop {
        if waiting.is_empty() {
            let Some(first) = queue.recv().await else { return };
            waiting.push_back(first);
        }
        let room = QUEUE_MAX - waiting.len();
        waiting.extend(std::iter::from_fn(|| queue.try_recv().ok()).take(room));
        waiting.retain(|queued: &QueuedChange| !queued.reply.is_closed());
        if waiting.is_empty() {
            continue;
        }
        let mut group = take_group(&mut waiting, if alone > 0 { 1 } else { GROUP_MAX });
        alone = alone.saturating_sub(1);
        let changes: Vec<_> = group.iter().map(|queued| queued.change.clone()).collect();
        let responses = match manager.commit(changes).await {
            Ok(written) => manager.responses(written).await,
            // One of them is too large, and must not fail the others.
            Err(GroupError::Failed(ConfigError::Edit(_))) if group.len() > 1 => {
                alone = group.len();
                group.into_iter().rev().for_each(|queued| waiting.push_front(queued));
                continue;
            }
            Err(GroupError::Failed(error)) => vec![Err(error); group.len()],
            Err(GroupError::Unavailable(error)) => {
                group.extend(waiting.drain(..).chain(std::iter::from_fn(|| queue.try_recv().ok())));
                vec![Err(error); group.len()]
            }
        };
        // A caller may have disconnected.
        group.into_iter().zip(responses).for_each(|(queued, response)| _ = queued.reply.send(response));
    }
}

/// Takes the oldest change, and later ones that may share its revision.
fn take_group(waiting: &mut VecDeque<QueuedChange>, most: usize) -> Vec<QueuedChange> {
    let mut group: Vec<QueuedChange> = Vec::new();
    for queued in std::mem::take(waiting) {
        if group.len() < most && group.iter().all(|other| can_share(&other.change, &queued.change)) {
            group.push(queued);
        } else {
            waiting.push_back(queued);
        }
    }
    group
}

/// A revision has one author. The `ETag` of a conditional change must not cover changes that its caller has not seen.
fn can_share(a: &RequestedChange, b: &RequestedChange) -> bool {
    [a, b].iter().all(|change| change.edit.path().is_some() && change.request.expected.is_none())
        && a.request.user == b.request.user
        && (a.request.id.is_none() || a.request.id != b.request.id)
}

impl ConfigManager {
    /// Retries until the changes are committed or refused.
    async fn commit(self: &Arc<Self>, changes: Vec<Arc<RequestedChange>>) -> Result<WrittenGroup, GroupError> {
        let (id, begun) = (Uuid::new_v4().simple().to_string(), Instant::now());
        let mut proposed = None;
        while begun.elapsed() < BUSY_TIMEOUT {
            let basis = self.basis(&id, &changes, begun, proposed.is_some()).await?;
            let EffectiveConfig { revision, settings_revision, .. } = *basis.config;
            if let Some(outcomes) = proposed.take().filter(|_| basis.is_committed(&id)) {
                return Ok(WrittenGroup { revision, settings_revision, is_new: false, outcomes });
            }
            let CommitPlan { outcomes, entry, is_minor } = self.plan(basis, id.clone(), changes.clone()).await?;
            let Some(entry) = entry else {
                return Ok(WrittenGroup { revision, settings_revision, is_new: false, outcomes });
            };
            self.wait_for_level().await?;
            let answer = self.with_quorum(begun, |within| self.cluster.propose(entry.clone(), within)).await;
            match answer.map_err(|cause| unavailable(&cause, true))?.1 {
                EntryResponse::Revision(revision) => {
                    let settings_revision = if is_minor { settings_revision } else { revision };
                    return Ok(WrittenGroup { revision, settings_revision, is_new: true, outcomes });
                }
                // Either another change won, or this one was committed and the response lost. The retry finds out.
                EntryResponse::Refused(EntryRefusal::OtherRevision(_)) => proposed = Some(outcomes),
                EntryResponse::Refused(EntryRefusal::TooMany) => {
                    Err(invalid(format!("the configuration would exceed its limit of {} MB", ITEMS_BYTES_MAX >> 20)))?;
                }
                answer => Err(ConfigError::Internal(format!("the configuration change was not committed: {answer}")))?,
            }
        }
        Err(unavailable("other changes keep conflicting with this one", proposed.is_some()).into())
    }

    /// Reads the latest revision, confirmed by a majority. `is_proposed` means that an earlier attempt may have won.
    async fn basis(
        &self,
        id: &str,
        changes: &[Arc<RequestedChange>],
        begun: Instant,
        is_proposed: bool,
    ) -> Result<PlanBasis, GroupError> {
        let is_import = changes.iter().any(|change| matches!(change.edit, Edit::Import(..)));
        loop {
            match self.with_quorum(begun, |within| self.cluster.catch_up(within)).await {
                Ok(()) => {}
                Err(cause) if is_proposed => Err(unavailable(&cause, true))?,
                Err(cause) => return Err(GroupError::Unavailable(unavailable(&cause, false))),
            }
            let config = self.newest().await?;
            if !self.is_whole() || config.document.whole.is_some() || is_import {
                let ids = changes.iter().filter_map(|change| change.request.id.as_deref()).chain([id]);
                return Ok(PlanBasis::new(config, self.is_whole(), &self.cluster.state().read(), ids));
            }
            // The cluster has just formed, and one node's file is about to be imported.
            if begun.elapsed() > self.claim_timeout() * IMPORT_ATTEMPTS {
                Err(ConfigError::Unavailable("the cluster has no configuration yet: try again".into()))?;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn plan(
        self: &Arc<Self>,
        basis: PlanBasis,
        id: String,
        changes: Vec<Arc<RequestedChange>>,
    ) -> Result<CommitPlan, ConfigError> {
        let (at_micros, node) = (self.clock.wall().unix_micros(), self.node.clone());
        let user = changes.first().and_then(|change| change.request.user.clone());
        let (write, manager) = (RevisionInfo { at_micros, node, user, ..RevisionInfo::default() }, self.clone());
        let admit = move |is_wrong| manager.guesses.lock().admit(is_wrong, manager.clock.now());
        blocking(move || basis.plan(&changes, (&id, write), admit)).await?
    }

    async fn wait_for_level(&self) -> Result<(), GroupError> {
        self.cluster.wait_for_level(self.claim_timeout()).await.map_err(|error| match error {
            LevelError::HeldDown(_) => GroupError::Unavailable(ConfigError::Unavailable(error.to_string())),
            LevelError::Propose(error) => GroupError::Unavailable(unavailable(&error.to_string(), false)),
        })
    }

    /// Repeats an operation that times out for as long as the cluster has a quorum. An error describes the cause.
    async fn with_quorum<T, F>(&self, begun: Instant, attempt: impl Fn(Duration) -> F) -> Result<T, String>
    where
        F: Future<Output = Result<T, ProposeError>>,
    {
        let mut within = self.claim_timeout();
        loop {
            match attempt(within).await {
                Err(ProposeError::NoQuorum) => {}
                other => return other.map_err(|error| error.to_string()),
            }
            if !self.cluster.status().await.is_some_and(|status| status.quorum) {
                return Err("no quorum".into());
            }
            let left = BUSY_TIMEOUT.checked_sub(begun.elapsed()).ok_or("the cluster is too slow to respond")?;
            within = left.min(within * 2);
        }
    }

    fn claim_timeout(&self) -> Duration {
        self.in_force.load().config.cluster.timings.claim_timeout
    }

    /// Waits until this node has applied the revision. A delay is not an error, because the changes are committed.
    async fn responses(&self, group: WrittenGroup) -> Vec<Result<WrittenChange, ConfigError>> {
        let WrittenGroup { revision, settings_revision, mut is_new, outcomes } = group;
        let mut applied = self.revision.subscribe();
        if tokio::time::timeout(APPLY_TIMEOUT, applied.wait_for(|applied| *applied >= revision)).await.is_err() {
            warn!(revision, "a configuration revision is committed, but not yet applied on this node");
        }
        let mut written = |AcceptedEdit { warnings, plan }| WrittenChange {
            response: WriteResponse { revision: settings_revision, warnings, plan },
            first_of: std::mem::take(&mut is_new).then_some(revision),
        };
        outcomes.into_iter().map(|outcome| outcome.map(&mut written)).collect()
    }
}

fn unavailable(cause: &str, is_proposed: bool) -> ConfigError {
    let effect = if is_proposed { "; the change may still be applied" } else { ": nothing is changed" };
    ConfigError::Unavailable(format!("{cause}{effect}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_admin::api::WriteRequest;

    #[test]
    fn only_plain_path_changes_of_one_user_share_a_revision() {
        let plain = WriteRequest::default;
        let keyed = || WriteRequest { id: Some("key".into()), ..plain() };
        let (by_other, conditional) =
            (WriteRequest { user: Some("other".into()), ..plain() }, WriteRequest { expected: Some(1), ..plain() });
        let requests = [keyed(), by_other, conditional, plain(), keyed(), plain()];
        let mut waiting: VecDeque<_> = (requests.into_iter().zip('a'..))
            .map(|(request, name)| Arc::new(RequestedChange { edit: Edit::DeletePath(name.into()), request }))
            .map(|change| QueuedChange { change, reply: oneshot::channel().0 })
            .collect();
        let mut next = || String::from_iter(take_group(&mut waiting, 9).iter().filter_map(|it| it.change.edit.path()));
        assert_eq!([next(), next(), next(), next(), next()], ["adf", "b", "c", "e", ""]);
    }
}
