//! Tells a slow transfer from one that has stalled.
//!
//! Progress is counted for each node, because its responses share one link and may wait for each other.

use std::collections::HashMap;
use std::pin::pin;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};
use weft_proto::wire::entry::NodeId;

/// Keeps a peer from holding a request for ever. A block of a recording takes this long at 7 kbit/s.
pub(super) const TRANSFER_TIME_MAX: Duration = Duration::from_secs(300);

/// When each node last sent a part of a response.
#[derive(Default)]
pub(super) struct ResponseProgress(Mutex<HashMap<NodeId, Instant>>);

impl ResponseProgress {
    pub(super) fn note(&self, node: NodeId) {
        self.0.lock().insert(node, Instant::now());
    }

    /// Waits for a response until the node has sent nothing for `stall`.
    pub(super) async fn unless_stalled<T>(
        &self,
        node: NodeId,
        stall: Duration,
        response: impl Future<Output = T>,
    ) -> Option<T> {
        let mut response = pin!(response);
        let begun = Instant::now();
        let mut last = begun;
        loop {
            if let Ok(response) = timeout_at(last + stall, &mut response).await {
                return Some(response);
            }
            last = self.0.lock().get(&node).copied().filter(|at| *at > last && *at < begun + TRANSFER_TIME_MAX)?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_stalled_transfer_fails() {
        for (pauses, ends_at, is_complete) in [(&[4; 20][..], 80, true), (&[4, 6], 9, false), (&[4; 200], 301, false)] {
            let progress = ResponseProgress::default();
            let begun = Instant::now();
            let response = async {
                for seconds in pauses {
                    tokio::time::sleep(Duration::from_secs(*seconds)).await;
                    progress.note(NodeId(1));
                }
            };
            assert_eq!(
                progress.unless_stalled(NodeId(1), Duration::from_secs(5), response).await.is_some(),
                is_complete
            );
            assert_eq!(begun.elapsed().as_secs(), ends_at);
        }
    }
}
