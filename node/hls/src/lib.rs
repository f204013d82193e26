//! HLS: playlists, segments and parts over HTTP, and the page that plays them.
//!
//! Start with `server`, the shared state. `request` handles one request, `session` tracks the viewers and `api` lists
//! them. `duplicates` finds the viewers that another node counts. `playback` passes on the page's requests for
//! recordings. `segments` produces the content once for all viewers. `source` is the client that pulls from other
//! servers. `stream` serves FLV, MPEG-TS and MP4 as endless responses and over WebSockets.

mod api;
mod camera;
mod config;
mod duplicates;
mod element;
mod group;
mod head;
mod limits;
mod page;
mod playback;
mod request;
mod respond;
mod segments;
mod server;
mod session;
mod snapshot;
mod source;
mod stream;
mod viewer;

pub use server::HlsServer;
