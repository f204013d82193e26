//! Executes a segmenter's events: creates, appends to and closes the files of one recorder. Blocks.
//!
//! Each part is written to the kernel immediately, so it survives a crash of the process. It is [synced](SyncedFile)
//! in the background.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Seek as _, SeekFrom, Write as _};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tracing::{debug, info};
use weft_base::sys::{self, ReadAccess, file_names};
use weft_proto::id::PathName;
use weft_proto::mp4::{self, FragmentIndex};
use weft_proto::recording::{FileTemplate, RecordingEvent, copy_name};
use weft_proto::time::WallClock;

use super::WriteContext;
use super::recovery::OpenMarker;
use super::space::SpaceGuard;
use super::synced_file::SyncedFile;
use crate::files::NAME_ATTEMPTS;
use crate::local::FileChange;

/// Fallback footage has short segments, because only closed ones can be deleted, and an event keeps the open one.
const FALLBACK_SEGMENT_MICROS: i64 = 60_000_000;

/// The reason why a segment ended early.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WriteError {
    #[error("{file}: {error}: {}", advice(error))]
    Io { file: String, error: io::Error },
    #[error(
        "{folder}: No space left for recordings: {:.1} MB are free, and `recordMinFree` reserves {:.1} MB: {advice}",
        *free_bytes as f64 / 1e6,
        *reserve as f64 / 1e6
    )]
    Full { folder: String, free_bytes: u64, reserve: u64, advice: &'static str },
    #[error("{file} was deleted while it was being written: a new segment begins")]
    Deleted { file: String },
}

/// Writes the files of one path, one after the other.
pub(crate) struct SegmentWriter {
    path: PathName,
    pub(super) context: Arc<WriteContext>,
    space: SpaceGuard,
    /// Copies have names of their own, and run no hooks.
    is_copy: bool,
    /// Oldest first. A segment stays open beside the next one while it waits for late frames.
    open: Vec<OpenSegment>,
    /// Exists while no open segment has a marker, so that a kill between two segments leaves a listed gap too.
    gap_marker: Option<OpenMarker>,
    /// The closed fallback segments that an event's pre-roll may still reach, and when each was closed.
    recent_fallbacks: Vec<(String, Instant)>,
}

struct OpenSegment {
    name: String,
    start_micros: i64,
    file: SyncedFile,
    /// `None` for a transport stream, which has neither an index nor a duration to fill in.
    index: Option<FragmentIndex>,
    /// The length up to the end of the last complete part.
    length: u64,
    /// The duration of the complete parts, or `None` before the first.
    duration_micros: Option<i64>,
    /// Exists from the first part on.
    marker: Option<OpenMarker>,
    /// Whether it is marked as fallback footage.
    is_fallback: bool,
    /// Whether it had lost its name at the last part.
    is_displaced: bool,
}

impl SegmentWriter {
    pub(crate) fn new(path: PathName, context: Arc<WriteContext>) -> Self {
        let space = SpaceGuard::new(path.clone(), context.clone());
        Self { path, context, space, is_copy: false, open: Vec::new(), gap_marker: None, recent_fallbacks: Vec::new() }
    }

    /// Makes it write copies.
    pub(crate) const fn write_copies(&mut self) {
        self.is_copy = true;
    }

    /// Sets whether the open segment and the following ones are fallback footage. If they are not, the segments that
    /// were closed within `pre_roll` lose their mark too.
    pub(crate) fn set_fallback(&mut self, is_fallback: bool, pre_roll: Duration) {
        self.recent_fallbacks.retain(|(_, closed)| closed.elapsed() < pre_roll);
        self.space.is_fallback = is_fallback;
    }

    /// The names that a segment may get, in the order in which they are tried.
    pub(crate) fn names(&self, template: &FileTemplate, start: WallClock) -> impl Iterator<Item = String> {
        (0..NAME_ATTEMPTS).map(move |attempt| self.name(template, start, attempt))
    }

    fn name(&self, template: &FileTemplate, start: WallClock, attempt: i64) -> String {
        let start = WallClock::from_unix_micros(start.unix_micros() + attempt * template.resolution_micros());
        let name = template.format(&self.path, start, sys::time_zone::offset_seconds(start));
        if self.is_copy { copy_name(&name) } else { name }
    }

    /// Whether the open segment should end early because it takes too much of the disk.
    pub(crate) fn is_oversized(&self) -> bool {
        let Some(open) = self.open.last() else { return false };
        self.space.is_oversized(open.length, open.duration_micros.unwrap_or(0))
            || open.is_fallback && open.duration_micros >= Some(FALLBACK_SEGMENT_MICROS)
    }

