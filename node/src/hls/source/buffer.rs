//! Units of one rendition that have been read and whose time has not come, within bounds that all renditions of a source
//! share.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Notify;
use weft_proto::bitstream::ElementaryUnit;
use weft_proto::media::Track;

use crate::limits::{HLS_AHEAD_BYTES_MAX, HLS_AHEAD_MAX};

/// What the renditions of a source have in common.
#[derive(Debug, Default)]
pub(super) struct PlayoutState {
    /// Notified when something was put in a buffer.
    pub(super) filled: Notify,
    bytes: Cell<usize>,
    /// The last time read, in ticks of 90 kHz, where times wrap.
    pub(super) near: Cell<Option<i64>>,
    /// There is much more than is to be kept from the live edge.
    pub(super) is_behind: Cell<bool>,
    /// All that there is was read, and more comes in parts of this duration: it is to be given out with no more delay.
    pub(super) edge: Cell<Option<Duration>>,
}

/// A unit that waits.
#[derive(Debug)]
pub(super) struct BufferedUnit {
    pub(super) taken: ElementaryUnit,
    /// Its decoding time in microseconds.
    pub(super) micros: i64,
    /// The run of times that it belongs to.
    pub(super) discontinuity: u64,
}

impl BufferedUnit {
    /// What it takes: a unit may be of one byte.
    pub(super) fn bytes(&self) -> usize {
        self.taken.unit.payload.len() + size_of::<Self>()
    }
}

/// Units under one list of tracks.
#[derive(Debug, Default)]
pub(super) struct UnitBatch {
    /// The tracks; `None` for those that are left out.
    pub(super) tracks: Vec<Option<Track>>,
    /// The units of each.
    pub(super) queues: Vec<VecDeque<BufferedUnit>>,
    /// Units before it were missed.
    pub(super) jumped: bool,
    /// It was looked at.
    pub(super) seen: bool,
}

/// What one rendition has read.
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

    /// What follows is under this list of tracks.
    pub(super) fn begin(&self, tracks: Vec<Option<Track>>, jumped: bool) {
        let queues = tracks.iter().map(|_| VecDeque::new()).collect();
        self.batches.borrow_mut().push_back(UnitBatch { tracks, queues, jumped, seen: false });
        self.shared.filled.notify_one();
    }

    /// Puts a unit of the last list of tracks behind the others.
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

    /// Waits until there is room for more. A buffer that is empty always has some: one that is full must not keep
    /// another one from what is waited for.
    pub(super) async fn room(&self) {
        while !self.has_room() {
            self.taken.notified().await;
        }
    }

    /// Whether there is.
    pub(super) fn has_room(&self) -> bool {
        self.is_empty() || self.shared.bytes.get() < HLS_AHEAD_BYTES_MAX && self.ahead() < HLS_AHEAD_MAX
    }

    /// How long what is on it lasts.
    pub(super) fn ahead(&self) -> Duration {
        let batches = self.batches.borrow();
        let heard = |queue: &VecDeque<BufferedUnit>| Some(queue.back()?.micros - queue.front()?.micros);
        let spans = batches.iter().map(|batch| batch.queues.iter().filter_map(heard).max().unwrap_or(0));
        Duration::from_micros(u64::try_from(spans.sum::<i64>()).unwrap_or(0))
    }

    /// Looks at the first batch; one behind it comes when that is empty.
    pub(super) fn first<T>(&self, look: impl FnOnce(&mut UnitBatch) -> T) -> Option<T> {
        let mut batches = self.batches.borrow_mut();
        while batches.len() > 1 && batches[0].seen && batches[0].queues.iter().all(VecDeque::is_empty) {
            batches.pop_front();
        }
        batches.front_mut().map(look)
    }

    /// Run and time of the first unit of a track's queue.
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

    /// Whether there is no unit on it.
    pub(super) fn is_empty(&self) -> bool {
        self.batches.borrow().iter().all(|batch| batch.queues.iter().all(VecDeque::is_empty))
    }
}
