//! A TCP or TLS connection as a session uses it: one task polls reading and batched writing together.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;
use weft_base::sys;

/// Slices handed to one `writev`. A batch is rarely longer: a 4K keyframe is one slice.
const SLICES_MAX: usize = 64;

/// Limit on a connection's unsent bytes in the kernel. More would add delay that skipping cannot undo: 256 KB is 1 s at
/// 2 Mbit/s, and enough for 1 Gbit/s at a round trip of 2 ms.
const UNSENT_BYTES_MAX: u32 = 256 << 10;

/// Space for one Ethernet-sized packet.
const SPARE_BYTES_MIN: usize = 2048;

/// Bytes of unread replies at which we stop reading from a peer. A typical reply is a few hundred bytes, and the
/// largest is an SDP of a few kilobytes.
const ANSWER_BYTES_MAX: usize = 8 << 10;

/// Shared bytes up to this length are copied into a batch. A slice of its own costs as much as copying that.
const COPIED_SLICE_BYTES_MAX: usize = 4 << 10;

/// The most that is copied into a batch. A reader that has stalled keeps it.
const COPIED_BYTES_MAX: usize = 64 << 10;

/// A connection, plain or encrypted.
#[derive(Debug)]
pub enum MaybeTlsStream {
    /// Plain TCP.
    Plain(TcpStream),
    /// TLS over TCP.
    Tls(Box<TlsStream<TcpStream>>),
}

impl MaybeTlsStream {
    /// Sets the socket options for media: no Nagle, keep-alive, and little unsent data in the kernel.
    pub(crate) fn tune(stream: &TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        socket2::SockRef::from(stream).set_keepalive(true)?;
        sys::socket::limit_unsent(stream, UNSENT_BYTES_MAX)
    }

    /// Reads as [`poll_read_chunk`] does.
    pub fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut BytesMut, chunk: usize) -> Poll<io::Result<usize>> {
        match self {
            Self::Plain(stream) => poll_read_chunk(stream, cx, buffer, chunk),
            Self::Tls(stream) => poll_read_chunk(stream, cx, buffer, chunk),
        }
    }

    /// The local and the remote address.
    pub fn addresses(&self) -> io::Result<(SocketAddr, SocketAddr)> {
        Ok((self.tcp().local_addr()?, self.tcp().peer_addr()?))
    }

    /// The underlying connection.
    pub fn tcp(&self) -> &TcpStream {
        match self {
            Self::Plain(stream) => stream,
            Self::Tls(stream) => stream.get_ref().0,
        }
    }

    /// The writer to drain a [`WriteQueue`] into.
    pub fn writer(&mut self) -> &mut (dyn AsyncWrite + Unpin) {
        match self {
            Self::Plain(stream) => stream,
            Self::Tls(stream) => stream,
        }
    }
}

/// Reads available bytes into `buffer`; 0 means EOF. Allocates another `chunk` when there is no space for a packet,
/// so consecutive packets share one allocation.
pub(crate) fn poll_read_chunk(
    reader: &mut (impl AsyncRead + Unpin),
    cx: &mut Context<'_>,
    buffer: &mut BytesMut,
    chunk: usize,
) -> Poll<io::Result<usize>> {
    if buffer.capacity() - buffer.len() < chunk.min(SPARE_BYTES_MIN) {
        // An allocator would round a chunk and the start of a packet up to its next size, which is a quarter more.
        buffer.reserve(if buffer.len() < chunk / 4 { chunk - buffer.len() } else { chunk });
    }
    let mut target = ReadBuf::uninit(buffer.spare_capacity_mut());
    let start = target.filled().as_ptr();
    ready!(Pin::new(reader).poll_read(cx, &mut target))?;
    assert_eq!(start, target.filled().as_ptr(), "the reader swapped the buffer");
    let count = target.filled().len();
    // SAFETY: `target` is still the spare capacity, and `poll_read` has initialised its first `count` bytes.
    unsafe { buffer.set_len(buffer.len() + count) };
    Poll::Ready(Ok(count))
}

/// Pending output. Media waits in the stream's log, so this holds at most one batch.
#[derive(Debug, Default)]
pub struct WriteQueue {
    queue: VecDeque<Bytes>,
    /// Copied bytes, which follow those of `queue`.
    tail: BytesMut,
    /// Bytes copied since the queue was last empty.
    copied: usize,
    written: u64,
    flushing: bool,
    /// Bytes of replies queued since the queue was last empty.
    answers: usize,
    framing: Option<Framing>,
}

/// Appends a message to a queue in the form that a tunnel needs.
pub type Framing = fn(Bytes, &mut VecDeque<Bytes>);

impl WriteQueue {
    /// Adds bytes at the end.
    pub fn push(&mut self, bytes: Bytes) {
        self.close_tail();
        self.append(bytes);
    }