    /// Whether the open segment should end early because its name no longer leads to it. It still takes the frames up to
    /// the next keyframe, which no other file could use.
    pub(crate) fn is_displaced(&self) -> bool {
        self.open.last().is_some_and(|open| open.is_displaced)
    }

    /// After an error the open segment is complete as far as it was written, and the remaining events are dropped.
    pub(crate) fn write(&mut self, template: &FileTemplate, events: Vec<RecordingEvent>) -> Result<(), WriteError> {
        self.context.faults.get().inspect(|faults| faults.delay());
        let written = events.into_iter().try_for_each(|event| match event {
            RecordingEvent::Begin { start, header } => self.begin(template, start, &header),
            RecordingEvent::Part { bytes, duration_micros } => {
                let appended = self.append_part(self.open.len().saturating_sub(1), &bytes, duration_micros);
                self.update_mark(template).and(appended)
            }
            RecordingEvent::LatePart { bytes, duration_micros } => self.append_part(0, &bytes, duration_micros),
            RecordingEvent::End { duration_micros } => {
                self.close_oldest(Some(duration_micros));
                Ok(())
            }
        });
        written.inspect_err(|_| self.close_all())
    }

    fn begin(&mut self, template: &FileTemplate, start: WallClock, header: &[u8]) -> Result<(), WriteError> {
        self.mark_gap(start.unix_micros());
        let access =
            self.context.files.config.load().path(&self.path).map(|(_, path)| path.record.access).unwrap_or_default();
        let mut attempt = 0;
        let (name, file) = loop {
            let name = self.name(template, start, attempt);
            attempt += 1;
            self.space.admit(&name, 0, 0)?;
            // The cleaner may remove a folder between its creation and the file's.
            let is_transient =
                |error: &io::Error| matches!(error.kind(), ErrorKind::AlreadyExists | ErrorKind::NotFound);
            let create = || create(Path::new(&template.root(None).folder), Path::new(&name), access);
            match self.context.files.index.change(template, &name, FileChange::Create, create) {
                Ok(file) => break (name, file),
                Err(error) if is_transient(&error) && attempt < NAME_ATTEMPTS => {}
                Err(error) => return Err(WriteError::Io { file: name, error }),
            }
        };
        self.context.files.add_open(template, &self.path, &name, start.unix_micros());
        self.context.metrics.open_segments.inc();
        let mut open = OpenSegment {
            name,
            start_micros: start.unix_micros(),
            file: SyncedFile::new(file),
            index: FragmentIndex::of_header(header),
            length: 0,
            duration_micros: None,
            marker: None,
            is_fallback: false,
            is_displaced: false,
        };
        let appended = open.append(header, &self.context);
        self.open.push(open);
        appended
    }

    fn append_part(&mut self, index: usize, bytes: &[u8], duration_micros: i64) -> Result<(), WriteError> {
        let Some(open) = self.open.get_mut(index) else { return Ok(()) };
        if open.is_deleted() {
            return Err(WriteError::Deleted { file: open.name.clone() });
        }
        let was_displaced = open.is_displaced;
        open.is_displaced = open.has_lost_name();
        if open.is_displaced && !was_displaced {
            info!(path = %self.path, file = open.name, "the open segment was moved or hidden: a new one begins");
        }
        self.space.admit(&open.name, open.length, bytes.len() as u64)?;
        let offset = open.length;
        open.append(bytes, &self.context)?;
        if let Some(index) = &mut open.index {
            index.add_part(offset, bytes);
        }
        if open.duration_micros.replace(duration_micros).is_none() {
            open.marker = OpenMarker::create(&self.context.files.data_folder, &self.path, &open.name);
            self.gap_marker = None;
            debug!(path = %self.path, file = open.name, "segment created");
            if !self.is_copy && !open.is_displaced {
                self.context.hooks.segment_created(&self.path, &file_names::native(&open.name));
            }
        }
        Ok(())
    }

    /// A segment without a part gets no mark, because it will be removed.
    fn update_mark(&mut self, template: &FileTemplate) -> Result<(), WriteError> {
        let is_fallback = self.space.is_fallback;
        while !is_fallback && let Some((file, _)) = self.recent_fallbacks.pop() {
            self.context.files.set_fallback(template, &file, false).map_err(|error| WriteError::Io { file, error })?;
        }
        if let Some(open) =
            self.open.last_mut().filter(|open| open.is_fallback != is_fallback && open.duration_micros.is_some())
            && !open.is_displaced
        {
            let marked = self.context.files.set_fallback(template, &open.name, is_fallback);
            marked.map_err(|error| WriteError::Io { file: open.name.clone(), error })?;
            open.is_fallback = is_fallback;
        }
        Ok(())
    }

