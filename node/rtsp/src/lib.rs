//! RTSP and RTSPS: publish and read, over TCP, UDP and multicast.
//!
//! Start with `server`, the state shared by all sessions. `session` runs one connection, and `request` handles its
//! requests. `publish` receives media and `play` reads it for `send`; `replay` does that for recordings. `api` lists
//! sessions. `source` is the client that pulls cameras, whose streams `weft_onvif` may find. `forward` publishes to
//! other servers with the same client. `tunnel` carries a session over HTTP or WebSocket, `keying` exchanges its SRTP
//! keys, and `srtp` holds them.

mod activity;
mod api;
mod auth;
mod config;
mod data_track;
mod forward;
mod keying;
mod limits;
mod multicast;
mod output;
mod play;
mod publish;
mod redirect;
mod replay;
mod request;
mod send;
mod server;
mod session;
mod source;
mod srtp;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod transport_tests;
mod tunnel;
mod udp;
mod udp_outbox;

pub use server::RtspServer;
