//! RTSP and RTSPS: publish and read, over TCP, UDP and multicast.
//!
//! `server` holds the state shared by all sessions. `session` runs one connection, and `request` handles its requests.
//! `record` implements publishing and `play` reading. `api` lists sessions. `source` is the client that pulls cameras.

mod api;
mod auth;
mod config;
mod multicast;
mod play;
mod publish;
mod redirect;
mod request;
mod server;
mod session;
mod source;
#[cfg(test)]
mod tests;
mod udp;

pub use server::RtspServer;
