//! Decides which of the tracks waiting for a connection is written next. Pure.
//!
//! Audio goes before video, and video that is too late to be shown goes last. Frames that start a group go before other
//! video, because they let a stalled player resume. They are served in arrival order, so that every path waits equally
//! long from group to group. Among the rest, the sender that has been given the fewest bytes goes first (start-time
//! fair queueing; Goyal, Vin and Cheng 1996). On a slow link all paths therefore get equal shares, and a path that
//! needs less than its share gets all it needs. A sender that got nothing for a while because its frames were late may
//! get ahead of the others by [`CREDIT`].
//!
//! With half the required bandwidth, the paths that got less during one group stay on time during the next, while the
//! others fall behind soon after it starts. A more even split within a group would not help, because late frames are
//! never shown. No path stalls for longer than one group.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use weft_proto::media::TrackId;
use weft_proto::time::Now;

/// Priority classes, highest first. Audio comes first: it is small, and dropouts are audible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SendPriority {
    Audio,
    /// The first frame of a group, with its arrival time.
    First(Now),
    /// A frame shortly after the start of a group, with its arrival time.
    Early(Now),
    Video,
    /// Video that is too old. It only uses spare capacity until the next group arrives.
    Late,
}

/// Identifies one track of one subscription.
pub(super) type TrackSenderId = (u64, TrackId);

/// A position in the schedule, ordered by class, then by bytes given, then by sender id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SendSlot {
    pub(super) class: SendPriority,
    given: u64,
    pub(super) sender: TrackSenderId,
}

/// How many bytes a starved sender may get ahead of the others: one large frame, or 50 ms at 10 Mbit/s.
const CREDIT: u64 = 64 << 10;

/// Schedules all track senders of a connection.
#[derive(Debug, Default)]
pub(super) struct SendScheduler {
    waiting: BTreeSet<SendSlot>,
    senders: BTreeMap<TrackSenderId, ScheduledSender>,
    /// The virtual time of audio and of video: the highest `given` among the senders served.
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

    /// Returns the class of a track sender, if it is waiting.
    pub(super) fn class_of(&self, sender: TrackSenderId) -> Option<SendPriority> {
        self.senders.get(&sender)?.slot.map(|slot| slot.class)
    }

    /// Returns the slot after `last`, or the first slot.
    pub(super) fn next(&self, last: Option<SendSlot>) -> Option<SendSlot> {
        let from = last.map_or(Bound::Unbounded, Bound::Excluded);
        self.waiting.range((from, Bound::Unbounded)).next().copied()
    }

    /// Queues a track sender in this class, replacing its previous slot.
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

    /// Charges a track sender for the bytes that it wrote. It stays queued in the same slot.
    pub(super) fn wrote(&mut self, slot: SendSlot, bytes: u64) {
        // Prioritized frames are sent out of turn, so they do not advance the virtual time.
        if !matches!(slot.class, SendPriority::First(_) | SendPriority::Early(_)) {
            let reached = &mut self.reached[index(slot.class)];
            *reached = slot.given.max(*reached);
        }
        if let Some(state) = self.senders.get_mut(&slot.sender) {
            state.given += bytes;
        }
    }

    /// Dequeues a track sender that has nothing to write.
    pub(super) fn idle(&mut self, sender: TrackSenderId) {
        if let Some(slot) = self.senders.get_mut(&sender).and_then(|state| state.slot.take()) {
            self.waiting.remove(&slot);
        }
    }

    /// Removes all track senders of a subscription.
    pub(super) fn forget(&mut self, subscription: u64) {
        self.waiting.retain(|slot| slot.sender.0 != subscription);
        self.senders.retain(|(id, _), _| *id != subscription);
    }
}

/// Maps a class to its index in `reached`. Late video counts as video.
const fn index(class: SendPriority) -> usize {
    match class {
        SendPriority::Audio => 0,
        SendPriority::First(_) | SendPriority::Early(_) | SendPriority::Video | SendPriority::Late => 1,
    }
}

#[cfg(test)]
#[path = "scheduler_test.rs"]
mod tests;
