//! The registry's decisions: when this node claims, accepts, hands over and releases a path. Pure: events in, commands out.
//!
//! The registry's actor and the simulation both execute the commands. Several times a second, each path that has a standby
//! on any node is checked against the committed state. That repairs a lost response, a node wrongly declared dead, or a
//! path left without an owner.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use weft_proto::id::{Epoch, PathName};
use weft_proto::time::Now;

use super::takeover::TakeoverAction;
use crate::epochs::EpochGuard;
use crate::ownership::PathOwnership;

/// How often paths with standbys are checked. This bounds the added delay in detecting a stall.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// How long a better publisher must be healthy to get its path back. This prevents flapping.
pub(crate) const RETURN_AFTER: Duration = Duration::from_secs(5);

/// The state of a path at the time of an event. If the path is not live on this node, only `agreed` is set.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PathView {
    /// The committed ownership.
    pub(crate) agreed: PathOwnership,
    pub(crate) is_live: bool,
    pub(crate) epochs: EpochGuard,
    /// The rank of this node's active publisher. Relays and fillers do not count.
    pub(crate) active_rank: Option<u8>,
    /// That publisher has been told to leave.
    pub(crate) is_leaving: bool,
    /// The best rank of this node's standbys that could take over now.
    pub(crate) ready_rank: Option<u8>,
    /// This node has standbys, ready or not.
    pub(crate) has_standbys: bool,
    /// The path has a publisher, a relay or a filler, or this node pulls its source, even if that does not respond.
    pub(crate) is_fed: bool,
    /// A claim or a message to the path's actor is pending, so a session may be about to start.
    pub(crate) has_pending: bool,
    /// `overridePublisher`.
    pub(crate) overrides: bool,
    /// `standbyReturn`.
    pub(crate) fails_back: bool,
}

/// An input that concerns one path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RegistryEvent {
    /// It is time for the periodic check.
    Check,
    /// The cluster has given the path to this node for one of its standbys.
    Promoted(Epoch),
    /// A standby of another node has taken the path over.
    TakenOver,
    /// The publisher has left; its readers may stay.
    Unpublished,
    /// The path is unused.
    Closed,
    /// [`RegistryCommand::Register`] or [`RegistryCommand::Activate`] has ended, successfully or not.
    Finished,
    /// The result of [`RegistryCommand::ClaimForStandby`].
    ClaimedForStandby(Option<Epoch>),
    /// The result of [`RegistryCommand::Reclaim`].
    Reclaimed(Option<Epoch>),
    /// [`RegistryCommand::ConfirmGrant`] has found that the node holds the path.
    GrantConfirmed(Epoch),
    /// [`RegistryCommand::ConfirmLoss`] has found that the node no longer serves the path.
    LossConfirmed,
}

/// An action for the path of the event. One that fails is found again by the next check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RegistryCommand {
    /// Register a standby of this rank with the cluster.
    Register(u8),
    /// Withdraw this node's standby.
    Unregister,
    /// Claim the unowned path for a standby.
    ClaimForStandby,
    /// Claim the unowned path for the active publisher, unless the node still holds a grant that its log lacks.
    Reclaim,
    /// Ask whether the node holds the path under this epoch. The log may name it as the owner under a claim that it has
    /// given up, and a publisher promoted then would never be notified of the loss.
    ConfirmGrant(Epoch),
    /// Ask whether the loss of the path has been reported. Only that report tells whether the publisher must leave.
    ConfirmLoss,
    /// If a source waits as a standby, it must take over even without a keyframe.
    KeepSource,
    /// Make the best standby the active publisher.
    Activate(Epoch),
    /// Let the active publisher continue under this epoch.
    Renew(Epoch),
    /// Make the active publisher a standby.
    Demote,
    /// Give the path to the next node that has a standby, if there is one.
    HandOver,
    /// Like [`Self::HandOver`], because that standby has a better rank.
    FailBack,
    /// Release the path.
    LetGo,
}

/// The registry's own state.
#[derive(Debug, Default)]
pub(crate) struct RegistryCore {
    /// The number of pending claims for publishers.
    claims: BTreeMap<PathName, usize>,
    /// Paths with a command under way that must not run twice at once.
    busy: BTreeSet<PathName>,
    /// Paths that have, or recently had, a standby on this node.
    watched: BTreeSet<PathName>,
    /// The rank of a better standby on another node, and when it was first seen.
    returning: BTreeMap<PathName, (u8, Now)>,
}

impl RegistryCore {
    /// Records a claim for a publisher. The path is neither released nor handed over until the claim ends.
    pub(crate) fn begin_claim(&mut self, path: &PathName) {
        *self.claims.entry(path.clone()).or_default() += 1;
    }

    /// Records that a claim has completed, successfully or not.
    pub(crate) fn end_claim(&mut self, path: &PathName) {
        if let Some(count) = self.claims.get_mut(path) {
            *count -= 1;
            if *count == 0 {
                self.claims.remove(path);
            }
        }
    }

    /// Includes a path in the checks until it has settled. A publisher that is being accepted would otherwise miss a
    /// change of the owner.
    pub(crate) fn watch(&mut self, path: &PathName) {
        self.watched.insert(path.clone());
    }

    /// Returns the paths to check now. `awaited` are those whose committed standbys concern this node.
    pub(crate) fn paths_to_check(&mut self, awaited: Vec<PathName>) -> BTreeSet<PathName> {
        let paths: BTreeSet<PathName> = self.watched.iter().cloned().chain(awaited).collect();
        self.returning.retain(|path, _| paths.contains(path));
        paths
    }

