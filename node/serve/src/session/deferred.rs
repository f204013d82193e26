//! Slow work, such as a permit or a claim, that a session loop polls alongside its I/O.

use std::task::{Context, Poll, ready};

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;

use super::SessionEnd;

/// Applies the result of the work to the session `S`.
type Continuation<S> = Box<dyn FnOnce(&mut S) -> Result<(), SessionEnd>>;

/// At most one piece of work.
pub(super) struct Deferred<S>(Option<LocalBoxFuture<'static, Continuation<S>>>);

impl<S: 'static> Deferred<S> {
    pub(super) const fn idle() -> Self {
        Self(None)
    }

    pub(super) fn start<T: 'static>(
        &mut self,
        work: impl Future<Output = T> + 'static,
        finish: impl FnOnce(&mut S, T) -> Result<(), SessionEnd> + 'static,
    ) {
        debug_assert!(!self.is_running(), "a session defers one piece of work at a time");
        let bind = |result| Box::new(|session: &mut S| finish(session, result)) as Continuation<S>;
        self.0 = Some(work.map(bind).boxed_local());
    }

    pub(super) const fn is_running(&self) -> bool {
        self.0.is_some()
    }

    /// Pending while there is no work.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Continuation<S>> {
        let Some(work) = &mut self.0 else { return Poll::Pending };
        let finish = ready!(work.as_mut().poll(cx));
        self.0 = None;
        Poll::Ready(finish)
    }
}
