//! The playback server: lists and serves recordings over HTTP, from any node for the whole cluster.
//!
//! It reads through the [`Archive`](crate::recording::record::Archive) and never learns where a segment is. Samples are copied,
//! never parsed.
//!
//! | File | Job |
//! |---|---|
//! | `request` | Routes a request and checks its permission |
//! | `query`, `error` | Parse the parameters; report errors |
//! | `list` | `GET /list` |
//! | `download`, `clip_reader` | `GET /get`: writes the file; finds its samples |

mod clip_reader;
mod download;
mod error;
mod list;
mod query;
mod request;

pub use self::request::PlaybackHandler;
use crate::serve::server::ThreadedServer;

/// Serves recordings.
pub type PlaybackServer = ThreadedServer<PlaybackHandler>;
