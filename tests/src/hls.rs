//! Checks HLS against RFC 8216bis. It is written from the specification, independently of the server.
//!
//! [`rules`] judges playlists, for the [`Viewer`] here and, through the program `hls_rules`, for `tests/matrix`.

mod playlist;
pub mod rules;
mod viewer;

pub use self::playlist::{Part, Playlist, Segment};
pub use self::viewer::{Contents, Viewer};
