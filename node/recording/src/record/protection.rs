//! Protects segments from deletion. Blocks.
//!
//! A segment is protected while a file with its name plus `.protected` exists. The mark therefore survives a restart,
//! moves with a folder, and is seen by all nodes that share one.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use weft_base::sys;
use weft_proto::recording::{FileTemplate, RecordingEvent};
use weft_proto::time::WallClock;

use super::index::{FileChange, INDEX};

/// An unprotected unit that is dated this much before a protected one shows that the clock was set back.
const CLOCK_STEP_MICROS: i64 = 30_000_000;

/// Decides which of a recorder's segments hold units of a protected event.
#[derive(Default)]
pub(super) struct ProtectedSegments {
    /// The date of the latest protected unit.
    until_micros: Option<i64>,
    /// The start of the open segment, unless it has been marked.
    unmarked: Option<WallClock>,
}

impl ProtectedSegments {
    /// Notes a unit that is being recorded.
    pub(super) fn observe(&mut self, date_micros: i64, is_protected: bool) {
        let until = self.until_micros.filter(|until| until.saturating_sub(date_micros) < CLOCK_STEP_MICROS);
        self.until_micros = until.max(Some(date_micros).filter(|_| is_protected));
    }

    /// Returns the starts of the segments to mark once these events have been written.
    pub(super) fn due(&mut self, events: &[RecordingEvent]) -> Vec<WallClock> {
        let (until, mut due) = (self.until_micros, Vec::new());
        let is_due = |start: &mut WallClock| until.is_some_and(|until| start.unix_micros() <= until);
        for event in events {
            if let RecordingEvent::Begin { start, .. } = event {
                self.unmarked = Some(*start);
            }
            due.extend(self.unmarked.take_if(is_due));
            if let RecordingEvent::End { .. } = event {
                self.unmarked = None;
            }
        }
        due
    }
}

/// Whether a segment must be kept. In doubt it must.
pub(super) fn is_protected(file: &str) -> bool {
    let is_absent = |error: io::Error| matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidFilename);
    !fs::symlink_metadata(mark_of(file)).is_err_and(is_absent)
}

/// Creates or removes a segment's mark.
pub(super) fn set(template: &FileTemplate, file: &str, is_protected: bool) -> io::Result<()> {
    let mark = mark_of(file);
    let (changed, already) = if is_protected {
        let create = || sys::fs::private_file().create_new(true).open(&mark).map(drop);
        (INDEX.change(template, &mark, FileChange::Create, create), ErrorKind::AlreadyExists)
    } else {
        (INDEX.change(template, &mark, FileChange::Remove, || fs::remove_file(&mark)), ErrorKind::NotFound)
    };
    match changed {
        Err(error) if error.kind() != already => Err(io::Error::new(error.kind(), format!("{mark}: {error}"))),
        _ => Ok(()),
    }
}

/// Protects the segment that a recorder has just written. If its name was taken, the file that has it is protected too.
pub(super) fn protect_new(template: &FileTemplate, names: impl Iterator<Item = String>) -> io::Result<()> {
    names.take_while(|name| Path::new(name).exists()).try_for_each(|name| set(template, &name, true))
}

/// The name of a segment's mark.
pub(super) fn mark_of(file: &str) -> String {
    format!("{file}.protected")
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn segments_with_protected_units_are_due() {
        let at = WallClock::from_unix_micros;
        let begin = |micros| RecordingEvent::Begin { start: at(micros), header: Bytes::new() };
        let end = || RecordingEvent::End { duration_micros: 10 };
        let mut segments = ProtectedSegments::default();
        segments.observe(15, false);
        assert_eq!(segments.due(&[begin(0), end(), begin(10)]), []);
        segments.observe(21, true);
        segments.observe(35, false);
        assert_eq!(segments.due(&[end()]), [at(10)]);
        assert_eq!(segments.due(&[begin(20), end(), begin(30)]), [at(20)]);
        segments.observe(-2 * CLOCK_STEP_MICROS, false);
        assert_eq!(segments.due(&[end(), begin(-2 * CLOCK_STEP_MICROS)]), []);
    }
}
