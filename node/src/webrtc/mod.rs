//! WebRTC: WHIP and WHEP over HTTP, media over one UDP port.
//!
//! [`request`] says what an HTTP request comes to, and [`ice_session`] which ICE session it means; [`session`] is one
//! browser from its offer to its end: [`dtls`] makes its packets its own, with [`srtp`] for what is sent,
//! [`candidate_pairs`] knows where they go, [`play`] sends, each track over a [`outbound_track`], [`publish`] receives.
//! [`mux`] finds a datagram's session. [`ice_servers`] asks others how this node is
//! reached, [`turn_relay`] is media through them. [`source`] is the other end: streams that this node pulls by WHEP.

mod activity;
mod api;
mod candidate_pairs;
mod config;
mod data_channels;
mod dtls;
mod host_candidates;
mod ice_servers;
mod ice_session;
mod mux;
mod offer;
mod outbound_track;
mod pacer;
mod page;
mod play;
mod publish;
mod record;
mod repair;
mod request;
mod respond;
mod send_queue;
mod server;
mod session;
mod source;
mod srtp;
mod tcp;
mod track_gatherer;
mod transmit;
mod turn_relay;

/// The name that descriptions and reports say of what this node sends (RFC 3550 section 6.5.1).
const CNAME: &str = "weft";

/// The header by which another node that pulls says that it takes B-frames: it does not show them, and players of other protocols can.
const TAKES_REORDERED: &str = "weft-takes-reordered";

#[cfg(test)]
pub(crate) use config::IceServer;
pub use server::WebrtcServer;
