//! Extends the deadline of a query while its response arrives, because a list or a snapshot can be large.

use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::time::{Instant, timeout_at};
use weft_proto::wire::{WireFrame, WireFrameHead};

use crate::limits::LINK_BYTES_MIN;

/// After the deadline, a response fails when nothing has arrived for this long.
const STALL: Duration = Duration::from_secs(2);

/// One slow node delays the result of all, so the extension is limited: to this multiple of the timeout, within these bounds.
const TIMEOUT_FACTOR: u32 = 4;
const LIMIT_MIN: Duration = Duration::from_secs(10);
const LIMIT_MAX: Duration = Duration::from_secs(45);

/// The longest extension for a query with this timeout.
pub(super) fn limit(within: Duration) -> Duration {
    within.saturating_mul(TIMEOUT_FACTOR).clamp(LIMIT_MIN, LIMIT_MAX)
}

/// Reads the body that follows a header. Each byte extends `within` by its time on the slowest link, up to `limit`.
pub(super) async fn read_body(
    from: &mut (impl AsyncRead + Unpin),
    head: WireFrameHead,
    within: Duration,
    limit: Duration,
) -> Option<WireFrame> {
    let deadline = Instant::now().checked_add(within)?;
    let mut from = from.take(head.length as u64);
    let mut body = Vec::new();
    while body.len() < head.length {
        let earned = Duration::from_millis(body.len() as u64 * 1000 / LINK_BYTES_MIN).min(limit);
        let extended = (Instant::now() + STALL).clamp(deadline, deadline + earned);
        timeout_at(extended, from.read_buf(&mut body)).await.ok()?.ok().filter(|count| *count > 0)?;
    }
    crate::message_log::received(&body);
    Some(WireFrame { kind: head.kind, body: body.into() })
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    async fn arrives(pieces: usize, piece_bytes: usize, pause_secs: u64) -> bool {
        let (mut to, mut from) = tokio::io::duplex(1 << 20);
        tokio::spawn(async move {
            while to.write_all(&vec![0; piece_bytes]).await.is_ok() {
                tokio::time::sleep(Duration::from_secs(pause_secs)).await;
            }
        });
        let within = Duration::from_millis(200);
        let head = WireFrameHead { kind: 25, length: pieces * piece_bytes };
        read_body(&mut from, head, within, limit(within)).await.is_some()
    }

    #[tokio::test(start_paused = true)]
    async fn only_progress_extends_the_deadline() {
        assert!(arrives(9, 60_000, 1).await);
        assert!(!arrives(2, 60_000, 3).await, "a stall");
        assert!(!arrives(3, 10, 1).await, "a trickle");
        assert!(!arrives(13, 60_000, 1).await, "beyond the limit");
    }
}
