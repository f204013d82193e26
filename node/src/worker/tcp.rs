//! A TCP or TLS connection as a session uses it: one task polls reading and batched writing together.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;

use crate::sys;

/// Slices handed to one `writev`. A batch is rarely longer: a 4K keyframe is one slice.
const SLICES_MAX: usize = 64;

/// Unsent bytes that the kernel holds for a connection. More would be a delay that no skip rule can undo: 256 KB are 1 s
/// of 2 Mbit/s, and enough for 1 Gbit/s at a round trip of 2 ms.
const UNSENT_BYTES_MAX: u32 = 256 << 10;

/// Room for one packet of Ethernet's size.
const ROOM_BYTES: usize = 2048;

/// Answers that may wait for a peer that takes none, before it is listened to no more. A player asks for some hundred bytes at a
/// time, and the largest answer is a description of some kilobytes.
const ANSWER_BYTES_MAX: usize = 8 << 10;

/// A connection, plain or encrypted.
#[derive(Debug)]
pub enum MaybeTlsStream {
    /// Plain TCP.
    Plain(TcpStream),
    /// TLS over TCP.
    Tls(Box<TlsStream<TcpStream>>),
}

impl MaybeTlsStream {
    /// Sets what every media connection wants: no Nagle, little unsent data in the kernel.
    pub fn tune(stream: &TcpStream) -> io::Result<()> {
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

    /// Its addresses: this end's, the other one's.
    pub fn addresses(&self) -> io::Result<(SocketAddr, SocketAddr)> {
        let stream = match self {
            Self::Plain(stream) => stream,
            Self::Tls(stream) => stream.get_ref().0,
        };
        Ok((stream.local_addr()?, stream.peer_addr()?))
    }

    /// What an [`WriteQueue`] is drained into.
    pub fn writer(&mut self) -> &mut (dyn AsyncWrite + Unpin) {
        match self {
            Self::Plain(stream) => stream,
            Self::Tls(stream) => stream,
        }
    }
}

/// Reads what is there into `buffer`; 0 is the end. When less than a packet's room is left, `chunk` more bytes are
/// allocated: packets lie one behind the other in their chunk and share it.
pub fn poll_read_chunk(
    reader: &mut (impl AsyncRead + Unpin),
    cx: &mut Context<'_>,
    buffer: &mut BytesMut,
    chunk: usize,
) -> Poll<io::Result<usize>> {
    if buffer.capacity() - buffer.len() < chunk.min(ROOM_BYTES) {
        buffer.reserve(chunk);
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

/// What waits to be written. Media waits in the stream's log, so this holds one batch at most.
#[derive(Debug, Default)]
pub struct WriteQueue {
    queue: VecDeque<Bytes>,
    written: u64,
    flushing: bool,
    /// Bytes of answers since nothing waited last.
    answers: usize,
}

impl WriteQueue {
    /// Adds bytes at the end.
    pub fn push(&mut self, bytes: Bytes) {
        if !bytes.is_empty() {
            self.queue.push_back(bytes);
        }
    }

    /// Adds what the peer has asked for.
    pub fn answer(&mut self, bytes: Bytes) {
        self.answers += bytes.len();
        self.push(bytes);
    }

    /// Whether the peer has asked for so much without taking it that nothing more of it is to be read: whoever only asks would
    /// fill the memory otherwise.
    pub const fn is_owed(&self) -> bool {
        self.answers >= ANSWER_BYTES_MAX
    }

    /// Whether all is written.
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty() && !self.flushing
    }

    /// Bytes written since the beginning.
    pub const fn written(&self) -> u64 {
        self.written
    }

    /// Writes as much as the connection takes; ready when nothing is left.
    pub fn poll_drain(
        &mut self,
        writer: &mut (impl AsyncWrite + Unpin + ?Sized),
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        while !self.queue.is_empty() {
            let empty = IoSlice::new(&[]);
            let mut slices = [empty; SLICES_MAX];
            let mut count = 0;
            for (slice, bytes) in slices.iter_mut().zip(&self.queue) {
                *slice = IoSlice::new(bytes);
                count += 1;
            }
            let written = ready!(Pin::new(&mut *writer).poll_write_vectored(cx, &slices[..count]))?;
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
        self.give_back();
        Poll::Ready(Ok(()))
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

    /// A burst leaves a large queue behind; thousands of readers must not keep theirs.
    fn give_back(&mut self) {
        if self.queue.capacity() > SLICES_MAX {
            self.queue = VecDeque::new();
        }
    }
}
