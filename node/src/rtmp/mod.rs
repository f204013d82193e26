//! RTMP and RTMPS: publish and read.
//!
//! `server` is what all connections share. `session` is one connection and `request` does what it asks for; `publish` is its
//! publishing half, `play` its reading half. `api` lists them. `source` is the client that pulls from other servers.

mod api;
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
