//! Reads and checks one recorded file. Blocks.
//!
//! | File | Job |
//! |---|---|
//! | `reader`, `transport` | Read an MP4 file; an MPEG-TS file |
//! | `messages` | Finds its timed data |
//! | `tail` | Finds how much of an MP4 file is really there |
//! | `json` | Reads and replaces the small files about recordings |
//! | `held` | Keeps the files of downloads open |
//! | `verify` | Checks a file's structure |
//! | `zone` | Finds the true start of a segment whose name is in local time |

mod held;
mod messages;
mod reader;
mod tail;
mod transport;
pub(crate) mod verify;
#[cfg(test)]
mod verify_test;
pub(crate) mod zone;

use std::fs;
use std::io;

use weft_base::clock::unix_micros;
use weft_proto::time::WallClock;

pub(crate) use self::held::HeldFiles;
pub(crate) use self::messages::{joined_bytes, may_have_messages, message_block, with_message_mark};
pub(crate) use self::reader::{SegmentBytes, SegmentReader};

/// The file at the root of each `recordPath` and second storage in which footage remembers its rules.
pub(crate) const NOTES_FILE: &str = ".weft-retention.json";

/// The number of names to try. If a name is taken, its time is advanced by one step, so no file is ever overwritten.
pub(crate) const NAME_ATTEMPTS: i64 = 10;

/// A name may be later than its segment's start by this much, to avoid a collision.
pub(crate) const NAME_ERROR_MICROS: i64 = (NAME_ATTEMPTS + 1) * 1_000_000;

/// The frames of an intact file may end this much before its duration.
pub(crate) const END_SLACK_MICROS: i64 = 50_000;

/// A file whose name fits its path's template.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FoundSegment {
    /// After a visit of all files, it is the name's until [`zone::correct`] is applied.
    pub(crate) start: WallClock,
    pub(crate) file: String,
    /// Whether the search reached it through a symbolic link below the root.
    pub(crate) is_linked: bool,
    /// Whether the search has seen a mark with [`FALLBACK_SUFFIX`] beside it.
    pub(crate) is_fallback: bool,
}

impl FoundSegment {
    /// Replaces the start with the time of the last write, for segments that are named by a publisher's clock.
    pub(crate) fn date_by_last_write(&mut self) -> io::Result<()> {
        self.start = WallClock::from_unix_micros(unix_micros(fs::metadata(&self.file)?.modified()?));
        Ok(())
    }
}

/// The content of a new mark, because cleanup scripts delete empty files. Only a mark's existence counts.
pub(crate) const MARK_CONTENT: &[u8] = b"Weft uses this file as a mark for the segment of the same name.\n";

/// The name of the mark that protects a segment, on a disk or in a second storage.
pub(crate) fn mark_of(file: &str) -> String {
    format!("{file}.protected")
}

/// The end of the name of the mark for a segment that was recorded only because its camera's events were down.
pub(crate) const FALLBACK_SUFFIX: &str = ".fallback";
