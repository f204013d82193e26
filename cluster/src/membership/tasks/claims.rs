//! Claiming and releasing paths for this node's publishers, and registering standbys.

use std::time::Duration;

use weft_proto::id::{Epoch, PathName};

use crate::fitness::Task;
use crate::membership::member::{Member, MemberTask, PROPOSE_TIMEOUT};
use crate::membership::paths::owned::ReconcileView;
use crate::mesh::Transport;
use crate::ownership::{ClaimError, ClaimId, Entry, EntryRefusal, EntryResponse, MemberState, PublisherKind};
use crate::raft::ProposeError;
use crate::trace::{SpanKey, Trace, Waiter};

impl<T: Transport> Member<T> {
    /// Claims a path for a local publisher. Needs no commit if the node already holds the path.
    pub async fn claim(&self, path: &PathName, kind: PublisherKind, take_over: bool) -> Result<Epoch, ClaimError> {
        let held = {
            let state = self.shared.consensus.state().read();
            self.shared.inner.lock().owned_paths.epoch(path, &state)
        };
        let offline = || (kind == PublisherKind::Pushed).then(|| self.publish_offline(path)).flatten();
        match held.or_else(offline) {
            Some(epoch) => Ok(epoch),
            None => self.claim_once(path, kind, take_over).await,
        }
    }

    /// The epoch at which this node was granted the path, or `None` if it no longer holds it.
    pub fn held(&self, path: &PathName) -> Option<Epoch> {
        let state = self.shared.consensus.state().read();
        self.shared.inner.lock().owned_paths.granted_epoch(path, &state)
    }

    pub(crate) async fn claim_once(
        &self,
        path: &PathName,
        kind: PublisherKind,
        take_over: bool,
    ) -> Result<Epoch, ClaimError> {
        let deadline = tokio::time::Instant::now() + self.shared.timings.claim_timeout;
        loop {
            while self.is_coming_up() && tokio::time::Instant::now() < deadline {
                tokio::time::sleep(UP_POLL_INTERVAL).await;
            }
            let id = {
                let mut inner = self.shared.inner.lock();
                let incarnation = inner.incarnation;
                inner.owned_paths.begin(path, kind, self.shared.id, incarnation)
            };
            let now_micros = self.wall_micros();
            let entry = Entry::Claim { id, path: path.clone(), kind, now_micros, take_over };
            let left = deadline.saturating_duration_since(tokio::time::Instant::now());
            let span = Trace::Path(path).span("claim").keyed(SpanKey::of_claim(id));
            let span = span.on_behalf_of(Waiter::Publisher, path);
            let answer = self.shared.consensus.propose(entry, left).await;
            span.outcome(&answer);
            let (index, stopped) = match &answer {
                Ok((index, _)) => (*index, false),
                Err(error) => (0, *error == ProposeError::Stopped),
            };
            let error = match answer {
                Ok((_, EntryResponse::Owned(epoch))) => {
                    let still = self.shared.inner.lock().owned_paths.granted(path, id, epoch);
                    // A later claim for the same path may have superseded this one.
                    return if still { Ok(epoch) } else { Err(ClaimError::Owned(self.shared.id)) };
                }
                Ok((_, EntryResponse::Refused(EntryRefusal::Owned(node)))) => ClaimError::Owned(node),
                Ok((_, EntryResponse::Refused(EntryRefusal::TooMany))) => ClaimError::TooMany,
                Ok(_) | Err(ProposeError::Stopped | ProposeError::NoDisk) => ClaimError::NotServing,
                Err(ProposeError::NoQuorum) => ClaimError::NoQuorum,
            };
            self.shared.inner.lock().owned_paths.abandon(path, id);
            // A node that was declared down is about to rejoin, so the claim waits. The node only learns of this once
            // it has applied the log up to the response.
            let _ = tokio::time::timeout_at(deadline, self.shared.consensus.state().wait_for(index)).await;
            if stopped
                || error != ClaimError::NotServing
                || !self.may_serve(path)
                || tokio::time::Instant::now() >= deadline
            {
                return Err(error);
            }
            tokio::time::sleep(UP_POLL_INTERVAL).await;
        }
    }

    /// Whether this node is eligible to own a path, now or once it is up.
    fn may_serve(&self, path: &PathName) -> bool {
        let state = self.shared.consensus.state().read();
        let member = state.members().get(self.shared.id);
        let task = if path.is_transcoded() { Task::Own } else { Task::Ingest };
        let is_able = member.is_some_and(|member| member.state != MemberState::Draining);
        is_able && task.suits(&state, self.shared.id) && state.may_use(self.shared.id, path)
    }

    fn is_coming_up(&self) -> bool {
        let incarnation = self.incarnation();
        let state = self.shared.consensus.state().read();
        let member = state.members().get(self.shared.id);
        member.is_some_and(|member| member.incarnation != incarnation || member.state == MemberState::Down)
    }

