//! WebRTC: WHIP and WHEP over HTTP, media over one UDP port.
//!
//! [`request`] says what an HTTP request comes to, and [`ice_session`] which ICE session it means; [`session`] is one browser from its offer to its end: [`secure`] makes its
//! packets its own, with [`srtp`] for what is sent, [`ways`] knows where they go, [`playing`] sends, each track over a [`line`],
//! [`publishing`] receives. [`mux`] finds a datagram's session, in whose [`inbox`] it waits. [`ice_servers`] asks others how this node
//! is reached, [`relay`] is media through them. [`source`] is the other end: streams that this node pulls by WHEP.

mod activity;
mod api;
mod config;
mod data;
mod end;
mod flow;
mod gathering;
mod host_candidates;
mod ice_servers;
mod ice_session;
mod inbox;
mod line;
mod mux;
mod offer;
mod outgoing;
mod page;
mod playing;
mod publishing;
mod record;
mod relay;
mod repair;
mod request;
mod respond;
mod secure;
mod sending;
mod server;
mod session;
mod source;
mod srtp;
mod tcp;
mod ways;

/// The name that descriptions and reports say of what this node sends (RFC 3550 section 6.5.1).
const CNAME: &str = "weft";

/// The header by which another node that pulls says that it takes B-frames: it does not show them, and players of other protocols can.
const TAKES_REORDERED: &str = "weft-takes-reordered";

#[cfg(test)]
pub(crate) use config::IceServer;
pub use server::WebrtcServer;
