//! An edge that is still a Raft learner, because it or a core node has just been upgraded from release 0.2.0.
//!
//! It follows the whole log and announces itself like a core node, until a core node offers it a view. It then leaves Raft
//! for good. This module can go once no supported release lacks views.

use std::time::Duration;

use weft_proto::time::Now;
use weft_proto::wire::control::{ControlRequest, ControlResponse};
use weft_proto::wire::view::{CentreStatus, ViewCursor, ViewRequest};

use super::follower::RESPONSE_TIMEOUT;
use crate::membership::member::MemberTask;
use crate::membership::role::EdgeMember;
use crate::mesh::Transport;
use crate::ownership::State;
use crate::raft::{DiskImage, replay_log};

/// How often an edge that follows the log asks whether it can have a view instead.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// The state of an edge that has no view yet.
#[derive(Default)]
pub(super) struct EdgeLearner {
    probe_at: Option<Now>,
}

/// Whether an edge can start from its log. Like its view, that is only a cache.
pub(crate) fn can_resume_log(image: &DiskImage) -> bool {
    replay_log(image).is_ok()
}

impl<T: Transport> EdgeMember<T> {
    pub(super) fn is_learner(&self) -> bool {
        !self.consensus().follows_view()
    }

    /// Whether the edge proposes its own `NodeUp`. With a view, the core node does that at the check-in.
    pub(crate) fn announces_itself(&self) -> bool {
        self.is_learner() && self.is_admitted()
    }

    /// A learner's check-in does not name the voters, which may have changed while it was away.
    pub(super) fn may_have_stale_voters(&self, state: &State) -> bool {
        self.is_learner() && (self.is_offline() || !state.is_edge(self.id()))
    }

    /// Takes part as a Raft learner, until all core nodes support views.
    pub(super) fn follow_log(&self) {
        let own_count = self.role.standing.lock().own_count;
        self.admit(self.incarnation().max(own_count));
    }

    /// Asks for a view if that is due.
    pub(super) fn review_learner(&self, now: Now) {
        if self.role.learner.lock().probe_at.is_none_or(|at| now >= at) {
            self.once(MemberTask::View, |member| async move { member.probe_for_view().await });
        }
    }

    async fn probe_for_view(&self) {
        self.role.learner.lock().probe_at = Some(self.now().after(PROBE_INTERVAL));
        let Some(core) = self.next_voter() else { return };
        let request =
            ViewRequest { cursor: ViewCursor::default(), wanted: 0, centre: CentreStatus::default(), has_view: false };
        let Ok(ControlResponse::View(response)) =
            self.transport().call(core, ControlRequest::View(request), RESPONSE_TIMEOUT).await
        else {
            return self.turn_to_next();
        };
        self.leave_raft().await;
        // The view must not be older than the log was.
        let ViewCursor { base, index, .. } = response.cursor;
        let index = index.max(self.consensus().state().applied().unwrap_or(0));
        self.role.view.lock().checked_in(base, index, 0);
        self.follow_view().await;
    }

    pub(super) async fn leave_raft(&self) {
        self.consensus().leave_raft().await;
        self.shared.topology.write().set_partial(self.id());
    }
}
