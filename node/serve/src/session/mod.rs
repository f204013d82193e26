//! Building blocks for the sessions of all protocols. Each protocol uses the ones it needs:
//!
//! - [`record`]: the session as the API lists it, and the one way to stop it;
//! - [`permit`]: whether a client may publish or read; [`capacity`]: whether the node can take a viewer;
//! - [`token`]: the proof of an earlier permit, for HTTP clients; [`token_key`]: its key in a cluster;
//! - [`reading`]: a cursor in a stream's log; or [`attending`]: a viewer of shared output;
//! - [`stream_loop`]: the event loop for TCP and TLS; or [`datagram_loop`]: the one for UDP.
//!
//! Only the loops depend on a transport, and no part depends on a protocol.

pub mod attending;
mod audience_limit;
pub mod capacity;
pub mod datagram_loop;
mod deferred;
mod end;
pub mod permit;
pub mod reading;
pub mod registry;
pub mod stream_loop;
mod talk;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod timer;
pub mod token;
pub mod token_key;

use std::sync::Arc;

use arc_swap::ArcSwap;
use weft_cluster::Fabric;
use weft_cluster::mesh::faults::Faults;
use weft_config::Config;
use weft_media::convert::Conversions;
use weft_media::rendition::Renditions;
use weft_media::snapshot::Snapshots;
use weft_media::transcode::Transcoders;

pub use self::end::SessionEnd;
pub use self::timer::SessionTimer;
use crate::audit::AuditTrail;
use crate::auth::Authenticator;
use crate::camera::Cameras;
use crate::hooks::Hooks;
use crate::http::{HealthProbes, PlaybackLink, PlayerLink};
use crate::io::worker::admission::Admission;
use crate::replay::FootageLink;

/// The kind of internal reader that sends to a group of viewers, as for multicast.
pub const SHARED_SENDER: &str = "sharedSender";

/// The node-wide services available to every protocol server and its sessions.
pub struct Services {
    /// Where streams are published and read.
    pub fabric: Fabric,
    /// Authorizes clients. Sessions call it through [`Self::permit`].
    pub authenticator: Arc<dyn Authenticator>,
    /// The current configuration.
    pub config: Arc<ArcSwap<Config>>,
    /// Where the node keeps its state.
    pub data_folder: weft_base::state::DataFolder,
    /// Connection limits, shared by all protocols.
    pub admission: Arc<Admission>,
    /// Commands and webhooks for events.
    pub hooks: Arc<Hooks>,
    /// The record of sensitive acts.
    pub audit: Arc<AuditTrail>,
    /// Faults that chaos experiments inject into client datagrams.
    pub faults: Option<Faults>,
    /// Answers load balancers on the HTTP ports.
    pub probes: HealthProbes,
    /// Recordings, for the timeline of pages.
    pub playback: PlaybackLink,
    /// Recordings, for the protocols that replay them.
    pub footage: FootageLink,
    /// The servers of the player element, for the port that has served it.
    pub player: PlayerLink,
    /// The readers of HTTP streams, whichever port serves them.
    pub http_streams: Arc<registry::SessionTable<HttpStreamDetails>>,
    /// Carries commands to cameras.
    pub cameras: Arc<Cameras>,
    /// Carries posts of timed data.
    pub posts: crate::data::DataPosts,
    /// Still images of streams.
    pub snapshots: Arc<Snapshots>,
    /// The load that decides whether new viewers are accepted.
    pub capacity: capacity::NodeCapacity,
    /// Converts audio for readers that cannot take the original.
    pub conversions: Arc<Conversions>,
    /// Picks one of several video tracks for readers.
    pub renditions: Arc<Renditions>,
    /// Makes the transcoded renditions that are assigned to this node.
    pub transcoders: Arc<Transcoders>,
    /// Issues and verifies session tokens.
    pub signer: token::TokenSigner,
}

/// Describes the reader of an HTTP stream.
#[derive(Debug)]
pub struct HttpStreamDetails {
    /// The extension in its URL.
    pub format: &'static str,
    /// Whether it reads over a WebSocket.
    pub is_websocket: bool,
}
