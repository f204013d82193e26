//! The state that a session shares with its loop.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use weft_proto::time::Now;

use crate::hooks::ActiveHook;
use crate::io::worker::tcp::WriteQueue;
use crate::session::deferred::Deferred;
use crate::session::registry::SessionRecord;
use crate::session::{Services, SessionEnd};

/// A connection that is past its PROXY header and TLS handshake.
#[derive(Clone, Copy, Debug)]
pub struct Accepted {
    /// The client's address, even behind a trusted proxy.
    pub peer: SocketAddr,
    /// Whether it came through a trusted proxy.
    pub is_proxied: bool,
    /// The address that the client connected to.
    pub local_ip: IpAddr,
    /// The port that the client connected to.
    pub local_port: u16,
    /// Whether the connection uses TLS.
    pub is_encrypted: bool,
}

/// The protocol-independent state of a session `S`.
pub struct Connection<S> {
    /// The node's services.
    pub services: Arc<Services>,
    /// The client's address and transport.
    pub accepted: Accepted,
    /// Pending output. Add replies with [`WriteQueue::push_reply`], which bounds them.
    pub write_queue: WriteQueue,
    pub(in crate::session) record: Arc<SessionRecord>,
    pub(super) deferred: Deferred<S>,
    pub(super) read_bytes: u64,
    pub(super) read_at: Now,
    /// When a blocked write last made progress.
    pub(super) blocked_since: Option<Now>,
    pub(super) is_throttled: bool,
    pub(super) is_established: bool,
    _connect_hook: Option<Box<ActiveHook>>,
}

impl<S: 'static> Connection<S> {
    /// Creates the state of a new connection.
    pub fn new(services: Arc<Services>, record: Arc<SessionRecord>, accepted: Accepted) -> Self {
        let read_at = services.fabric.clock().now();
        let write_queue = WriteQueue::default();
        record.attach_hooks(&services);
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

    /// The public host of another node to send the client to. The clients of a proxy get none, because it may be their
    /// only way to the nodes.
    pub fn elsewhere(&self) -> Option<String> {
        self.services.fabric.elsewhere().filter(|_| !self.accepted.is_proxied)
    }

    /// Runs `work` concurrently with the connection, then passes its result to `finish`. No further message is handled
    /// meanwhile, so replies stay in request order. `work` must have its own deadline; it is dropped if the session
    /// ends first.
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

    /// Marks the client as authorized, so that it no longer counts as half open.
    pub const fn establish(&mut self) {
        self.is_established = true;
    }

    /// The current time.
    pub fn now(&self) -> Now {
        self.services.fabric.clock().now()
    }

    /// Total bytes read.
    pub const fn read_bytes(&self) -> u64 {
        self.read_bytes
    }

    /// When bytes were last read, or deferred work last finished.
    pub const fn read_at(&self) -> Now {
        self.read_at
    }

    /// Whether writes are blocked because the client is not reading.
    pub const fn is_blocked(&self) -> bool {
        self.blocked_since.is_some()
    }

    /// Whether reading is suspended because the node's budget for incomplete frames is used up.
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
