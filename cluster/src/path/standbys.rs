//! A path's standbys on this node, and the order in which they take over. Pure.

use weft_proto::time::Now;

use super::core::{Command, Core, Identity, SessionId};

/// A publisher and its rank.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LocalStandby {
    pub(super) id: SessionId,
    pub(super) identity: Identity,
    /// Lower ranks take over first; ties go to the earlier arrival. 0 is for publishers that did not join as standbys.
    pub(super) rank: u8,
}

/// The queue of standbys.
#[derive(Clone, Debug, Default)]
pub(super) struct Standbys {
    /// Sorted by rank.
    waiting: Vec<LocalStandby>,
    /// The standbys that can take over now.
    ready: Vec<SessionId>,
}

impl Standbys {
    /// Creates an empty queue.
    pub(super) const fn new() -> Self {
        Self { waiting: Vec::new(), ready: Vec::new() }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Adds a standby after all others of the same rank.
    pub(super) fn add(&mut self, standby: LocalStandby) {
        let at = self.waiting.partition_point(|known| known.rank <= standby.rank);
        self.waiting.insert(at, standby);
    }

    /// Removes a standby. Returns whether it was present.
    pub(super) fn remove(&mut self, id: SessionId) -> bool {
        let before = self.waiting.len();
        self.waiting.retain(|standby| standby.id != id);
        self.waiting.len() < before
    }

    /// Sets which standbys can take over now.
    pub(super) fn set_ready(&mut self, ready: Vec<SessionId>) {
        self.ready = ready;
    }

    /// Removes and returns the best standby that is ready.
    pub(super) fn take_next(&mut self) -> Option<LocalStandby> {
        let at = self.waiting.iter().position(|standby| self.ready.contains(&standby.id))?;
        Some(self.waiting.remove(at))
    }

    /// Removes and returns the given standby, if it is ready and its rank is better than `than`.
    pub(super) fn take_ready(&mut self, id: SessionId, than: u8) -> Option<LocalStandby> {
        let is_it = |standby: &LocalStandby| standby.id == id && standby.rank < than && self.ready.contains(&id);
        let at = self.waiting.iter().position(is_it)?;
        Some(self.waiting.remove(at))
    }
}

/// The transitions that involve standbys.
impl Core {
    // Empty | Held (owned) => Active; else => waits
    pub(super) fn stand_by(&mut self, standby: LocalStandby, owned: bool, commands: &mut Vec<Command>) {
        if owned && (self.publisher.is_none() || self.relayed) {
            commands.extend(self.publisher().map(Command::Replace));
            self.end_relay(commands);
            let accept = Command::Accept(standby.id);
            return self.activate(standby, accept, commands);
        }
        commands.push(Command::StandBy(standby.id));
        self.standbys.add(standby);
    }

    // Empty | Held | Relayed => Active
    pub(super) fn turn(&mut self, commands: &mut Vec<Command>) {
        if self.publisher.is_some() && !self.relayed {
            return;
        }
        let Some(next) = self.standbys.take_next() else { return commands.push(Command::HandOver) };
        commands.extend(self.publisher().map(Command::Replace));
        self.end_relay(commands);
        let take_over = Command::TakeOver(next.id);
        self.activate(next, take_over, commands);
    }

    // Active => Active (splice) | unchanged
    pub(super) fn fail_over(&mut self, commands: &mut Vec<Command>) {
        match self.standbys.take_next() {
            Some(next) => self.switch_to(next, commands),
            None => commands.push(Command::HandOver),
        }
    }

    /// Demotes the active publisher and activates `next`.
    fn switch_to(&mut self, next: LocalStandby, commands: &mut Vec<Command>) {
        if let Some(old) = self.publisher.take() {
            commands.push(Command::Demote(old.id));
            self.standbys.add(old);
        }
        let take_over = Command::TakeOver(next.id);
        self.activate(next, take_over, commands);
    }

    // Active => Active (splice), failing back to a better rank
    pub(super) fn recovered(&mut self, id: SessionId, commands: &mut Vec<Command>) {
        let active = self.publisher.as_ref().filter(|_| !self.relayed && self.settings.standby_return);
        let Some(rank) = active.map(|active| active.rank) else { return };
        if let Some(next) = self.standbys.take_ready(id, rank) {
            self.switch_to(next, commands);
        }
    }

    // Active => Held (readers) | waits
    pub(super) fn passed(&mut self, now: Now, commands: &mut Vec<Command>) {
        if self.relayed {
            return;
        }
        if let Some(old) = self.publisher.take() {
            commands.push(Command::Demote(old.id));
            self.standbys.add(old);
            self.without_publisher(now, commands);
        }
        if !self.is_unwatched() {
            self.demand(commands);
        }
    }
}

impl FromIterator<LocalStandby> for Standbys {
    fn from_iter<I: IntoIterator<Item = LocalStandby>>(all: I) -> Self {
        let mut standbys = Self::new();
        all.into_iter().for_each(|standby| standbys.add(standby));
        standbys
    }
}

#[cfg(test)]
#[path = "standbys_test.rs"]
mod tests;
