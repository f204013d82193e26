//! The event loop of a connection over TCP or TLS.
//!
//! A protocol implements [`StreamSession`] and keeps a [`Connection`]; [`StreamLoop`] calls it. No callback awaits
//! anything. Slow work, such as a permit or a claim, is [deferred](Connection::defer) and polled alongside I/O, media,
//! the timer and the stop signal.
//!
//! The loop enforces these guarantees for every protocol:
//!
//! - reading pauses while a client leaves its replies unread, or there is no budget for its incomplete frames;
//! - media is read from the log only after all earlier media is written;
//! - a client is dropped if it is never authorized, stops reading, or never completes a frame.

#[cfg(any(test, feature = "testing"))]
pub mod cases;
mod connection;
mod driver;

use std::io;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::BytesMut;
use weft_cluster::Publication;
use weft_proto::time::Now;

pub use self::connection::{Accepted, Connection};
pub use self::driver::StreamLoop;
use super::SessionEnd;
use super::permit::Role;
use super::reading::Reading;

/// The protocol-specific part of a connection. Returning an error ends it.
pub trait StreamSession: Sized + 'static {
    /// The state shared with the loop.
    fn connection(&mut self) -> &mut Connection<Self>;

    /// Bytes from the client that are not parsed yet. The loop appends to it.
    fn input(&mut self) -> &mut BytesMut;

    /// Handles one message of the input; false if there is no complete one.
    fn on_message(&mut self) -> Result<bool, SessionEnd>;

    /// Publishes the media from a batch of messages.
    fn flush(&mut self) -> Result<(), SessionEnd> {
        Ok(())
    }

    /// Bytes buffered for incomplete frames.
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

    /// Sends the next media that does not come from a log, such as a replay. Ready if there was progress.
    fn poll_send_own_media(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), SessionEnd>> {
        Poll::Pending
    }

    /// How long the client may stop reading, if that is not `writeTimeout`.
    fn write_timeout(&self) -> Option<Duration> {
        None
    }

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

    /// Drops a client that has been idle for too long. Called once a second, except while deferred work is running.
    fn check_idle(&mut self, now: Now) -> Result<(), SessionEnd>;

    /// Sends the session's datagrams, if it also uses UDP. Ready when none are pending.
    fn poll_send_datagrams(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// Handles the session's incoming datagrams, if it also uses UDP. Ready if there were any.
    fn poll_receive_datagrams(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), SessionEnd>> {
        Poll::Pending
    }

    /// Queues the protocol's closing messages.
    fn on_close(&mut self) {}
}
