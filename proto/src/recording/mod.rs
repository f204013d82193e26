//! Recordings without their disk: what files are called, what is written into them, and what of them is played.
//!
//! | File | Job |
//! |---|---|
//! | `template` | `recordPath`: from a path and a time to a file's name, and back |
//! | `segmenter` | Cuts units into segments and parts |
//! | `input`, `segment` | One track on its way into the segmenter; the bytes of one file |
//! | `span` | Which segments continue each other |
//! | `clip` | Which of their samples make an interval |

mod clip;
mod input;
mod segment;
mod segmenter;
mod span;
mod template;
#[cfg(test)]
mod tests;

pub use clip::{Clip, ClipSample, FileRange, file_ranges};
pub use segment::RecordingFormat;
pub use segmenter::{RecordingEvent, RecordingOptions, RecordingSegmenter};
pub use span::{SegmentSummary, Span, first_span, spans};
pub use template::{FileTemplate, NamedSegment, SearchRoot, TemplateError};
