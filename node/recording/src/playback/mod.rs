//! The playback server: lists and serves recordings over HTTP, from any node for the whole cluster.
//!
//! It reads through the [`Archive`](crate::archive::Archive) and never learns where a segment is. Samples are copied,
//! never parsed, unless the client asks for converted audio.
//!
//! | File | Job |
//! |---|---|
//! | `request` | Routes a request and checks its permission |
//! | `audit`, `usage` | Describe it to the audit trail; count its bytes |
//! | `state` | The limits and caches that requests share |
//! | `pages` | Serves the timeline of the HLS page and the console, on their ports |
//! | `rewind` | Serves the present show to readers, on those ports too |
//! | `query`, `error` | Parse the parameters; report errors |
//! | `timeline`, `list` | Find the spans of an interval; `GET /list` |
//! | `fragmented`, `plain` | `GET /get` as fragmented and as plain MP4 |
//! | `data` | `GET /data` |
//! | `message_reader`, `clip_messages` | Find the messages of an interval; place them in an export or a chunk |
//! | `replay_messages` | The ad breaks and the WebVTT captions of a playlist |
//! | `tracks` | Chooses the audio for `language` and for renditions |
//! | `events` | `GET /events/search` |
//! | `snapshot`, `exact_frame` | `GET /snapshot.jpg`; find the frame for `exact` |
//! | `plan` | Lays out a plain MP4, so that any range of it can be served |
//! | `playlist`, `chunk` | `GET /get` as HLS: the playlists; their media |
//! | `scan`, `session` | Find the chunks of a file; admit a playlist's requests by a token |
//! | `seek`, `clip_reader`, `body` | Find where to begin in a file; the samples of a span; stream them from their files |
//! | `replay_source`, `replay_reader`, `span_walk` | Footage for RTSP: the entry; its units; its spans, as they grow |
//! | `aac` | Converts PCM tracks for `audio=aac` |

mod aac;
mod audit;
mod body;
mod chunk;
mod clip_messages;
mod clip_reader;
mod data;
mod error;
mod events;
mod exact_frame;
mod fragmented;
mod list;
mod message_reader;
mod pages;
mod plain;
mod plan;
mod playlist;
mod query;
mod replay_messages;
mod replay_reader;
mod replay_source;
mod request;
mod rewind;
mod scan;
mod seek;
mod session;
mod snapshot;
mod span_walk;
mod state;
mod thread;
mod timeline;
mod tracks;
mod usage;

use weft_serve::server::ThreadedServer;

pub use self::pages::PageServer;
pub use self::replay_source::ReplaySource;
pub use self::request::PlaybackHandler;

/// Serves recordings.
pub type PlaybackServer = ThreadedServer<PlaybackHandler>;
