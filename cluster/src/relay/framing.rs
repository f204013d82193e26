//! Frames on a subscription's stream.

use std::time::Duration;

use quinn::{RecvStream, SendStream};
use tokio::time::timeout;
use weft_proto::wire::WireFrame;

use crate::limits::RELAY_MESSAGE_BYTES_MAX;
use crate::mesh::{read_body, read_head};

/// The stream has ended, or its content is not a valid frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct NoFrame;

/// Reads the next frame. Once its header has arrived, the body must follow before the timeout `within` expires.
pub(super) async fn read(recv: &mut RecvStream, within: Duration) -> Result<WireFrame, NoFrame> {
    let head = read_head(recv, |_| RELAY_MESSAGE_BYTES_MAX).await.ok_or(NoFrame)?;
    timeout(within, read_body(recv, head)).await.ok().flatten().ok_or(NoFrame)
}

/// Writes a frame.
pub(super) async fn write(send: &mut SendStream, frame: Vec<u8>) -> Result<(), NoFrame> {
    send.write_chunk(frame.into()).await.map_err(|_| NoFrame)
}