    /// Handles an event and returns the commands to execute.
    pub(crate) fn handle(
        &mut self,
        path: &PathName,
        event: RegistryEvent,
        view: &PathView,
        now: Now,
    ) -> Vec<RegistryCommand> {
        match event {
            RegistryEvent::Promoted(epoch) if view.is_live => self.promote(path, epoch, view),
            RegistryEvent::Check | RegistryEvent::Promoted(_) => Vec::from_iter(self.check(path, view, now)),
            RegistryEvent::TakenOver => {
                self.watch(path);
                vec![RegistryCommand::Demote]
            }
            RegistryEvent::Unpublished => self.unpublished(path, view),
            RegistryEvent::Closed => self.release(path),
            RegistryEvent::Finished | RegistryEvent::ClaimedForStandby(None) => {
                self.busy.remove(path);
                Vec::new()
            }
            RegistryEvent::ClaimedForStandby(Some(epoch)) => {
                self.busy.remove(path);
                // The standby may have left meanwhile, and the path with it.
                if view.is_live { self.promote(path, epoch, view) } else { self.release(path) }
            }
            RegistryEvent::Reclaimed(granted) => self.reclaimed(path, granted, view),
            RegistryEvent::GrantConfirmed(epoch) if view.is_live && view.active_rank.is_none() => {
                self.promote(path, epoch, view)
            }
            RegistryEvent::LossConfirmed if view.active_rank.is_some() && !view.is_leaving => {
                vec![RegistryCommand::Demote]
            }
            RegistryEvent::GrantConfirmed(_) | RegistryEvent::LossConfirmed => Vec::new(),
        }
    }

    fn check(&mut self, path: &PathName, view: &PathView, now: Now) -> Option<RegistryCommand> {
        let view = PathView { has_pending: view.has_pending || self.claims.contains_key(path), ..*view };
        if !view.needs_watching() {
            self.watched.remove(path);
        }
        match view.action() {
            TakeoverAction::Wait => None,
            TakeoverAction::KeepPublishing => {
                self.returning.remove(path);
                None
            }
            TakeoverAction::FailBack(rank) => self.fail_back(path, rank, now),
            TakeoverAction::HandOver => Some(RegistryCommand::HandOver),
            TakeoverAction::Unregister => Some(RegistryCommand::Unregister),
            TakeoverAction::Promote(epoch) => Some(RegistryCommand::ConfirmGrant(epoch)),
            TakeoverAction::Demote => Some(RegistryCommand::ConfirmLoss),
            TakeoverAction::Register(rank) => self.unless_busy(path, RegistryCommand::Register(rank)),
            TakeoverAction::ClaimForStandby => self.unless_busy(path, RegistryCommand::ClaimForStandby),
            TakeoverAction::Reclaim => {
                let command = self.unless_busy(path, RegistryCommand::Reclaim)?;
                self.begin_claim(path);
                Some(command)
            }
        }
    }

    fn unless_busy(&mut self, path: &PathName, command: RegistryCommand) -> Option<RegistryCommand> {
        self.busy.insert(path.clone()).then_some(command)
    }

    /// Returns the path to a better publisher on another node, once that one has been healthy long enough.
    fn fail_back(&mut self, path: &PathName, rank: u8, now: Now) -> Option<RegistryCommand> {
        let (awaited_rank, since) = self.returning.entry(path.clone()).or_insert((rank, now));
        if *awaited_rank != rank {
            *awaited_rank = rank;
            *since = now;
        }
        if now.since(*since) < RETURN_AFTER {
            return None;
        }
        self.returning.remove(path);
        Some(RegistryCommand::FailBack)
    }

    fn promote(&mut self, path: &PathName, epoch: Epoch, view: &PathView) -> Vec<RegistryCommand> {
        // This tries a copy. The stream adopts the epoch only when it has the previous owner's last units.
        let mut epochs = view.epochs;
        if !epochs.accept_grant(epoch) {
            return Vec::new();
        }
        let mut commands = vec![RegistryCommand::KeepSource];
        commands.extend(self.unless_busy(path, RegistryCommand::Activate(epoch)));
        commands
    }

    fn reclaimed(&mut self, path: &PathName, granted: Option<Epoch>, view: &PathView) -> Vec<RegistryCommand> {
        self.busy.remove(path);
        self.end_claim(path);
        match granted {
            Some(epoch) if view.active_rank.is_some() => vec![RegistryCommand::Renew(epoch)],
            // The publisher has left in the meantime.
            Some(_) => self.release(path),
            None => Vec::new(),
        }
    }

    /// Releases a path, unless a publisher is about to start.
    fn release(&self, path: &PathName) -> Vec<RegistryCommand> {
        if self.claims.contains_key(path) { Vec::new() } else { vec![RegistryCommand::LetGo] }
    }

    fn unpublished(&self, path: &PathName, view: &PathView) -> Vec<RegistryCommand> {
        let mut commands = Vec::new();
        if view.is_fed || self.claims.contains_key(path) {
            return commands;
        }
        if !view.has_pending {
            commands.push(RegistryCommand::HandOver);
        }
        // With `overridePublisher`, the path stays owned while it has readers, so a publisher that reconnects here needs
        // no commit. Without it, keeping the path would prevent the publisher from reconnecting to another node.
        if !view.overrides {
            commands.push(RegistryCommand::LetGo);
        }
        commands
    }
}

#[cfg(test)]
#[path = "registry_core_test.rs"]
mod tests;