    /// Notes where the stored footage ends, unless a marker already tells.
    fn mark_gap(&mut self, date: i64) {
        if !self.is_copy && self.gap_marker.is_none() && self.open.iter().all(|open| open.marker.is_none()) {
            self.gap_marker = OpenMarker::for_gap(&self.context.files.data_folder, &self.path, date);
        }
    }

    fn close_all(&mut self) {
        (0..self.open.len()).for_each(|_| self.close_oldest(None));
    }

    /// Closes a segment, or removes it if it has no part. `None` uses the duration of the written parts.
    fn close_oldest(&mut self, duration_micros: Option<i64>) {
        let Some(open) = self.open.drain(..self.open.len().min(1)).next() else { return };
        let duration_micros = duration_micros.or(open.duration_micros);
        let is_gone = open.is_deleted() || open.has_lost_name();
        let closed = match duration_micros {
            Some(micros) => open.complete(micros),
            // The name may be another file's by now.
            None if is_gone => Ok(()),
            None => fs::remove_file(&open.name),
        };
        // Readers then measure the file by its parts.
        if let Err(error) = closed {
            debug!(path = %self.path, file = open.name, "cannot complete a segment: {error}");
        }
        self.mark_gap(open.start_micros.saturating_add(duration_micros.unwrap_or(0)));
        let OpenSegment { name, file, marker, is_fallback, .. } = open;
        drop((file, marker));
        self.context.files.open.lock().remove(&name);
        if is_fallback {
            self.recent_fallbacks.push((name.clone(), Instant::now()));
        }
        self.context.metrics.open_segments.dec();
        if !is_gone && let Some(micros) = duration_micros {
            self.context.metrics.segments.inc();
            self.context.announce_completed(&self.path, &name, micros);
        }
    }
}

impl Drop for SegmentWriter {
    /// A segment is still open only after a panic.
    fn drop(&mut self) {
        self.close_all();
    }
}

impl OpenSegment {
    fn append(&mut self, bytes: &[u8], context: &WriteContext) -> Result<(), WriteError> {
        self.file.append(bytes).map_err(|error| WriteError::Io { file: self.name.clone(), error })?;
        self.length += bytes.len() as u64;
        context.metrics.bytes.inc_by(bytes.len() as u64);
        Ok(())
    }

    fn is_deleted(&self) -> bool {
        sys::fs::is_deleted(&self.file)
    }

    /// Whether it or a folder above it was renamed, or covered by a mount. A folder that cannot be read proves neither.
    fn has_lost_name(&self) -> bool {
        let name = Path::new(&self.name);
        !sys::fs::is_named(&self.file, name) && name.try_exists().is_ok()
    }

    /// Truncates the remains of a failed write, and adds the duration and the index.
    fn complete(&self, duration_micros: i64) -> io::Result<()> {
        if (&*self.file).stream_position()? > self.length {
            self.file.set_len(self.length)?;
        }
        if let Some(index) = &self.index {
            complete_mp4(&self.file, duration_micros, index)?;
        }
        Ok(())
    }
}

/// Fills in the duration of a file that ends with a whole part, and appends its index.
pub(super) fn complete_mp4(mut file: &File, duration_micros: i64, index: &FragmentIndex) -> io::Result<()> {
    let (offset, duration) = mp4::duration_field(duration_micros);
    file.seek(SeekFrom::Start(offset))?;
    file.write_all(&duration)?;
    let length = file.seek(SeekFrom::End(0))?;
    // On a full disk the file stays valid without an index.
    file.write_all(&index.to_bytes()).or_else(|error| file.set_len(length).and(Err(error)))
}

fn create(root: &Path, file: &Path, access: ReadAccess) -> io::Result<File> {
    if let Some(folder) = file.parent() {
        sys::fs::create_folders(folder, access)?;
        file_names::check_case(root, folder)?;
    }
    sys::fs::file_for(access).create_new(true).open(file)
}

pub(super) fn advice(error: &io::Error) -> &'static str {
    // This error has no `ErrorKind` of its own.
    if sys::descriptors::are_exhausted(error) {
        return "raise the limit of open files (systemd: LimitNOFILE; Docker: --ulimit nofile)";
    }
    match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "free some space, or lower `recordDeleteAfter`",
        ErrorKind::InvalidFilename => "rename the path, or change `recordPath`",
        ErrorKind::FileTooLarge => "lower `recordSegmentDuration`",
        _ => "set `recordPath` to a folder that this node's user can write",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_names_the_limit_of_open_files() {
        const EMFILE: i32 = 24;
        let has_limit = sys::descriptors::limit().is_some();
        assert_eq!(advice(&io::Error::from_raw_os_error(EMFILE)).contains("limit of open files"), has_limit);
        assert!(advice(&ErrorKind::PermissionDenied.into()).contains("`recordPath`"));
    }
}
