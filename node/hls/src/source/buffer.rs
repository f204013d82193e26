//! Buffers a rendition's units until they are due. All renditions of a source share one size limit.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Notify;
use weft_proto::bitstream::ElementaryUnit;
use weft_proto::media::{StampedMessage, Track, TrackTags};

use crate::limits::{HLS_AHEAD_BYTES_MAX, HLS_AHEAD_MAX};

/// State shared by the renditions of a source.
#[derive(Debug, Default)]
pub(super) struct PlayoutState {
    /// Notified when a buffer receives data.
    pub(super) filled: Notify,
    bytes: Cell<usize>,
    /// The latest timestamp in 90 kHz ticks, for formats whose timestamps wrap.
    pub(super) near: Cell<Option<i64>>,
    /// Playout has fallen well behind its target distance from the live edge.
    pub(super) is_behind: Cell<bool>,
    /// Set to the part duration when the loader reaches the live edge, so that playout skips ahead.
    pub(super) edge: Cell<Option<Duration>>,
}

/// A unit awaiting playout.
#[derive(Debug)]
pub(super) struct BufferedUnit {
    pub(super) taken: ElementaryUnit,
    /// The decode timestamp in microseconds.
    pub(super) micros: i64,
    /// The discontinuity sequence number.
    pub(super) discontinuity: u64,
    /// The timed data that came before it, on the same timeline.
    pub(super) messages: Vec<StampedMessage>,
}

impl BufferedUnit {
    /// The memory used, including overhead, because a payload may be a single byte.
    pub(super) fn bytes(&self) -> usize {
        let message_bytes: usize = self.messages.iter().map(StampedMessage::bytes).sum();
        self.taken.unit.payload.len() + message_bytes + size_of::<Self>()
    }
}

/// Units that share a track list.
#[derive(Debug, Default)]
pub(super) struct UnitBatch {
    /// The tracks, with `None` for skipped ones.
    pub(super) tracks: Vec<Option<Track>>,
    /// The language and purpose of each track.
    pub(super) tags: Vec<TrackTags>,
    /// One queue per track.
    pub(super) queues: Vec<VecDeque<BufferedUnit>>,
    /// Units were skipped before this batch.
    pub(super) jumped: bool,
    /// Playout has applied the track list.
    pub(super) seen: bool,
}

/// The buffered units of one rendition.
#[derive(Debug)]
pub(super) struct PlayoutBuffer {
    shared: Rc<PlayoutState>,
    batches: RefCell<VecDeque<UnitBatch>>,
    taken: Notify,
}

impl PlayoutBuffer {
    pub(super) fn new(shared: Rc<PlayoutState>) -> Self {
        Self { shared, batches: RefCell::default(), taken: Notify::new() }
    }

    pub(super) fn shared(&self) -> &PlayoutState {
        &self.shared
    }

    /// Starts a batch with a new track list.
    pub(super) fn begin(&self, tracks: Vec<Option<Track>>, tags: Vec<TrackTags>, jumped: bool) {
        let queues = tracks.iter().map(|_| VecDeque::new()).collect();
        self.batches.borrow_mut().push_back(UnitBatch { tracks, tags, queues, jumped, seen: false });
        self.shared.filled.notify_one();
    }

    /// Appends a unit to the latest batch.
    pub(super) fn put(&self, buffered: BufferedUnit) {
        let mut batches = self.batches.borrow_mut();
        let queue = usize::from(buffered.taken.unit.track.0);
        let Some(batch) = batches.back_mut().filter(|batch| batch.tracks.get(queue).is_some_and(Option::is_some))
        else {
            return;
        };
        self.shared.bytes.set(self.shared.bytes.get() + buffered.bytes());
        batch.queues[queue].push_back(buffered);
        self.shared.filled.notify_one();
    }

    /// Waits for free capacity. An empty buffer always has capacity, so a full rendition cannot starve another.
    pub(super) async fn room(&self) {
        while !self.has_room() {
            self.taken.notified().await;
        }
    }

    /// Whether the buffer can accept more units.
    pub(super) fn has_room(&self) -> bool {
        self.is_empty() || self.shared.bytes.get() < HLS_AHEAD_BYTES_MAX && self.ahead() < HLS_AHEAD_MAX
    }

    /// The buffered duration.
    pub(super) fn ahead(&self) -> Duration {
        let batches = self.batches.borrow();
        let span = |queue: &VecDeque<BufferedUnit>| Some(queue.back()?.micros - queue.front()?.micros);
        let spans = batches.iter().map(|batch| batch.queues.iter().filter_map(span).max().unwrap_or(0));
        Duration::from_micros(u64::try_from(spans.sum::<i64>()).unwrap_or(0))
    }

    /// Calls `look` on the first batch, after dropping exhausted batches.
    pub(super) fn first<T>(&self, look: impl FnOnce(&mut UnitBatch) -> T) -> Option<T> {
        let mut batches = self.batches.borrow_mut();
        while batches.len() > 1 && batches[0].seen && batches[0].queues.iter().all(VecDeque::is_empty) {
            batches.pop_front();
        }
        batches.front_mut().map(look)
    }

    /// The discontinuity number and timestamp of a track's first unit.
    pub(super) fn head(&self, queue: usize) -> Option<(u64, i64)> {
        self.first(|batch| batch.queues.get(queue)?.front().map(|unit| (unit.discontinuity, unit.micros))).flatten()
    }

    /// Takes the first unit of a track's queue.
    pub(super) fn take(&self, queue: usize) -> Option<BufferedUnit> {
        let buffered = self.first(|batch| batch.queues.get_mut(queue)?.pop_front()).flatten()?;
        self.shared.bytes.set(self.shared.bytes.get() - buffered.bytes());
        self.taken.notify_one();
        Some(buffered)
    }

    /// Whether the buffer holds no units.
    pub(super) fn is_empty(&self) -> bool {
        self.batches.borrow().iter().all(|batch| batch.queues.iter().all(VecDeque::is_empty))
    }
}
