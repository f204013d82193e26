//! Reads frames from streams, including the initial hello.

use tokio::io::{AsyncRead, AsyncReadExt as _};
use weft_proto::limits::HELLO_BYTES_MAX;
use weft_proto::wire::hello::{Hello, HelloMessage};
use weft_proto::wire::{FRAME_HEAD_BYTES, WireFrame, WireFrameHead};

use super::refusal::ConnectionRefusal;

/// Reads a frame header. Returns `None` if it is missing or invalid, or if the frame is too long for its kind.
pub(crate) async fn read_head(
    from: &mut (impl AsyncRead + Unpin),
    longest: impl Fn(u16) -> usize,
) -> Option<WireFrameHead> {
    let mut head = [0; FRAME_HEAD_BYTES];
    from.read_exact(&mut head).await.ok()?;
    let head = WireFrameHead::read(head, usize::MAX).ok()?;
    (head.length <= longest(head.kind)).then_some(head)
}

/// Reads the body that follows a header.
pub(crate) async fn read_body(from: &mut (impl AsyncRead + Unpin), head: WireFrameHead) -> Option<WireFrame> {
    // Grow the buffer as data arrives, so that a bogus length cannot force a large allocation.
    let mut body = Vec::with_capacity(head.length.min(INITIAL_CAPACITY));
    let length = u64::try_from(head.length).ok()?;
    from.take(length).read_to_end(&mut body).await.ok()?;
    crate::message_log::received(&body);
    (body.len() == head.length).then(|| WireFrame { kind: head.kind, body: body.into() })
}

/// Reads the peer's hello.
pub(super) async fn read_hello(from: &mut (impl AsyncRead + Unpin)) -> Result<Hello, ConnectionRefusal> {
    let head = read_head(from, |_| HELLO_BYTES_MAX).await.ok_or(ConnectionRefusal::BadHello)?;
    let frame = read_body(from, head).await.ok_or(ConnectionRefusal::BadHello)?;
    match HelloMessage::decode(&frame) {
        Ok(Some(HelloMessage::Hello(hello))) => Ok(hello),
        Ok(None) | Err(_) => Err(ConnectionRefusal::BadHello),
    }
}

const INITIAL_CAPACITY: usize = 16 << 10;
