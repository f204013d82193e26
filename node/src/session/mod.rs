//! What the sessions of all protocols are made of. A protocol takes the parts that it needs:
//!
//! - [`record`]: the session as the API lists it, and the one way to stop it;
//! - [`permit`]: whether a client may publish or read;
//! - [`reading`]: a cursor in a stream's log; or [`attending`]: a viewer of what is packed once for all;
//! - [`stream_loop`]: the event loop of a connection over TCP or TLS; or [`datagram_loop`]: that of a session over UDP.
//!
//! Only the loops know a transport, and none knows a protocol.

pub mod attending;
pub mod datagram_loop;
mod deferred;
mod end;
pub mod permit;
pub mod reading;
pub mod record;
pub mod stream_loop;
#[cfg(test)]
pub(crate) mod testing;
mod timer;

use std::sync::Arc;

use arc_swap::ArcSwap;
use weft_cluster::Fabric;
use weft_cluster::mesh::faults::Faults;

pub use self::end::SessionEnd;
pub use self::timer::SessionTimer;
use crate::auth::Authenticator;
use crate::config::Config;
use crate::hooks::Hooks;
use crate::worker::admission::Admission;

/// What a node gives every protocol server and its sessions.
pub struct Services {
    /// Where streams are published and read.
    pub fabric: Fabric,
    /// Who may do what. Sessions ask it through [`Self::permit`].
    pub authenticator: Arc<dyn Authenticator>,
    /// The configuration in force.
    pub config: Arc<ArcSwap<Config>>,
    /// Bounds on the connections of all protocols together.
    pub admission: Arc<Admission>,
    /// Commands and webhooks for events.
    pub hooks: Arc<Hooks>,
    /// What chaos experiments do to the datagrams of clients.
    pub faults: Option<Faults>,
}
