//! Completes the segments that a killed node left open, and runs their hook. Blocks.
//!
//! Nodes may share a folder of recordings, so an unfinished file there may belong to a running recorder. Each node
//! therefore notes its own open segments in its data folder.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::PathBuf;
use std::sync::Arc;

use tracing::{debug, info, warn};
use uuid::Uuid;
use weft_base::clock::unix_micros;
use weft_base::state::DataFolder;
use weft_base::state::files::OPEN_SEGMENTS;
use weft_base::sys;
use weft_cluster::task::spawn_blocking;
use weft_proto::id::PathName;
use weft_proto::mp4::{FragmentIndex, Movie};
use weft_proto::recording::is_copy;

use super::WriteContext;
use super::writer::complete_mp4;
use crate::files::SegmentReader;

/// A file that names an open segment: the path, a line feed, and the segment's file name. Removed when dropped.
///
/// Between two segments, the name is an empty line, and the date at which the footage ends follows it.
pub(super) struct OpenMarker(PathBuf);

impl OpenMarker {
    /// Returns `None` if the data folder cannot be written. Recording does not depend on it.
    pub(super) fn create(data_folder: &DataFolder, path: &PathName, file: &str) -> Option<Self> {
        let folder = data_folder.writable(OPEN_SEGMENTS)?;
        // Usually it exists.
        let _ = fs::create_dir(&folder);
        let marker = Self(folder.join(Uuid::new_v4().to_string()));
        let created = sys::fs::private_file().create_new(true).open(&marker.0);
        let written = created.and_then(|mut created| created.write_all(format!("{path}\n{file}").as_bytes()));
        written.inspect_err(|error| debug!(%path, file, "cannot note an open segment: {error}")).ok().map(|()| marker)
    }

    /// Marks a recorder that has stored nothing since `date`.
    pub(super) fn for_gap(data_folder: &DataFolder, path: &PathName, date: i64) -> Option<Self> {
        Self::create(data_folder, path, &format!("\n{date}"))
    }
}

impl Drop for OpenMarker {
    fn drop(&mut self) {
        // A marker that remains only repeats a hook after the next start.
        let _ = fs::remove_file(&self.0);
    }
}

/// Starts completing the segments of the previous process. Call it before any recorder starts.
pub(super) fn start(context: Arc<WriteContext>) {
    // Markers that cannot be removed would run their hooks at every start.
    let Some(folder) = context.files.data_folder.writable(OPEN_SEGMENTS) else { return };
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let markers: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    if !markers.is_empty() {
        spawn_blocking(move || markers.into_iter().for_each(|name| recover(&OpenMarker(name), &context)));
    }
}

fn recover(marker: &OpenMarker, context: &WriteContext) {
    let text = fs::read_to_string(&marker.0).unwrap_or_default();
    let Some((Ok(path), file)) = text.split_once('\n').map(|(path, file)| (PathName::new(path), file)) else { return };
    let footage_end = match file.strip_prefix('\n') {
        Some(date) => date.parse().ok(),
        None => recover_segment(&path, file, context),
    };
    if let Some(date) = footage_end
        && context.files.config.load().record(&path).enabled
    {
        context.files.gaps.note_crash(&path, date);
    }
}

/// Returns the date at which the segment ends, unless it is a copy.
fn recover_segment(path: &PathName, file: &str, context: &WriteContext) -> Option<i64> {
    match complete(file) {
        Ok(micros @ 1..) => {
            info!(%path, file, "completed a segment that was open when the node ended");
            context.announce_completed(path, file, micros);
            if is_copy(file) { None } else { end_of(file, micros) }
        }
        Err(error) if error.kind() != ErrorKind::NotFound => {
            warn!(%path, file, "cannot complete a segment that was open when the node ended: {error}");
            None
        }
        // It has no part, or has been deleted.
        _ => None,
    }
}

/// After a power cut, the time of the last write may be later than the last frame.
fn end_of(file: &str, duration_micros: i64) -> Option<i64> {
    match SegmentReader::open(file).ok()?.header_start_micros() {
        Some(start) => Some(start.saturating_add(duration_micros)),
        None => Some(unix_micros(fs::metadata(file).ok()?.modified().ok()?)),
    }
}

/// Drops a partly written part and adds the duration and the index. Returns the duration.
fn complete(name: &str) -> io::Result<i64> {
    let mut reader = SegmentReader::open(name)?;
    let file = File::options().write(true).open(name)?;
    let modified = file.metadata()?.modified()?;
    let duration_micros = if reader.is_transport_stream()? {
        file.set_len(reader.packets_end())?;
        reader.transport_duration_micros()?
    } else {
        let header = reader.header()?;
        let parse = || Movie::parse(&header).map_err(io::Error::other);
        let (mut movie, mut index) = (parse()?, FragmentIndex::new(parse()?));
        if movie.duration_micros > 0 {
            return Ok(movie.duration_micros);
        }
        let (end, duration_micros) =
            reader.measure(&mut movie, |fragment, samples| index.add(fragment.offset, samples))?;
        // The header counts milliseconds. Rounding up keeps all that was listed before.
        let duration_micros = (duration_micros + 999) / 1000 * 1000;
        // Other damage is left as it is, because tools may recover what follows it.
        if duration_micros > 0 && reader.is_unfinished_fragment(end)? {
            file.set_len(end)?;
            complete_mp4(&file, duration_micros, &index)?;
        }
        duration_micros
    };
    // Retention may go by this time.
    file.set_modified(modified)?;
    Ok(duration_micros)
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use weft_media::testing::cam;

    use super::*;
    use crate::testing::Disk;

    #[actix::test]
    async fn kill_after_any_event_leaves_a_gap() {
        for count in 1.. {
            let disk = Disk::new("paths: {cam: {record: yes}}");
            // The gap lasts until the next start, so the footage must be older than that.
            let start = unix_micros(SystemTime::now()) - 60_000_000;
            let events = disk.events_at(start);
            let Some(written) = events.get(..count) else { break };
            let mut writer = disk.writer();
            disk.write(&mut writer, written).unwrap();
            std::mem::forget(writer);

            let markers = fs::read_dir(disk.context.files.data_folder.writable(OPEN_SEGMENTS).unwrap()).unwrap();
            markers.for_each(|entry| recover(&OpenMarker(entry.unwrap().path()), &disk.context));
            let starts: Vec<_> = disk.context.files.gaps.of(&cam()).iter().map(|gap| gap.dates.start).collect();
            assert_eq!(starts, [start + (count as i64 - 1).min(3) * 1_000_000], "after {count} events");
        }
    }
}
