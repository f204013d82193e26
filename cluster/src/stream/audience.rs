//! The readers on one worker, by stream, and the rules for waking them.
//!
//! A write costs far more than its bytes. Patient readers are therefore woken late, so that they send several units at
//! once: after `mergeWrite` if that is set, and otherwise, on a busy worker, with the next video frame.

use std::cell::RefCell;
use std::collections::{HashMap, VecDeque};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::{EventRate, FrameForecast, Stream, StreamKey, WorkerWaker};

/// Audio waits for a video frame that is expected within this time, which covers 25 fps.
const FRAME_DISTANCE_MAX: Duration = Duration::from_millis(40);

/// Audio stops waiting for a late frame after this time.
const AUDIO_DELAY_MAX: Duration = Duration::from_millis(50);

/// A session or relay that waits for a stream.
pub trait WakeReader {
    /// Makes it look at the stream soon. It must not add or remove readers during this call.
    fn wake(&self);
}

/// All readers of one kind on a worker.
#[derive(Debug)]
pub struct WorkerReaders<W> {
    groups: HashMap<StreamKey, StreamReaders<W>>,
    /// The deadlines of postponed wake-ups, in the order of their creation. Some may be obsolete.
    deadlines: VecDeque<(Instant, StreamKey)>,
    /// The wake-ups of patient readers, including those that were saved.
    demand: EventRate,
    merge_write: Duration,
}

/// The readers of one stream.
#[derive(Debug)]
struct StreamReaders<W> {
    eager: Vec<Rc<W>>,
    patient: Vec<Rc<W>>,
    /// Known from the first patient reader on.
    stream: Option<Arc<Stream>>,
    /// The newest video frame at the last signal.
    frame_index: Option<u64>,
    /// When the patient readers must be woken, if units are waiting for them.
    deadline: Option<Instant>,
}

impl<W> Default for WorkerReaders<W> {
    fn default() -> Self {
        Self {
            groups: HashMap::new(),
            deadlines: VecDeque::new(),
            demand: EventRate::default(),
            merge_write: Duration::ZERO,
        }
    }
}

impl<W: WakeReader> WorkerReaders<W> {
    /// Passes the signals of streams on to their readers. Never returns.
    pub async fn pump(readers: &RefCell<Self>, waker: &WorkerWaker) {
        let mut keys = Vec::new();
        let mut timer = pin!(sleep(Duration::ZERO));
        let mut is_armed = false;
        loop {
            tokio::select! {
                () = waker.rung(&mut keys) => {}
                () = &mut timer, if is_armed => {}
            }
            let mut readers = readers.borrow_mut();
            let now = tokio::time::Instant::now().into_std();
            keys.drain(..).for_each(|key| readers.signal(key, now));
            readers.expire(now);
            let deadline = readers.next_deadline().map(tokio::time::Instant::from_std);
            is_armed = deadline.is_some();
            if let Some(deadline) = deadline.filter(|deadline| *deadline != timer.deadline()) {
                timer.as_mut().reset(deadline);
            }
        }
    }

    /// Adds a reader that is woken for every unit.
    pub fn add(&mut self, key: StreamKey, waker: &Rc<W>) {
        self.groups.entry(key).or_insert_with(StreamReaders::new).eager.push(waker.clone());
    }

    /// Makes a reader patient.
    pub fn allow_delay(&mut self, key: StreamKey, waker: &Rc<W>, stream: &Arc<Stream>) {
        let Some(group) = self.groups.get_mut(&key) else { return };
        group.stream.get_or_insert_with(|| stream.clone());
        group.patient.extend(take(&mut group.eager, waker));
    }

    /// Sets a fixed delay for all units of patient readers, or none with zero.
    pub const fn set_merge_write(&mut self, merge_write: Duration) {
        self.merge_write = merge_write;
    }

    /// Removes a reader.
    pub fn remove(&mut self, key: StreamKey, waker: &Rc<W>) {
        let Some(group) = self.groups.get_mut(&key) else { return };
        take(&mut group.eager, waker).or_else(|| take(&mut group.patient, waker));
        if group.eager.is_empty() && group.patient.is_empty() {
            self.groups.remove(&key);
        }
    }

    /// Handles a stream's signal that it has news.
    fn signal(&mut self, key: StreamKey, now: Instant) {
        self.signal_with(key, now, |group| group.stream.as_ref()?.frame_forecast());
    }

    /// When [`Self::expire`] is due.
    fn next_deadline(&mut self) -> Option<Instant> {
        while let Some(&(deadline, key)) = self.deadlines.front() {
            if self.groups.get(&key).is_some_and(|group| group.deadline == Some(deadline)) {
                return Some(deadline);
            }
            self.deadlines.pop_front();
        }
        None
    }

    /// Wakes the readers that have waited long enough.
    fn expire(&mut self, now: Instant) {
        while self.next_deadline().is_some_and(|deadline| deadline <= now) {
            if let Some(group) = self.deadlines.pop_front().and_then(|(_, key)| self.groups.get_mut(&key)) {
                group.wake_patient();
            }
        }
    }

