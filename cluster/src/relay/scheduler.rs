//! Whose turn it is to be written, of all that wait for one connection. Pure.
//!
//! Sound goes before pictures, and what is too late to be shown goes last. Of pictures those go first with which a group begins,
//! for a player that stands still goes on with them; and they in the order in which they came: from group to group each path
//! waits equally long then. Among the others those go first that were given the
//! least (start-time fair queueing, Goyal, Vin and Cheng 1996): on a narrow link each path gets as much as every other,
//! and one that needs less than that gets all it needs. Who got nothing for a while, because what it had was too late,
//! may go ahead of the others by [`CREDIT`].
//!
//! On half the bandwidth that they need paths that were given less in one group than others stay in time in the next
//! one, and the others are late soon after they have begun. That cannot be divided more evenly within a group: what
//! comes late is shown to nobody. No path stands still for longer than a group.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use weft_proto::media::TrackId;
use weft_proto::time::Now;

/// The order of classes: sound first, for it is little and its gaps are heard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SendPriority {
    Audio,
    /// A group begins with it, which has waited since then.
    First(Now),
    /// It comes soon after that, and has waited since then.
    Early(Now),
    Video,
    /// Pictures that are too old: they are sent where there is room, and the next group is waited for.
    Late,
}

/// A track of a subscription.
pub(super) type TrackSenderId = (u64, TrackId);

/// A place in the order: how much the track sender was given, then its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SendSlot {
    pub(super) class: SendPriority,
    given: u64,
    pub(super) sender: TrackSenderId,
}

/// Bytes by which a track sender that was given nothing may go ahead of the others: a large picture, or 50 ms of 10
/// Mbit/s.
const CREDIT: u64 = 64 << 10;

/// All track senders of a connection.
#[derive(Debug, Default)]
pub(super) struct SendScheduler {
    waiting: BTreeSet<SendSlot>,
    senders: BTreeMap<TrackSenderId, ScheduledSender>,
    /// What those had been given whose turn it was: of sound, and of pictures.
    reached: [u64; 2],
}

#[derive(Debug, Default)]
struct ScheduledSender {
    given: u64,
    slot: Option<SendSlot>,
}

impl SendScheduler {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// The class in which a track sender waits, if it does.
    pub(super) fn class_of(&self, sender: TrackSenderId) -> Option<SendPriority> {
        self.senders.get(&sender)?.slot.map(|slot| slot.class)
    }

    /// The first, or the first one after that one.
    pub(super) fn next(&self, last: Option<SendSlot>) -> Option<SendSlot> {
        let from = last.map_or(Bound::Unbounded, Bound::Excluded);
        self.waiting.range((from, Bound::Unbounded)).next().copied()
    }

    /// A track sender waits in this class from now on.
    pub(super) fn wait(&mut self, sender: TrackSenderId, class: SendPriority) {
        let reached = self.reached[index(class)];
        let state = self.senders.entry(sender).or_default();
        state.given = state.given.max(reached.saturating_sub(CREDIT));
        let slot = SendSlot { class, given: state.given, sender };
        if let Some(before) = state.slot.replace(slot) {
            self.waiting.remove(&before);
        }
        self.waiting.insert(slot);
    }

    /// It was a track sender's turn, and so many bytes were written. It still waits, at the same place.
    pub(super) fn wrote(&mut self, slot: SendSlot, bytes: u64) {
        // Those that go before others say nothing of what the others have.
        if !matches!(slot.class, SendPriority::First(_) | SendPriority::Early(_)) {
            let reached = &mut self.reached[index(slot.class)];
            *reached = slot.given.max(*reached);
        }
        if let Some(state) = self.senders.get_mut(&slot.sender) {
            state.given += bytes;
        }
    }

    /// A track sender has nothing to write.
    pub(super) fn idle(&mut self, sender: TrackSenderId) {
        if let Some(slot) = self.senders.get_mut(&sender).and_then(|state| state.slot.take()) {
            self.waiting.remove(&slot);
        }
    }

    /// A subscription is over.
    pub(super) fn forget(&mut self, subscription: u64) {
        self.waiting.retain(|slot| slot.sender.0 != subscription);
        self.senders.retain(|(id, _), _| *id != subscription);
    }
}

/// Late pictures are pictures.
const fn index(class: SendPriority) -> usize {
    match class {
        SendPriority::Audio => 0,
        SendPriority::First(_) | SendPriority::Early(_) | SendPriority::Video | SendPriority::Late => 1,
    }
}

#[cfg(test)]
#[path = "scheduler_test.rs"]
mod tests;
