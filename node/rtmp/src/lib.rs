//! RTMP and RTMPS: publish and read.
//!
//! Start with `server`, the shared state. `session` drives one connection and `request` handles its commands; the
//! shared `FlvIngress` receives media and `play` sends it. `api` lists the connections. `client` connects to other servers: `source` pulls
//! from them, and `forward` publishes to them, with `silence` if the stream has no audio.

mod api;
mod chunks;
#[cfg(test)]
mod chunks_test;
mod client;
mod forward;
mod forward_writer;
mod interleave;
mod login;
mod play;
mod request;
mod server;
mod session;
mod silence;
mod source;
#[cfg(test)]
mod tests;
mod url_parts;
mod version;

pub use server::RtmpServer;
