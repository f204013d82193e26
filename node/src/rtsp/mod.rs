//! RTSP and RTSPS: publish and read, over TCP, UDP and multicast.
//!
//! `server` is what all sessions share. `session` is one connection and `request` does what it asks for; `record` is its publishing
//! half, `play` its reading half. `api` lists them. `source` is the client that pulls cameras.

mod api;
mod auth;
mod config;
mod multicast;
mod play;
mod record;
mod redirect;
mod request;
mod server;
mod session;
mod source;
#[cfg(test)]
mod tests;
mod udp;

pub use server::RtspServer;
