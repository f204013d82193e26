//! Spawns tasks without compiling tokio's task harness for each of them.
//!
//! tokio's own functions generate kilobytes of code for each type of future or closure. These erase
//! the type first, which costs one allocation.

use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::FutureExt as _;
use tokio::runtime::Handle;
use tokio::task::{JoinError, JoinHandle};

type AnyOutput = Box<dyn Any + Send>;

/// Like [`tokio::task::spawn_local`].
pub fn spawn_local<T: 'static>(future: impl Future<Output = T> + 'static) -> JoinHandle<T> {
    tokio::task::spawn_local(future.boxed_local())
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
    use super::*;

    #[tokio::test]
    async fn blocking_work_returns_its_result_or_panic() {
        assert_eq!(spawn_blocking(|| vec![7]).await.unwrap(), [7]);
        assert!(spawn_blocking::<u8>(|| panic!("expected")).await.unwrap_err().is_panic());
    }
}
