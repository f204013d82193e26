//! A member's role, which is fixed when the node joins and owns the state that only that role needs.

use std::ops::Deref;
use std::sync::Arc;

use parking_lot::Mutex;

use super::edge::EdgeRole;
use super::fleet::{RefusalBoard, ViewFeed};
use super::health::elections::Elections;
use super::leader::tasks::LeaderTasks;
use super::member::{Member, MemberTask};
use super::pool::{PoolAbsences, PoolRole};
use crate::mesh::Transport;

pub(super) enum Role {
    /// Stores the Raft log, may vote and lead, and serves the edges.
    Core(Arc<CoreRole>),
    /// Checks in, and follows a view of its own paths.
    Edge(Arc<EdgeRole>),
    /// Follows the Raft log in memory, and is forgotten when it goes.
    Pool(Arc<PoolRole>),
}

/// The state of a core node.
pub(super) struct CoreRole {
    pub(super) leader_tasks: Mutex<LeaderTasks>,
    pub(super) elections: Mutex<Elections>,
    pub(super) refusals: Mutex<RefusalBoard>,
    pub(super) feed: ViewFeed,
    pub(super) pool_absences: Mutex<PoolAbsences>,
}

/// A member together with the state of its role. The duties of a role are methods of this type, so another role cannot
/// run them.
pub(super) struct InRole<T, R> {
    member: Member<T>,
    pub(super) role: Arc<R>,
}

pub(super) type CoreMember<T> = InRole<T, CoreRole>;
pub(super) type EdgeMember<T> = InRole<T, EdgeRole>;
pub(super) type PoolMember<T> = InRole<T, PoolRole>;

impl<T: Transport> Member<T> {
    /// Whether this node joined as an edge.
    pub fn is_edge(&self) -> bool {
        matches!(self.shared.role, Role::Edge(_))
    }

    pub(super) fn as_core(&self) -> Option<CoreMember<T>> {
        let Role::Core(role) = &self.shared.role else { return None };
        Some(self.with_role(role))
    }

    pub(super) fn as_edge(&self) -> Option<EdgeMember<T>> {
        let Role::Edge(role) = &self.shared.role else { return None };
        Some(self.with_role(role))
    }

    pub(super) fn with_role<R>(&self, role: &Arc<R>) -> InRole<T, R> {
        InRole { member: self.clone(), role: role.clone() }
    }
}

impl<T: Transport, R> InRole<T, R> {
    /// Like [`Member::once`], for a task of this role.
    pub(super) fn once<F>(&self, task: MemberTask, make: impl FnOnce(Self) -> F)
    where
        F: Future<Output = ()> + 'static,
    {
        self.member.once(task, |member| make(Self { member, role: self.role.clone() }));
    }
}

impl<T, R> Deref for InRole<T, R> {
    type Target = Member<T>;

    fn deref(&self) -> &Member<T> {
        &self.member
    }
}