    /// Copies a few bytes to the end, and returns the copy. Consecutive copies become one slice.
    #[inline]
    pub fn push_copy(&mut self, bytes: &[u8]) -> &mut [u8] {
        if self.copied == 0 {
            // The allocator hands the same block to one reader after the other, so it is in the CPU's cache.
            self.tail.reserve(COPIED_BYTES_MAX);
        }
        self.copied += bytes.len();
        let start = self.tail.len();
        self.tail.extend_from_slice(bytes);
        &mut self.tail[start..]
    }

    /// Adds a part of bytes that many connections send.
    #[inline]
    pub fn push_shared(&mut self, bytes: &Bytes, range: Range<usize>) {
        if range.len() <= COPIED_SLICE_BYTES_MAX && self.copied + range.len() <= COPIED_BYTES_MAX {
            self.push_copy(&bytes[range]);
        } else {
            self.push(bytes.slice(range));
        }
    }

    fn close_tail(&mut self) {
        if !self.tail.is_empty() {
            let copies = self.tail.split().freeze();
            self.append(copies);
        }
    }

    fn append(&mut self, bytes: Bytes) {
        match self.framing {
            _ if bytes.is_empty() => {}
            Some(framing) => framing(bytes, &mut self.queue),
            None => self.queue.push_back(bytes),
        }
    }

    /// Passes all further messages through `framing`.
    pub fn set_framing(&mut self, framing: Framing) {
        self.framing = Some(framing);
    }

    /// Appends a tunnel's own reply, which needs no framing.
    pub fn push_unframed_reply(&mut self, bytes: Bytes) {
        self.answers += bytes.len();
        self.close_tail();
        self.queue.extend(Some(bytes).filter(|bytes| !bytes.is_empty()));
    }

    /// Appends a reply to a request.
    pub fn push_reply(&mut self, bytes: Bytes) {
        self.answers += bytes.len();
        self.push(bytes);
    }

    /// Whether so many replies are unread that reading from the peer must pause. Otherwise a peer that sends requests
    /// and never reads would exhaust memory.
    pub const fn is_backlogged(&self) -> bool {
        self.answers >= ANSWER_BYTES_MAX
    }

    /// Total bytes written.
    pub const fn written(&self) -> u64 {
        self.written
    }

    /// Writes as much as the connection takes; ready when nothing is left.
    pub fn poll_drain(
        &mut self,
        writer: &mut (impl AsyncWrite + Unpin + ?Sized),
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        self.close_tail();
        while !self.queue.is_empty() {
            let written = ready!(self.poll_write(Pin::new(&mut *writer), cx))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.consume(written);
            self.flushing = true;
        }
        if self.flushing {
            ready!(Pin::new(writer).poll_flush(cx))?;
            self.flushing = false;
        }
        self.answers = 0;
        self.shrink();
        Poll::Ready(Ok(()))
    }

    fn poll_write(
        &self,
        writer: Pin<&mut (impl AsyncWrite + ?Sized)>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        if self.queue.len() == 1 {
            // Unlike `writev`, `send` bypasses the kernel's file layer.
            return writer.poll_write(cx, &self.queue[0]);
        }
        let mut slices = [IoSlice::new(&[]); SLICES_MAX];
        for (slice, bytes) in slices.iter_mut().zip(&self.queue) {
            *slice = IoSlice::new(bytes);
        }
        writer.poll_write_vectored(cx, &slices[..self.queue.len().min(SLICES_MAX)])
    }

    fn consume(&mut self, mut written: usize) {
        self.written += written as u64;
        while let Some(first) = self.queue.front_mut() {
            if written < first.len() {
                first.advance(written);
                return;
            }
            written -= first.len();
            self.queue.pop_front();
        }
    }

    /// Frees the capacity left by a burst, which would add up over thousands of readers.
    fn shrink(&mut self) {
        if std::mem::take(&mut self.copied) > 0 {
            self.tail = BytesMut::new();
        }
        if self.queue.capacity() > SLICES_MAX {
            self.queue = VecDeque::new();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_keep_their_order_and_limit() {
        let shared: Bytes = (0..=u8::MAX).cycle().take(20_000).collect();
        let mut queue = WriteQueue::default();
        let mut expected = Vec::new();
        for (number, length) in (0..=u8::MAX).zip([100, 3000, 100, 20_000].into_iter().cycle()) {
            queue.push_copy(&[0, 0])[1] = number;
            queue.push_shared(&shared, 1..length);
            expected.extend([&[0, number], &shared[1..length]].concat());
        }
        assert!((COPIED_BYTES_MAX - 3000..COPIED_BYTES_MAX + 512).contains(&queue.copied), "{}", queue.copied);
        let mut written = Vec::new();
        assert!(queue.poll_drain(&mut written, &mut Context::from_waker(std::task::Waker::noop())).is_ready());
        assert!(written == expected && queue.tail.capacity() == 0);
    }
}
