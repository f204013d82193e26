//! Lets a worker's pump wake a session when its stream has data. Both run on one thread, so no atomics are needed.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::task::{Context, Waker};

use weft_cluster::stream::WakeReader;

/// Woken by the pump, polled by one session.
#[derive(Debug, Default)]
pub struct ReaderWaker {
    woken: Cell<bool>,
    waker: RefCell<Option<Waker>>,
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
}

impl WakeReader for ReaderWaker {
    fn wake(&self) {
        Self::wake(self);
    }
}
