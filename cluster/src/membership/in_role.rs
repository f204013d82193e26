//! Gives the tasks of one role their state, and keeps other roles from running them.

use std::ops::Deref;
use std::sync::Arc;

use super::member::{Member, MemberTask};
use super::role::{CoreRole, EdgeRole, PoolRole, Role};
use crate::mesh::Transport;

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
