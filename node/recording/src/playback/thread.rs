//! Runs work for the ports of viewers on the playback server's thread.

use actix_rt::ArbiterHandle;
use tokio::sync::oneshot;
use weft_cluster::task::spawn_local_on;

/// Dropping the receiver cancels the work. It fails if the thread has stopped.
pub(super) fn run_on<T: Send + 'static>(
    thread: &ArbiterHandle,
    work: impl AsyncFnOnce() -> T + Send + 'static,
) -> oneshot::Receiver<T> {
    let (mut sender, outcome) = oneshot::channel();
    spawn_local_on(thread, async move || {
        let outcome = tokio::select! {
            biased;
            () = sender.closed() => return,
            outcome = work() => outcome,
        };
        let _ = sender.send(outcome);
    });
    outcome
}
