//! RTMP and RTMPS: publish and read.
//!
//! `server` holds the shared state. `session` drives one connection and `request` handles its commands; `publish`
//! receives media and `play` sends it. `api` lists the connections. `source` is the client that pulls from other
//! servers.

mod api;
mod chunks;
#[cfg(test)]
mod chunks_test;
mod colors;
mod config;
mod login;
mod parse_errors;
mod play;
mod publish;
mod request;
mod server;
mod session;
mod source;
#[cfg(test)]
mod tests;
mod url_parts;
mod version;

pub use server::RtmpServer;
