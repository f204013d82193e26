//! The shared view of a session: its API row, its identity in the log and its stop signal.

mod bitrate;
mod collection;
mod hooks;
mod table;

use std::any::Any;
use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::SystemTime;

use futures_util::future::OptionFuture;
use futures_util::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::task::AbortHandle;
use tracing::{debug, info};
use uuid::Uuid;
use weft_cluster::path::{EndReason, Identity, SessionInfo};
use weft_cluster::task::spawn;
use weft_cluster::trace;

pub use self::collection::{Collection, CollectionKind, CollectionRow, FieldType, KickScope, RowFields};
use self::hooks::SessionObservers;
pub use self::table::{Registration, SessionTable};
use super::permit::{Permit, Role};
use crate::auth::Lease;
use crate::io::telemetry::refusals::RefusedClient;
use crate::limits::USER_AGENT_CHARS_MAX;
pub use crate::usage::SessionCounters;

/// The kind of a session. Both fields are strings, so that no code needs a list of all protocols.
#[derive(Debug, PartialEq, Eq)]
pub struct SessionKind {
    /// MediaMTX's name for it among a path's readers.
    pub name: &'static str,
    /// The protocol, as logs name it.
    pub protocol: &'static str,
}

/// One session. `D` holds the protocol-specific details; a reference to any record coerces to `&SessionRecord`.
#[derive(Debug)]
pub struct SessionRecord<D: ?Sized = dyn Any + Send + Sync> {
    /// Its public id.
    pub id: Uuid,
    /// The connection that carries it, if the API lists that separately.
    pub parent: Option<Uuid>,
    /// Its kind.
    pub kind: &'static SessionKind,
    /// When it began.
    pub created: SystemTime,
    /// The client.
    pub peer: SocketAddr,
    /// Traffic counters.
    pub counters: Arc<SessionCounters>,
    status: Mutex<SessionStatus>,
    hooks: Mutex<Option<SessionObservers>>,
    stop: Arc<StopSignal>,
    /// The task that stops the session when its permit is revoked or exceeded.
    revocation: Mutex<Option<AbortHandle>>,
    /// The protocol's own details.
    pub details: D,
}

/// The mutable state of a session.
#[derive(Clone, Debug, Default)]
pub struct SessionStatus {
    /// The current role; `None` while idle.
    pub role: Option<Role>,
    /// The path, once there is one.
    pub path: String,
    /// The query of its URL.
    pub query: String,
    /// The user; empty if anonymous.
    pub user: String,
    /// The client's user agent.
    pub user_agent: String,
}

/// Why a session is stopped from outside its task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// An operator kicked it.
    Kicked,
    /// Its permit was revoked.
    Revoked,
    /// The client ended it over another connection.
    Deleted,
    /// It has published too much.
    OverBitrate,
    /// It belongs to the command of a hook, which is being stopped.
    CommandStopped,
}

#[derive(Debug, Default)]
struct StopSignal {
    reason: OnceLock<StopReason>,
    waker: AtomicWaker,
}

impl<D> SessionRecord<D> {
    /// Creates an idle session with a new id.
    pub fn new(kind: &'static SessionKind, peer: SocketAddr, details: D) -> Self {
        Self {
            id: Uuid::new_v4(),
            parent: None,
            kind,
            created: SystemTime::now(),
            peer,
            counters: Arc::default(),
            status: Mutex::default(),
            hooks: Mutex::default(),
            stop: Arc::default(),
            revocation: Mutex::default(),
            details,
        }
    }
}

impl<D: ?Sized> SessionRecord<D> {
    /// The current status.
    pub fn status(&self) -> SessionStatus {
        self.status.lock().clone()
    }

    /// The user, for the log; `None` if anonymous.
    pub fn user(&self) -> Option<String> {
        Some(self.status.lock().user.clone()).filter(|user| !user.is_empty())
    }

    /// Whether it reads or publishes.
    pub fn role(&self) -> Option<Role> {
        self.status.lock().role
    }

    /// Sets the role; `None` makes the session idle.
    pub fn set_role(&self, role: Option<Role>) {
        if std::mem::replace(&mut self.status.lock().role, role) != role {
            self.update_hooks();
        }
    }