    /// Registers a local publisher as a standby for a path owned elsewhere. Lower ranks are promoted first.
    pub async fn stand_by(&self, path: &PathName, rank: u8) -> Result<(), ClaimError> {
        let deadline = tokio::time::Instant::now() + self.shared.timings.claim_timeout;
        // A node that was declared down must rejoin before it can stand by for a path it used to own.
        while self.is_coming_up() && tokio::time::Instant::now() < deadline {
            tokio::time::sleep(UP_POLL_INTERVAL).await;
        }
        let id = {
            let mut inner = self.shared.inner.lock();
            let incarnation = inner.incarnation;
            inner.owned_paths.wait(path, self.shared.id, incarnation)
        };
        let entry = Entry::AddStandby { id, path: path.clone(), rank };
        let left = deadline.saturating_duration_since(tokio::time::Instant::now());
        let error = match self.shared.consensus.propose(entry, left).await {
            Ok((_, EntryResponse::Done)) => return Ok(()),
            Ok((_, EntryResponse::Refused(EntryRefusal::TooMany))) => ClaimError::TooMany,
            Ok(_) | Err(ProposeError::Stopped | ProposeError::NoDisk) => ClaimError::NotServing,
            Err(ProposeError::NoQuorum) => ClaimError::NoQuorum,
        };
        self.shared.inner.lock().owned_paths.stop_waiting(path);
        Err(error)
    }

    /// Withdraws this node's standby.
    pub(crate) async fn stand_down(&self, path: &PathName) {
        let waited = self.shared.inner.lock().owned_paths.stop_waiting(path);
        let known = || {
            let state = self.shared.consensus.state().read();
            let standbys = state.paths().get(path).map_or(&[][..], |ownership| &ownership.standbys);
            standbys.iter().map(|standby| standby.claim).find(|claim| claim.node == self.shared.id)
        };
        if let Some(id) = waited.or_else(known) {
            // If this fails, the claim is released when the standby is promoted.
            let remove = Entry::RemoveStandby { id, path: path.clone() };
            let _ = self.shared.consensus.propose(remove, PROPOSE_TIMEOUT).await;
        }
    }

    /// Withdraws the standby in the background, unless another proposal for the path is in flight.
    pub(crate) fn spawn_stand_down(&self, path: PathName) {
        self.once(MemberTask::Path(path.clone()), |member| async move { member.stand_down(&path).await });
    }

    /// Hands an owned path to the next healthy standby. Returns whether there is one.
    pub fn hand_over(&self, path: &PathName) -> bool {
        let Some((epoch, id)) = self.next_standby(path) else { return false };
        let promote = Entry::Promote { path: path.clone(), epoch, id };
        self.once(MemberTask::Path(path.clone()), |member| async move {
            // A failure is retried on the next check.
            let _ = member.shared.consensus.propose(promote, PROPOSE_TIMEOUT).await;
        });
        true
    }

    fn next_standby(&self, path: &PathName) -> Option<(Epoch, ClaimId)> {
        let now = self.now();
        let state = self.shared.consensus.state().read();
        let ownership = state.paths().get(path).filter(|known| known.owner_node() == Some(self.shared.id))?;
        let inner = self.shared.inner.lock();
        let is_healthy = |claim: &ClaimId| {
            // Without a link of its own, this node relies on one that hears the standby's node.
            let is_heard = inner.heartbeats.lives(claim.node, claim.incarnation, now)
                || self.shared.topology.read().via(self.shared.id, claim.node).is_some();
            is_heard && self.shared.fitness.is_fit(&state, claim.node, Task::Own)
        };
        let next = ownership.standbys.iter().map(|standby| standby.claim).find(is_healthy)?;
        Some((ownership.epoch, next))
    }

    /// Whether this node serves a path, or has claimed it.
    pub fn is_serving(&self, path: &PathName) -> bool {
        self.shared.inner.lock().owned_paths.serves(path)
    }

    /// Whether this node serves exactly the paths that the cluster says it owns.
    pub fn is_settled(&self) -> bool {
        let state = self.shared.consensus.state().read();
        let inner = self.shared.inner.lock();
        let view = ReconcileView { node: self.shared.id, incarnation: inner.incarnation, state: &state };
        inner.owned_paths.reconcile_all(view).is_empty()
    }

    /// Stops serving a path. It is released shortly afterwards, batched with others.
    pub fn let_go(&self, path: &PathName) {
        // The caller, on another thread, may have found the path unused just before its source was assigned.
        if self.shared.events.is_assigned(path) {
            return;
        }
        self.shared.inner.lock().owned_paths.let_go(path);
        self.shared.wake.notify.notify_one();
    }
}

/// How often a claim checks whether its node is up again.
const UP_POLL_INTERVAL: Duration = Duration::from_millis(20);
