//! The sans-IO part of recording: file names, file contents, and the selection of samples for playback.
//!
//! | File | Job |
//! |---|---|
//! | `template` | Formats and parses file names according to `recordPath` |
//! | `windows_names` | Escapes names that Windows cannot store |
//! | `dates` | Dates units by their arrival |
//! | `late_audio` | Replaces filled silence with audio that was late |
//! | `segmenter` | Cuts units into segments and parts |
//! | `input`, `segment` | Prepare a track for the segmenter; mux one file |
//! | `run`, `span` | Group the segments of one recorder; join the runs of all recorders |
//! | `copies` | Compares the segments that two nodes recorded of one publisher |
//! | `stored` | Names and describes segments in the second storage |
//! | `clip` | Selects the samples of an interval |
//! | `chunk`, `playlist` | Cut files into the chunks of an HLS playlist; list those of an interval |
//! | `rewind` | Finds the present show, and how much of it a reader may play |
//! | `byte_range` | Parses the `Range` header of a download |

mod byte_range;
mod captions;
mod chunk;
mod clip;
mod copies;
mod input;
mod late_audio;
mod playlist;
mod rewind;
mod run;
mod segment;
mod segmenter;
mod span;
mod stored;
mod template;
#[cfg(test)]
mod tests;
mod windows_names;

pub use byte_range::RequestedRange;
pub use captions::{caption_segment, offer_captions};
pub use chunk::{Chunk, ChunkIndex};
pub use clip::{Clip, ClipSample, FileRange, file_ranges};
pub use copies::{Coverage, PublisherId, copy_name, drop_redundant_copies, is_copy, stream_id};
pub use late_audio::LateAudioQueue;
pub use playlist::RecordedPlaylist;
pub use rewind::{RewindRule, RewindWindow, filler_id, is_dated_live, with_show_mark};
pub use run::{Run, SegmentSummary, runs};
pub use segment::RecordingFormat;
pub use segmenter::{RecordingEvent, RecordingOptions, RecordingSegmenter};
pub use span::{GapPolicy, PlacedSegment, Span, spans};
pub use stored::StoredSegment;
pub use template::{FileTemplate, NamedSegment, SearchRoot, TemplateError};
pub use windows_names::windows_name;

/// The longest lag between tracks that loses no frame. The stream log treats a longer one as a timestamp jump.
const TRACK_LAG_MICROS_MAX: i64 = 10_000_000;
