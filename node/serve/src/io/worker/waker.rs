//! Lets a worker's pump wake a session when its stream has data. Both run on one thread, so no atomics are needed.
//!
//! Readers are woken a few at a time. If a thousand were woken at once, every other task would wait behind them, and each
//! step of a publisher, a relay or a handshake would take as long as serving them all.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use weft_cluster::stream::WakeReader;

use super::merge::MergePace;

/// This many readers take about a millisecond. The worker polls its sockets between two such turns.
const READERS_PER_TURN: usize = 32;

/// Woken by the pump, polled by one session.
#[derive(Debug, Default)]
pub struct ReaderWaker {
    woken: Cell<bool>,
    waker: RefCell<Option<Waker>>,
}

/// The readers of one worker that wait for their turn.
#[derive(Debug, Default)]
pub(super) struct ReaderQueue {
    /// With the time since when each waits.
    waiting: RefCell<VecDeque<(Weak<QueuedReader>, Instant)>>,
    has_readers: ReaderWaker,
    /// How long the readers of the last turn had waited.
    pub(super) last_wait: Cell<Duration>,
}

/// Wakes a reader through the queue.
#[derive(Debug)]
pub(super) struct QueuedReader {
    this: Weak<Self>,
    queue: Rc<ReaderQueue>,
    pub(super) waker: Rc<ReaderWaker>,
    is_waiting: Cell<bool>,
}

impl ReaderWaker {
    /// A waker that has not been woken.
    pub fn new() -> Rc<Self> {
        Rc::default()
    }

    /// Wakes the session that waits.
    pub fn wake(&self) {
        self.woken.set(true);
        if let Some(waker) = &*self.waker.borrow() {
            waker.wake_by_ref();
        }
    }

    /// Consumes a pending wake-up. If there is none, registers `cx` for the next.
    pub fn poll(&self, cx: &Context<'_>) -> bool {
        if self.woken.take() {
            return true;
        }
        let mut waker = self.waker.borrow_mut();
        match &mut *waker {
            Some(waker) => waker.clone_from(cx.waker()),
            None => *waker = Some(cx.waker().clone()),
        }
        false
    }

    async fn woken(&self) {
        poll_fn(|cx| if self.poll(cx) { Poll::Ready(()) } else { Poll::Pending }).await;
    }
}

impl ReaderQueue {
    /// Makes a reader wait in this queue whenever its stream has data.
    pub(super) fn reader(self: &Rc<Self>, waker: Rc<ReaderWaker>) -> Rc<QueuedReader> {
        Rc::new_cyclic(|this| QueuedReader {
            this: this.clone(),
            queue: self.clone(),
            waker,
            is_waiting: Cell::new(false),
        })
    }

    /// Waits like a reader whose stream has data now.
    pub(super) async fn take_turn(self: &Rc<Self>) {
        let reader = self.reader(ReaderWaker::new());
        WakeReader::wake(&*reader);
        reader.waker.woken().await;
    }

    /// Since when the next reader waits.
    pub(super) fn waiting_since(&self) -> Option<Instant> {
        self.waiting.borrow().front().map(|(_, since)| *since)
    }

    /// Wakes the waiting readers in order. With a `pace`, it rests between their turns. Never returns.
    pub(super) async fn run(self: Rc<Self>, mut pace: Option<MergePace>) {
        loop {
            self.has_readers.woken().await;
            while self.wake_some() {
                let start = Instant::now();
                tokio::task::yield_now().await;
                let Some((pace, since)) = pace.as_mut().zip(self.waiting_since()) else { continue };
                let end = Instant::now();
                let next_turn = pace.after_turn(start..end, end - since);
                if next_turn > end {
                    sleep_until(next_turn).await;
                }
            }
        }
    }

    /// Returns whether more readers wait.
    fn wake_some(&self) -> bool {
        let mut waiting = self.waiting.borrow_mut();
        self.last_wait.set(waiting.front().map_or_default(|(_, since)| since.elapsed()));
        let count = waiting.len().min(READERS_PER_TURN);
        for reader in waiting.drain(..count).filter_map(|(reader, _)| reader.upgrade()) {
            reader.is_waiting.set(false);
            reader.waker.wake();
        }
        !waiting.is_empty()
    }
}

impl QueuedReader {
    pub(super) fn waits_in(&self, queue: &Rc<ReaderQueue>) -> bool {
        Rc::ptr_eq(&self.queue, queue)
    }
}

impl WakeReader for QueuedReader {
    fn wake(&self) {
        if self.is_waiting.replace(true) {
            return;
        }
        let mut waiting = self.queue.waiting.borrow_mut();
        waiting.push_back((self.this.clone(), Instant::now()));
        if waiting.len() == 1 {
            self.queue.has_readers.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use weft_cluster::task::spawn_local;

    use super::*;

    #[actix::test]
    async fn other_tasks_do_not_wait_for_all_readers() {
        let queue = Rc::<ReaderQueue>::default();
        spawn_local(queue.clone().run(None));
        let readers: Vec<_> = (0..1000).map(|_| queue.reader(ReaderWaker::new())).collect();
        let woken = || readers.iter().filter(|reader| reader.waker.woken.get()).count();
        // A reader that waits already keeps its place.
        readers.iter().chain(&readers).for_each(|reader| reader.wake());
        assert_eq!(queue.waiting.borrow().len(), 1000);
        while woken() == 0 {
            tokio::task::yield_now().await;
        }
        assert!(woken() <= 2 * READERS_PER_TURN);
        queue.take_turn().await;
        assert_eq!(woken(), 1000);
    }
}
