//! Media over QUIC: publish and read over WebTransport and native QUIC. `moq-net` speaks the protocol.
//!
//! Start with `server`, the shared state and the ports. `handshake` accepts a connection, and `session` finds out whether
//! it reads or publishes. `egress` turns a stream into a broadcast, and `ingress` does the opposite; `data` has the
//! forms of timed data for both. `client` pulls sources and sends forwards with the same two. `pages` serves the TCP
//! port, and `api` lists the sessions. `certificate`, `quic` and `cache` set the libraries up.

mod api;
mod cache;
mod certificate;
mod client;
mod data;
mod egress;
mod handshake;
mod ingress;
mod limits;
mod pages;
mod quic;
mod server;
mod session;

pub use server::MoqServer;
