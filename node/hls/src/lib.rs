//! HLS: playlists, segments and parts over HTTP, and the page that plays them.
//!
//! Start with `server`, the shared state. `request` handles one request, `session` tracks the viewers and `api` lists
//! them. `extension` keeps a session open with fresh JWTs, and `duplicates` finds the viewers that another node counts.
//! `segments` produces the content once for all viewers. `source` is the client that pulls from other servers. The port
//! also serves the routes of `weft_web`.

mod api;
mod config;
mod duplicates;
mod extension;
mod group;
mod gzip;
mod head;
mod keyframes;
mod limits;
mod page;
mod request;
mod respond;
mod segments;
mod server;
mod session;
mod source;
mod viewer;

pub use server::HlsServer;
