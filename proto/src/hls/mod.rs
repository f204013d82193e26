//! HTTP Live Streaming (RFC 8216bis): turns marked units into parts, segments and playlists.
//!
//! - [`Rendition`] groups tracks into playlists, and [`Variant`] selects the segment format.
//! - [`Segmenter`] builds parts and segments. [`Window`] stores the recent ones and resolves requests for them.
//! - [`media_playlist`] and [`multivariant_playlist`] render playlists; [`MediaFile`] and [`BlockingReload`] parse
//!   requests. [`browser_playlist`] adapts a media playlist to one viewer in a browser, and [`apple_playlist`] is
//!   for Apple's players.
//! - A path with `renditions` is a group, whose [members](GroupMember) are made separately. [`VideoAligner`] cuts their
//!   video at the path's marks, and [`group_playlist`] lists them.
//! - Timed data goes into the segments. Cues of SCTE-35 also become a [`DateRange`], and captions a rendition of
//!   [WebVTT](CaptionCues).
//! - [`RemotePlaylist`] parses the playlists of other servers.
//!
//! # Segment boundaries
//!
//! Parts and segments start at the marks on the leading track (`media::marks`). A unit of any track belongs to the part
//! that was open when it entered the log. A part's content therefore depends only on positions and marks, and every
//! node with the same log produces the same bytes.
//!
//! Each unit lasts until the next one of its track in the same part. The leading track's last unit lasts until the mark
//! that ends the part, unless that is a discontinuity. Any other last unit uses its own duration (`mp4::durations`).
//!
//! # File names
//!
//! In `<12 hex>_<stream>_seg7.mp4` the ID comes from the epoch, so numbers that restart in another epoch cannot
//! collide. Initialisation segments use a hash of their content instead, which covers any change of tracks or
//! parameters. So do a segment that another epoch cut short and its last part, because nodes may have received
//! different amounts of it. A name always refers to the same bytes, on every node and at any time.

mod aligner;
mod alignment;
mod apple;
mod browser;
mod date_range;
mod file;
mod group;
mod language_names;
mod mark_delay;
#[cfg(test)]
mod mark_delay_tests;
mod media;
mod multivariant;
mod read;
mod rendition;
mod segmenter;
mod template;
mod track_change;
mod webvtt;
mod window;

pub use aligner::VideoAligner;
pub use alignment::{Alignment, AlignmentHistory};
pub use apple::apple_playlist;
pub use browser::{BrowserRequest, browser_playlist};
pub use date_range::DateRange;
pub use file::{BlockingReload, FileKind, MediaFile, ReloadError, init_id};
pub use group::{BitRates, GroupFacts, GroupMember, MemberFacts, PlannedVideo, group_playlist};
pub use media::{MediaPlaylist, media_playlist};
pub use multivariant::{RenditionInfo, multivariant_playlist, multivariant_playlist_with, with_caption_channel};
pub use read::{
    AudioRendition, EncryptionKey, EncryptionMethod, MediaPart, MediaSegment, PlaylistError, PlaylistTracker,
    RemoteMedia, RemoteMultivariant, RemotePlaylist, RemoteVariant, Resource, TrackerAction,
};
pub use rendition::{Rendition, Variant, left_out, renditions};
pub use segmenter::{SegmentMessage, Segmenter, SegmenterEvent, SegmenterInput, SpliceCue};
pub use template::PlaylistTemplate;
pub use webvtt::{CaptionCues, with_discontinuity_sequence, with_subtitles, with_whole_parts};
pub(crate) use webvtt::{SUBTITLES_ATTRIBUTE, SUBTITLES_TAG};
pub use window::{
    DiscontinuityCount, FileLookup, Part, PartBody, PlaylistEdge, ReloadDecision, Segment, Window, WindowLimits,
    WindowSnapshot,
};

#[cfg(test)]
mod cut_off_tests;
#[cfg(test)]
mod group_tests;
#[cfg(test)]
mod message_tests;
#[cfg(test)]
mod player_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod track_change_tests;
#[cfg(test)]
mod window_tests;
