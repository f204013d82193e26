//! The event loop of a session over datagrams: the counterpart of [`super::stream_loop`].
//!
//! A protocol implements [`DatagramSession`] and keeps a [`Flow`]; [`DatagramLoop`] calls it. No callback awaits
//! anything. Slow work, such as a permit or a claim, is [deferred](Flow::defer), and the session keeps receiving and
//! sending meanwhile.
//!
//! The loop enforces these guarantees for every protocol:
//!
//! - a flood of datagrams does not starve the timer, a kick or the worker's other sessions;
//! - media is read from the log only after the socket has accepted all earlier media;
//! - a session ends if its socket stays blocked for `writeTimeout`.

mod driver;
#[cfg(test)]
mod tests;

use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};

use weft_cluster::Publication;
use weft_cluster::path::EndReason;
use weft_proto::time::Now;

pub use self::driver::DatagramLoop;
use super::deferred::Deferred;
use super::reading::Reading;
use super::registry::SessionRecord;
use super::{Services, SessionEnd};
use crate::hooks::ActiveHook;
use crate::io::worker::udp::{Datagram, UdpInbox};

/// The protocol-specific part of a session. Returning an error ends it.
pub trait DatagramSession: Sized + 'static {
    /// Identifies where a datagram came from.
    type Tag;

    /// The state shared with the loop.
    fn flow(&mut self) -> &mut Flow<Self>;

    /// Handles one datagram.
    fn on_datagram(&mut self, datagram: Datagram<Self::Tag>, now: Now) -> Result<(), SessionEnd>;

    /// Publishes the media of a burst of datagrams.
    fn flush(&mut self, now: Now) -> Result<(), SessionEnd>;

    /// Sends what the callbacks have queued. Ready when the socket has taken it all.
    fn poll_transmit(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;

    /// The publication, while the client publishes.
    fn publication(&mut self) -> Option<&mut Publication>;

    /// The cursor, while the client reads.
    fn reading(&mut self) -> Option<&mut Reading>;

    /// Queues the next batch of [`Self::reading`]. Ready if there was one.
    fn poll_media(&mut self, cx: &Context<'_>) -> Poll<Result<(), SessionEnd>>;

    /// Handles one request that came by another route, such as HTTP. Ready if there was one.
    fn poll_signaling(&mut self, _cx: &mut Context<'_>) -> Poll<()> {
        Poll::Pending
    }

    /// The node is being drained. A protocol that cannot redirect ends the session, so that the client reconnects
    /// elsewhere.
    fn on_drain(&mut self) -> Result<(), SessionEnd> {
        Err(SessionEnd::Fabric(EndReason::Drained))
    }

    /// When [`Self::on_timeout`] is due.
    fn next_timeout(&self) -> Option<Now>;

    /// Called at [`Self::next_timeout`], and possibly before.
    fn on_timeout(&mut self, now: Now) -> Result<(), SessionEnd>;

    /// Ends a session whose handshake has stalled or whose client is silent. Called once a second.
    fn check_idle(&mut self, now: Now) -> Result<(), SessionEnd>;

    /// Sends the protocol's closing messages, without waiting for the socket.
    fn on_close(&mut self);
}

/// The state that a session `S` shares with its loop.
pub struct Flow<S: DatagramSession> {
    /// The node's services.
    pub services: Arc<Services>,
    record: Arc<SessionRecord>,
    inbox: Arc<UdpInbox<S::Tag>>,
    deferred: Deferred<S>,
    /// When the socket became blocked.
    blocked_since: Option<Now>,
    connect_hook: Option<Box<ActiveHook>>,
}

impl<S: DatagramSession> Flow<S> {
    /// The caller routes the client's datagrams to `inbox`.
    pub fn new(services: Arc<Services>, record: Arc<SessionRecord>, inbox: Arc<UdpInbox<S::Tag>>) -> Self {
        record.attach_hooks(&services);
        Self { services, record, inbox, deferred: Deferred::idle(), blocked_since: None, connect_hook: None }
    }

    /// Runs `runOnConnect` now and `runOnDisconnect` at the end, for a protocol whose sessions are connections.
    #[must_use]
    pub fn with_connect_hook(mut self) -> Self {
        self.connect_hook = self.record.connect_hook(&self.services.hooks);
        self
    }

    /// Runs `work` concurrently with the session, then passes its result to `finish`. `work` must have its own
    /// deadline; it is dropped if the session ends first.
    pub fn defer<T: 'static>(
        &mut self,
        work: impl Future<Output = T> + 'static,
        finish: impl FnOnce(&mut S, T) -> Result<(), SessionEnd> + 'static,
    ) {
        self.deferred.start(work, finish);
    }

    /// Whether datagrams are waiting for space in the socket.
    pub const fn is_blocked(&self) -> bool {
        self.blocked_since.is_some()
    }

    /// The current time.
    pub fn now(&self) -> Now {
        self.services.fabric.clock().now()
    }
}

/// Runs after a panic too, so that transports notice that the session is gone.
impl<S: DatagramSession> Drop for Flow<S> {
    fn drop(&mut self) {
        self.inbox.close();
    }
}
