//! Recordings without their disk: what files are called, what is written into them, and what of them is played.
//!
//! | File | Job |
//! |---|---|
//! | `template` | `recordPath`: from a path and a time to a file's name, and back |
//! | `dates` | Dates units by their arrival |
//! | `segmenter` | Cuts units into segments and parts |
//! | `input`, `segment` | One track on its way into the segmenter; the bytes of one file |
//! | `span` | Which segments continue each other |
//! | `clip` | Which of their samples make an interval |

mod clip;
mod dates;
mod input;
mod segment;
mod segmenter;
mod span;
mod template;
#[cfg(test)]
mod tests;

pub use clip::{Clip, ClipSample, FileRange, file_ranges};
pub use dates::{Arrival, DateQueue};
pub use segment::RecordingFormat;
pub use segmenter::{RecordingEvent, RecordingOptions, RecordingSegmenter};
pub use span::{SegmentSummary, Span, first_span, spans};
pub use template::{FileTemplate, NamedSegment, SearchRoot, TemplateError};

/// The longest lag between tracks that loses no frame. The stream log treats a longer one as a timestamp jump.
const TRACK_LAG_MICROS_MAX: i64 = 10_000_000;
