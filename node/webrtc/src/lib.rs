//! WebRTC: WHIP and WHEP over HTTP, media over one UDP port.
//!
//! Start with `request`, which handles HTTP requests. `ice_session` matches them to an ICE session. `session` runs one
//! client from its offer to its end: `dtls` and `srtp` secure its packets, `candidate_pairs` tracks where they go,
//! `play` sends media with one `outbound_track` per track, and `publish` receives it. `mux` finds a datagram's session.
//! `ice_servers` gathers candidates from STUN and TURN servers, and `turn_relay` carries media over TURN.
//! `session_request` takes a `PATCH` or `DELETE` to the session's node. `source` is the client side: streams that this
//! node pulls over WHEP. `forward` uses its parts to send over WHIP.

mod activity;
mod adaptive;
mod api;
mod candidate_pairs;
mod config;
mod data_channels;
mod dtls;
mod forward;
mod host_candidates;
mod ice_servers;
mod ice_session;
mod limits;
mod mux;
mod offer;
mod outbound_track;
mod pacer;
mod page;
mod play;
mod publish;
mod registry;
mod repair;
mod request;
mod respond;
mod send_queue;
mod server;
mod session;
mod session_request;
mod source;
mod tcp;
mod timed_data;
mod track_gatherer;
mod transmit;
mod turn_relay;

/// This node's CNAME in SDP and RTCP (RFC 3550 section 6.5.1).
const CNAME: &str = "weft";

/// The header with which a pulling node accepts B-frames. It only forwards them, and players of other protocols support
/// them.
const TAKES_REORDERED: &str = "weft-takes-reordered";

pub use server::WebrtcServer;