    /// Sets the user agent. Only the first one is kept.
    pub fn set_user_agent(&self, agent: &str) {
        let known = &mut self.status.lock().user_agent;
        if known.is_empty() {
            *known = agent.chars().take(USER_AGENT_CHARS_MAX).collect();
        }
    }

    /// Applies a permit to the session. Revoking the permit stops the session.
    pub fn grant(&self, permit: &Permit) {
        let mut status = self.status.lock();
        status.path = permit.path.to_string();
        status.query.clone_from(&permit.query);
        status.user.clone_from(&permit.user);
        drop(status);
        trace::remember_caller(self.id);
        self.update_hooks();
        let (lease, bitrate_max) = (permit.lease.clone(), permit.bitrate_max);
        self.replace_revocation((lease.is_some() || bitrate_max.is_some()).then(|| {
            let (stop, counters) = (self.stop.clone(), self.counters.clone());
            let task = spawn(async move {
                stop.raise(tokio::select! {
                    Some(()) = OptionFuture::from(lease.map(Lease::revoked)) => StopReason::Revoked,
                    Some(()) = OptionFuture::from(bitrate_max.map(|max| bitrate::exceeded(&counters, max))) => StopReason::OverBitrate,
                });
            });
            task.abort_handle()
        }));
    }

    /// Describes the session to the fabric.
    pub fn info(&self) -> SessionInfo {
        let identity = Identity { user: self.status.lock().user.clone(), address: Some(self.peer.ip().to_canonical()) };
        SessionInfo { kind: self.kind.name, id: self.id.to_string(), identity }
    }

    /// Stops the session in any state, from any thread. The first reason wins.
    pub fn stop(&self, reason: StopReason) {
        self.stop.raise(reason);
    }

    /// Why it was stopped, if it was.
    pub fn stopped(&self) -> Option<StopReason> {
        self.stop.reason.get().copied()
    }

    /// Ready once it is stopped. For the session's own task.
    pub fn poll_stopped(&self, cx: &Context<'_>) -> Poll<StopReason> {
        self.stop.waker.register(cx.waker());
        self.stopped().map_or(Poll::Pending, Poll::Ready)
    }

    /// Logs a refusal. Repeated messages are deduplicated.
    pub fn log_refusal(&self, who: &'static str, path: &str, why: impl Display) {
        RefusedClient { who, protocol: self.kind.protocol, path, peer: self.peer }.log(why);
    }

    /// Logs that the client stops reading or publishing, or that an idle one has gone. Webhooks get the same reason.
    pub fn log_end(&self, end: impl Display) {
        self.with_meter(|meter| meter.set_end(end.to_string()));
        let (SessionStatus { role, path, .. }, peer, protocol) = (self.status(), self.peer, self.kind.protocol);
        match role {
            Some(Role::Reader) => {
                info!(%path, session = %self.id, %peer, protocol, user = self.user(), "reader left: {end}");
            }
            Some(Role::Publisher) => {
                info!(%path, session = %self.id, %peer, protocol, user = self.user(), "publisher left: {end}");
            }
            None => debug!(session = %self.id, %peer, "{protocol} connection ended: {end}"),
        }
    }

    fn replace_revocation(&self, task: Option<AbortHandle>) {
        if let Some(old) = std::mem::replace(&mut *self.revocation.lock(), task) {
            old.abort();
        }
    }
}

impl<D: ?Sized> Drop for SessionRecord<D> {
    fn drop(&mut self) {
        self.replace_revocation(None);
    }
}

impl SessionStatus {
    /// The state as the API names it.
    pub const fn state(&self) -> &'static str {
        match self.role {
            None => "idle",
            Some(Role::Reader) => "read",
            Some(Role::Publisher) => "publish",
        }
    }
}

impl StopReason {
    /// A human-readable description.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Kicked => EndReason::Kicked.as_str(),
            Self::Revoked => "permission revoked",
            Self::OverBitrate => "it sends more than its `maxPublishBitrate`: lower the encoder's bitrate",
            Self::CommandStopped => "its hook has ended",
            Self::Deleted => "ended by the client",
        }
    }
}

impl StopSignal {
    fn raise(&self, reason: StopReason) {
        self.reason.get_or_init(|| reason);
        self.waker.wake();
    }
}
