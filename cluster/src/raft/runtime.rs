//! The runtime for Raft: single-threaded tokio with seedable randomness.
//!
//! A real node uses the cluster thread's `LocalSet`. In the simulation each node has its own `LocalSet`, so a crash
//! ends all its tasks at once, and time is tokio's paused clock. Timeouts are Raft's only source of randomness, so
//! seeding them makes runs reproducible.

use std::cell::RefCell;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use openraft::OptionalSend;
use openraft::rt::AsyncRuntime;
use openraft_rt_tokio::{TokioMpsc, TokioMutex, TokioOneshot};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use tokio::task::{JoinError, JoinHandle, LocalSet};

use super::clock::{RaftInstant, RaftSleep};
use super::watch::OrderedWatch;
use crate::task::spawn_local;

/// Seeds the random timeouts of all Raft instances on this thread.
pub fn seed(seed: u64) {
    RNG.set(SmallRng::seed_from_u64(seed));
}

thread_local! {
    static RNG: RefCell<SmallRng> = RefCell::new(SmallRng::from_rng(&mut rand::rng()));
}

/// The `AsyncRuntime` implementation for openraft.
#[derive(Debug)]
pub(crate) struct ControlRuntime {
    runtime: tokio::runtime::Runtime,
    local: LocalSet,
}

impl AsyncRuntime for ControlRuntime {
    type JoinError = JoinError;
    type JoinHandle<T: OptionalSend + 'static> = JoinHandle<T>;
    type Sleep = RaftSleep;
    type Instant = RaftInstant;
    type TimeoutError = Elapsed;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = RaftTimeout<T>;
    type ThreadLocalRng = SmallRng;
    type Mpsc = TokioMpsc;
    type Watch = OrderedWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        spawn_local(future)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        RaftSleep::until(RaftInstant::at_present() + duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        RaftSleep::until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Self::Timeout<R, F> {
        Self::timeout_at(RaftInstant::at_present() + duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: Self::Instant, future: F) -> Self::Timeout<R, F> {
        RaftTimeout { future: Box::pin(future), timer: RaftSleep::until(deadline) }
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        error.is_panic()
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        RNG.with_borrow_mut(SmallRng::from_rng)
    }

    /// Only used by openraft's storage test suite.
    fn new(_: usize) -> Self {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        Self { runtime: runtime.expect("a runtime for a test"), local: LocalSet::new() }
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.local.block_on(&self.runtime, future)
    }
}

/// A future with a deadline on Raft's clock.
pub(crate) struct RaftTimeout<F> {
    future: Pin<Box<F>>,
    timer: RaftSleep,
}

/// The error of a [`RaftTimeout`].
#[derive(Debug, thiserror::Error)]
#[error("the deadline has passed")]
pub(crate) struct Elapsed;

impl<F: Future> Future for RaftTimeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        if let Poll::Ready(output) = self.future.as_mut().poll(context) {
            return Poll::Ready(Ok(output));
        }
        Pin::new(&mut self.timer).poll(context).map(|()| Err(Elapsed))
    }
}
