//! Spawns tasks without compiling tokio's task harness for each of them.
//!
//! tokio's own functions generate kilobytes of code for each type of future or closure. These erase
//! the type first, which costs one allocation.

use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use actix::ArbiterHandle;
use futures_util::FutureExt as _;
use tokio::runtime::Handle;
use tokio::task::{JoinError, JoinHandle};

type AnyOutput = Box<dyn Any + Send>;

/// Like [`tokio::task::spawn_local`].
pub fn spawn_local<T: 'static>(future: impl Future<Output = T> + 'static) -> JoinHandle<T> {
    tokio::task::spawn_local(future.boxed_local())
}

/// Starts `work` as a local task of another thread. Returns false if that thread has stopped.
pub fn spawn_local_on(thread: &ArbiterHandle, work: impl AsyncFnOnce() + Send + 'static) -> bool {
    // An arbiter waits for each `spawn_fn` before it takes the next, so a busy one would start only one task for each
    // pass over all of its other tasks.
    thread.spawn(async move { drop(spawn_local(async move { work().await })) })
}

/// Like [`tokio::spawn`].
pub fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    spawn_on(&Handle::current(), future)
}

/// Like [`Handle::spawn`].
pub(crate) fn spawn_on<T: Send + 'static>(
    runtime: &Handle,
    future: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    runtime.spawn(future.boxed())
}

/// Like [`tokio::task::spawn_blocking`].
pub fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> BlockingTask<T> {
    let work: Box<dyn FnOnce() -> AnyOutput + Send> = Box::new(|| Box::new(work()));
    BlockingTask(tokio::task::spawn_blocking(work), PhantomData)
}

/// Resolves to the result of [`spawn_blocking`]. The work continues if this is dropped.
#[derive(Debug)]
pub struct BlockingTask<T>(JoinHandle<AnyOutput>, PhantomData<fn() -> T>);

impl<T> BlockingTask<T> {
    /// Whether the work has returned or panicked.
    pub fn is_finished(&self) -> bool {
        self.0.is_finished()
    }
}

impl<T: 'static> Future for BlockingTask<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.0.poll_unpin(cx).map_ok(|output| *output.downcast().expect("the work returns a `T`"))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[tokio::test]
    async fn blocking_work_returns_its_result_or_panic() {
        assert_eq!(spawn_blocking(|| vec![7]).await.unwrap(), [7]);
        assert!(spawn_blocking::<u8>(|| panic!("expected")).await.unwrap_err().is_panic());
    }

    #[test]
    fn busy_thread_starts_many_tasks_in_one_pass() {
        const TASKS: usize = 50;
        let (system, started) = (actix::System::new(), Arc::new(AtomicUsize::new(0)));
        for started in std::iter::repeat_n(started.clone(), TASKS) {
            spawn_local_on(&actix::Arbiter::current(), async move || _ = started.fetch_add(1, Ordering::Relaxed));
        }
        // This task is always ready, and so runs once in each pass.
        let mut passes = 0;
        let busy = std::future::poll_fn(move |cx| {
            passes += 1;
            cx.waker().wake_by_ref();
            if started.load(Ordering::Relaxed) == TASKS { Poll::Ready(passes) } else { Poll::Pending }
        });
        let passes = system.block_on(async { spawn_local(busy).await.unwrap() });
        assert!(passes < 10, "{passes} passes");
    }
}
