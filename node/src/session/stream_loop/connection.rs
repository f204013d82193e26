//! The state that a session shares with its loop.

use std::net::SocketAddr;
use std::sync::Arc;

use weft_proto::time::Now;

use crate::hooks::ActiveHook;
use crate::session::deferred::Deferred;
use crate::session::record::SessionRecord;
use crate::session::{Services, SessionEnd};
use crate::worker::tcp::WriteQueue;

/// A connection that is past its PROXY header and TLS handshake.
#[derive(Clone, Copy, Debug)]
pub struct Accepted {
    /// The client, also where a trusted proxy connects for it.
    pub peer: SocketAddr,
    /// The port that it has connected to.
    pub local_port: u16,
    /// It came over TLS.
    pub is_encrypted: bool,
}

/// The part of a session `S` that all protocols have.
pub struct Connection<S> {
    /// The node.
    pub services: Arc<Services>,
    /// Who has connected, and how.
    pub accepted: Accepted,
    /// What waits to be written. Replies go in by [`WriteQueue::answer`], which bounds them.
    pub write_queue: WriteQueue,
    pub(in crate::session) record: Arc<SessionRecord>,
    pub(super) deferred: Deferred<S>,
    pub(super) read_bytes: u64,
    pub(super) read_at: Now,
    /// The client has taken nothing since then.
    pub(super) blocked_since: Option<Now>,
    pub(super) is_throttled: bool,
    pub(super) is_established: bool,
    _connect_hook: Option<Box<ActiveHook>>,
}

impl<S: 'static> Connection<S> {
    /// A connection from which nothing was read yet.
    pub fn new(services: Arc<Services>, record: Arc<SessionRecord>, accepted: Accepted) -> Self {
        let read_at = services.fabric.clock().now();
        let write_queue = WriteQueue::default();
        record.attach_hooks(&services.hooks);
        Self {
            _connect_hook: record.connect_hook(&services.hooks),
            services,
            accepted,
            write_queue,
            record,
            deferred: Deferred::idle(),
            read_bytes: 0,
            read_at,
            blocked_since: None,
            is_throttled: false,
            is_established: false,
        }
    }

    /// Runs `work` beside the connection, then hands its result to `finish`. No further message is handled meanwhile, so replies keep
    /// the order of their requests. `work` must have a deadline of its own; it is dropped if the session ends first.
    pub fn defer<T: 'static>(
        &mut self,
        work: impl Future<Output = T> + 'static,
        finish: impl FnOnce(&mut S, T) -> Result<(), SessionEnd> + 'static,
    ) {
        self.deferred.start(work, finish);
    }

    /// Whether deferred work is under way.
    pub const fn is_waiting(&self) -> bool {
        self.deferred.is_running()
    }

    /// The client was granted something: it no longer counts as half open.
    pub const fn establish(&mut self) {
        self.is_established = true;
    }

    /// The present.
    pub fn now(&self) -> Now {
        self.services.fabric.clock().now()
    }

    /// Bytes read since the beginning.
    pub const fn read_bytes(&self) -> u64 {
        self.read_bytes
    }

    /// When bytes were read last, or the client last waited for the server.
    pub const fn read_at(&self) -> Now {
        self.read_at
    }

    /// Whether the client does not take what is written.
    pub const fn is_blocked(&self) -> bool {
        self.blocked_since.is_some()
    }

    /// Whether the client is not read because incomplete frames fill the node's room for them.
    pub const fn is_throttled(&self) -> bool {
        self.is_throttled
    }

    /// Ends a publisher that has sent nothing since `heard_at` for longer than `readTimeout`.
    pub fn check_publisher(&self, heard_at: Now, now: Now) -> Result<(), SessionEnd> {
        if !self.is_throttled && now.since(heard_at) > self.services.config.load().read_timeout {
            return Err(SessionEnd::TimedOut("no data from the publisher"));
        }
        Ok(())
    }
}