    fn signal_with(
        &mut self,
        key: StreamKey,
        now: Instant,
        forecast: impl Fn(&StreamReaders<W>) -> Option<FrameForecast>,
    ) {
        let Some(group) = self.groups.get_mut(&key) else { return };
        group.eager.iter().for_each(|waker| waker.wake());
        if group.patient.is_empty() {
            return;
        }
        self.demand.add(group.patient.len());
        let delay = if !self.merge_write.is_zero() {
            self.merge_write
        } else if self.demand.is_busy(now) && group.awaits_frame(forecast(group)) {
            AUDIO_DELAY_MAX
        } else {
            return group.wake_patient();
        };
        if group.deadline.is_none() {
            self.deadlines.push_back((*group.deadline.insert(now + delay), key));
        }
    }
}

impl<W: WakeReader> StreamReaders<W> {
    const fn new() -> Self {
        Self { eager: Vec::new(), patient: Vec::new(), stream: None, frame_index: None, deadline: None }
    }

    /// Whether no video has arrived since the last call, and the next frame is close.
    fn awaits_frame(&mut self, forecast: Option<FrameForecast>) -> bool {
        forecast.is_some_and(|FrameForecast { index, distance }| {
            self.frame_index.replace(index) == Some(index) && distance <= FRAME_DISTANCE_MAX
        })
    }

    fn wake_patient(&mut self) {
        self.deadline = None;
        self.patient.iter().for_each(|waker| waker.wake());
    }
}

fn take<W>(wakers: &mut Vec<Rc<W>>, waker: &Rc<W>) -> Option<Rc<W>> {
    Some(wakers.swap_remove(wakers.iter().position(|other| Rc::ptr_eq(other, waker))?))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    const KEY: StreamKey = StreamKey(1);

    impl WakeReader for Cell<bool> {
        fn wake(&self) {
            self.set(true);
        }
    }

    /// An eager and a patient reader of one stream.
    struct Pair {
        audience: WorkerReaders<Cell<bool>>,
        wakers: [Rc<Cell<bool>>; 2],
        start: Instant,
    }

    impl Pair {
        fn new(is_busy: bool) -> Self {
            let mut audience = WorkerReaders::<Cell<bool>>::default();
            let wakers = [Rc::default(), Rc::default()];
            audience.add(KEY, &wakers[0]);
            audience.groups.get_mut(&KEY).unwrap().patient.push(wakers[1].clone());
            let before = Instant::now();
            audience.demand.is_busy(before);
            audience.demand.add(if is_busy { 10_000 } else { 0 });
            Self { audience, wakers, start: before + Duration::from_secs(1) }
        }

        /// Signals with a frame's index and the distance to the next, and returns whether the patient reader woke.
        fn signal(&mut self, millis: u64, (index, distance): (u64, u64)) -> bool {
            let forecast = FrameForecast { index, distance: Duration::from_millis(distance) };
            self.audience.signal_with(KEY, self.start + Duration::from_millis(millis), |_| Some(forecast));
            assert!(self.is_woken(0));
            self.is_woken(1)
        }

        fn expire(&mut self, millis: u64) -> bool {
            self.audience.expire(self.start + Duration::from_millis(millis));
            self.is_woken(1)
        }

        fn is_woken(&self, index: usize) -> bool {
            self.wakers[index].take()
        }
    }

    #[test]
    fn light_load_delays_nothing() {
        let mut pair = Pair::new(false);
        assert!(pair.signal(0, (1, 33)) && pair.signal(10, (1, 23)));
        assert_eq!(pair.audience.next_deadline(), None);
    }

    #[test]
    fn audio_rides_with_a_close_frame() {
        let mut pair = Pair::new(true);
        let signals = [(0, (1, 33)), (10, (1, 23)), (31, (1, 2)), (33, (4, 200)), (52, (4, 181))];
        assert_eq!(signals.map(|(millis, forecast)| pair.signal(millis, forecast)), [true, false, false, true, true]);
        assert_eq!(pair.audience.next_deadline(), None);
    }

    #[test]
    fn audio_does_not_wait_for_a_late_frame() {
        let mut pair = Pair::new(true);
        assert!(pair.signal(0, (1, 33)) && !pair.signal(10, (1, 23)) && !pair.signal(50, (1, 17)));
        assert_eq!([59, 60, 100].map(|millis| pair.expire(millis)), [false, true, false]);
    }

    #[test]
    fn merge_write_delays_video_too() {
        let mut pair = Pair::new(false);
        pair.audience.set_merge_write(Duration::from_millis(100));
        assert!(!pair.signal(0, (1, 33)) && !pair.signal(33, (2, 33)));
        assert_eq!([99, 100].map(|millis| pair.expire(millis)), [false, true]);
        assert!(!pair.signal(110, (3, 33)));
        pair.wakers.iter().for_each(|waker| pair.audience.remove(KEY, waker));
        assert!(pair.audience.groups.is_empty() && pair.audience.next_deadline().is_none());
    }
}
