//! A simulated process: all tasks of one node, which are stopped, resumed and killed together.

use std::cell::RefCell;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use tokio::task::{JoinHandle, LocalSet, spawn_local};

use crate::raft::NodeClock;

/// A running process. Dropping it kills it.
pub(super) struct Process {
    task: JoinHandle<()>,
    pause: Rc<RefCell<PauseState>>,
}

#[derive(Default)]
struct PauseState {
    stopped: bool,
    waker: Option<Waker>,
}

struct Pausable {
    local: LocalSet,
    raft_clock: NodeClock,
    pause: Rc<RefCell<PauseState>>,
}

impl Process {
    /// Runs a future and every task it spawns as one process.
    pub(super) fn start(main: impl Future<Output = ()> + 'static) -> Self {
        let local = LocalSet::new();
        local.spawn_local(main);
        let pause = Rc::new(RefCell::new(PauseState::default()));
        let task = spawn_local(Pausable { local, raft_clock: NodeClock::default(), pause: pause.clone() });
        Self { task, pause }
    }

    /// SIGSTOP.
    pub(super) fn stop(&self) {
        self.pause.borrow_mut().stopped = true;
    }

    /// SIGCONT.
    pub(super) fn resume(&self) {
        let mut pause = self.pause.borrow_mut();
        pause.stopped = false;
        if let Some(waker) = pause.waker.take() {
            waker.wake();
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Future for Pausable {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let stopped = {
            let mut pause = self.pause.borrow_mut();
            pause.waker = Some(context.waker().clone());
            pause.stopped
        };
        let Self { local, raft_clock, .. } = &mut *self;
        if stopped { Poll::Pending } else { raft_clock.enter(|| Pin::new(local).poll(context)) }
    }
}
