//! The event loop of a connection over TCP or TLS.
//!
//! A protocol implements [`StreamSession`] and keeps a [`Connection`]; [`StreamLoop`] calls it. No callback awaits anything. What takes
//! time, such as a permit or a claim, is [deferred](Connection::defer) and polled beside reading, writing, media, the timer and the
//! stop signal.
//!
//! The guards live here, so that no protocol can lack one:
//!
//! - a client is read no further than it takes its answers, or than there is room for its incomplete frames;
//! - media leaves the log only when all before it is written;
//! - a client that is granted nothing, takes nothing, or never completes a frame is dropped.

mod connection;
mod driver;
#[cfg(test)]
pub(crate) mod tests;

use std::io;
use std::task::{Context, Poll};

use bytes::BytesMut;
use weft_cluster::Publication;
use weft_proto::time::Now;

pub use self::connection::{Accepted, Connection};
pub use self::driver::StreamLoop;
use super::SessionEnd;
use super::permit::Role;
use super::reading::Reading;

/// What is special about a protocol's connection. Returning an error ends it.
pub trait StreamSession: Sized + 'static {
    /// The part that all protocols have.
    fn connection(&mut self) -> &mut Connection<Self>;

    /// Bytes from the client that are not parsed yet. The loop appends to it.
    fn input(&mut self) -> &mut BytesMut;

    /// Handles one message of the input; false if there is no complete one.
    fn on_message(&mut self) -> Result<bool, SessionEnd>;

    /// Publishes what a run of messages has brought.
    fn flush(&mut self) -> Result<(), SessionEnd> {
        Ok(())
    }

    /// Bytes held of frames that are not complete.
    fn incomplete_bytes(&self) -> usize {
        0
    }

    /// The publication, while the client publishes.
    fn publication(&mut self) -> Option<&mut Publication> {
        None
    }

    /// The cursor, while the client reads.
    fn reading(&mut self) -> Option<&mut Reading> {
        None
    }

    /// Sends the next batch of [`Self::reading`].
    fn send_media(&mut self) {}

    /// The node is being drained: asks the client to go elsewhere, if the protocol can.
    fn on_drain(&mut self, _role: Role) {}

    /// When [`Self::on_timeout`] is due.
    fn next_timeout(&self) -> Option<Now> {
        None
    }

    /// Called at [`Self::next_timeout`], and possibly before.
    fn on_timeout(&mut self, _now: Now) -> Result<(), SessionEnd> {
        Ok(())
    }

    /// Drops a client that is silent for too long. Called once a second, unless it is the client that waits for the server.
    fn check_idle(&mut self, now: Now) -> Result<(), SessionEnd>;

    /// Sends datagrams that go beside the connection. Ready when none wait.
    fn poll_send_datagrams(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// Handles datagrams that come beside the connection. Ready when there were some.
    fn poll_receive_datagrams(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), SessionEnd>> {
        Poll::Pending
    }

    /// Queues the protocol's words for "the server ends this session".
    fn say_goodbye(&mut self) {}
}
