//! Lists the footage that this node failed to store, or deleted before its time. Times are Unix microseconds.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::sleep;
use utoipa::ToSchema;
use weft_base::clock::{from_unix_micros, rfc3339_millis, unix_micros};
use weft_base::state::files::RECORDING_GAPS;
use weft_base::state::{DataFolder, StateFile};
use weft_base::text::length;
use weft_cluster::task::spawn_blocking;
use weft_problems::{ProblemCode, SubjectKind};
use weft_proto::id::PathName;

use super::LocalFiles;
use crate::limits::{RECORDING_GAP_PATHS_MAX, RECORDING_GAPS_PER_PATH_MAX};
use crate::problems::replace;

/// A gap of up to this length is not worth reporting.
pub(crate) const GAP_MICROS_MIN: i64 = 2_000_000;

const HOUR: i64 = 3_600_000_000;
const DAY: i64 = 24 * HOUR;

/// After a start, sources need this long to connect and to send a keyframe.
pub(crate) const RECONNECT_MICROS: i64 = 30_000_000;

/// A recorder that has ended this recently when the node stops has ended because of that.
const STOPPING_MICROS: i64 = 60_000_000;

/// A full disk changes the list every few seconds, and each write is synced.
const SAVE_PAUSE: Duration = Duration::from_secs(10);

const REPORT_EVERY: Duration = Duration::from_secs(1);

/// The reason why footage is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum GapCause {
    /// The disk did not take the frames in time.
    DiskSlow,
    /// The disk had no space.
    DiskFull,
    /// The file could not be written.
    WriteFailed,
    /// The conversion of audio fell behind.
    ConversionSlow,
    /// The `recordFormat` cannot carry the stream.
    FormatUnfit,
    /// The node was not running.
    NodeOff,
    /// The footage was deleted before it expired, to make space.
    Evicted,
    /// A later release has noted the cause.
    #[serde(other)]
    Unknown,
}

/// An interval whose footage a node lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FootageGap {
    /// The dates of the missing footage.
    pub dates: Range<i64>,
    /// Why it is missing.
    pub cause: GapCause,
    /// When the last of it was lost.
    pub noted_at: i64,
}

/// The gaps of all paths.
pub(crate) struct GapLog {
    file: StateFile<KnownGaps>,
    known: Mutex<KnownGaps>,
    /// The latest recorders that have ended, oldest first: when they did, and the date of their last frame.
    ended: Mutex<Vec<(i64, PathName, i64)>>,
    has_changed: Notify,
}

/// The content of the file.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct KnownGaps {
    /// By the name that the path had, in the order in which they were noted.
    paths: BTreeMap<String, Vec<FootageGap>>,
    /// By folder, when its disk last lost half of its footage, and a description of that.
    disks: BTreeMap<String, (i64, String)>,
}

impl GapCause {
    /// A clause for people.
    pub const fn reason(self) -> &'static str {
        match self {
            Self::DiskSlow => "the disk was too slow",
            Self::DiskFull => "the disk was full",
            Self::WriteFailed => "the disk could not be written",
            Self::ConversionSlow => "the audio conversion was too slow",
            Self::FormatUnfit => "the recording format cannot carry the stream",
            Self::NodeOff => "the server was not running",
            Self::Evicted => "the footage was deleted early to make space",
            Self::Unknown => "the cause is unknown",
        }
    }
}

impl GapLog {
    /// Blocks.
    pub(super) fn load(folder: &DataFolder) -> Self {
        let file = StateFile::<KnownGaps>::new(folder, RECORDING_GAPS);
        let mut known = file.load().unwrap_or_default();
        let has_changed = Notify::new();
        for gap in known.paths.values_mut().flatten().filter(|gap| gap.dates.end == i64::MAX) {
            gap.dates.end = now() + RECONNECT_MICROS;
            has_changed.notify_one();
        }
        Self { file, known: Mutex::new(known), ended: Mutex::default(), has_changed }
    }

    /// Adds a gap, or extends the one that it continues.
    pub(crate) fn note(&self, path: &PathName, dates: Range<i64>, cause: GapCause) {
        if dates.is_empty() {
            return;
        }
        let noted_at = now();
        let paths = &mut self.known.lock().paths;
        let gaps = paths.entry(path.to_string()).or_default();
        // A disk that stays full gets one entry a day, so that its deletions do not push out the other gaps.
        let is_continued = |last: &&mut FootageGap| match cause {
            GapCause::Evicted => last.noted_at / DAY == noted_at / DAY,
            _ => last.dates.start <= dates.start && dates.start <= last.dates.end,
        };
        match gaps.iter_mut().rfind(|gap| gap.cause == cause).filter(is_continued) {
            Some(last) => {
                // While a gap lasts, it includes the frames that are about to be written, so its end may move back.
                let end = if cause == GapCause::Evicted { last.dates.end.max(dates.end) } else { dates.end };
                last.dates = last.dates.start.min(dates.start)..end;
                last.noted_at = noted_at;
            }
            None => gaps.push(FootageGap { dates, cause, noted_at }),
        }
        gaps.drain(..gaps.len().saturating_sub(RECORDING_GAPS_PER_PATH_MAX));
        if paths.len() > RECORDING_GAP_PATHS_MAX
            && let Some((oldest, _)) = paths.iter().min_by_key(|(_, gaps)| gaps.last().map(|gap| gap.noted_at))
        {
            paths.remove(&oldest.clone());
        }
        self.has_changed.notify_one();
    }

    /// Adds the time since the last frame that the previous process has stored.
    pub(crate) fn note_crash(&self, path: &PathName, last_date: i64) {
        self.note(path, last_date..now() + RECONNECT_MICROS, GapCause::NodeOff);
    }

    /// Reports the last frame of a recorder that ends while the node drains.
    pub(crate) fn note_end(&self, path: &PathName, last_date: i64) {
        let now = now();
        let mut ended = self.ended.lock();
        let outdated = ended.partition_point(|(at, ..)| *at < now - STOPPING_MICROS);
        ended.drain(..outdated);
        ended.push((now, path.clone(), last_date));
    }

    /// Reports that a disk has lost half of its footage.
    pub(crate) fn note_shrunk_disk(&self, folder: &str, description: String) {
        self.known.lock().disks.insert(folder.to_owned(), (now(), description));
        self.has_changed.notify_one();
    }

    pub(crate) fn of(&self, path: &PathName) -> Vec<FootageGap> {
        self.known.lock().paths.get(path.as_str()).cloned().unwrap_or_default()
    }

    /// Begins a gap for each path that was being recorded, which the next start ends, and saves the list. Blocks.
    pub(crate) fn close(&self) {
        for (at, path, last_date) in std::mem::take(&mut *self.ended.lock()) {
            if at >= now() - STOPPING_MICROS {
                self.note(&path, last_date..i64::MAX, GapCause::NodeOff);
            }
        }
        self.save();
    }

    fn save(&self) {
        let known = self.known.lock().clone();
        if !known.paths.is_empty() || !known.disks.is_empty() {
            self.file.save(&known);
        }
    }
}

impl LocalFiles {
    /// Saves the list of gaps after changes, until the node stops.
    pub(crate) async fn save_gaps(self: Arc<Self>) {
        loop {
            self.gaps.has_changed.notified().await;
            let files = self.clone();
            // A panic has been logged.
            let _ = spawn_blocking(move || files.gaps.save()).await;
            sleep(SAVE_PAUSE).await;
        }
    }

    /// Keeps the recent losses in the list of problems, until the node stops.
    pub(crate) async fn report_gaps(self: Arc<Self>) {
        loop {
            self.report_recent_gaps(now());
            sleep(REPORT_EVERY).await;
        }
    }

    fn report_recent_gaps(&self, now: i64) {
        let config = self.config.load();
        // A stop has been decided or noticed, and `deleteOldest` is a choice.
        let is_fault = |gap: &&FootageGap| {
            (0..HOUR).contains(&(now - gap.noted_at))
                && !matches!(gap.cause, GapCause::NodeOff | GapCause::Evicted)
                && gap.dates.end.saturating_sub(gap.dates.start) > GAP_MICROS_MIN
        };
        let mut of_paths = BTreeMap::new();
        let mut known = self.gaps.known.lock();
        for (name, gaps) in &known.paths {
            let Some(FootageGap { dates, cause, .. }) = gaps.iter().rfind(is_fault) else { continue };
            let Ok(name) = PathName::new(name) else { continue };
            let lost = length(Duration::from_micros(dates.end.abs_diff(dates.start)));
            let start = rfc3339_millis(from_unix_micros(dates.start));
            let camera = config.paths.camera_of(&name, dates.start).to_string();
            let cause = format!("{lost} of {camera} from {start} were not stored, because {}", cause.reason());
            of_paths.insert(camera, cause);
        }
        known.disks.retain(|_, (at, _)| now - *at < DAY);
        let of_disks = known.disks.iter().map(|(folder, (_, cause))| (folder.clone(), cause.clone())).collect();
        drop(known);
        // While a gap grows, the stop is the problem.
        of_paths.retain(|path, _| self.problems.get(ProblemCode::NotRecorded, path).is_none());
        let remedy = "`weft recordings gaps` lists the gaps; this problem ends an hour after the last one";
        replace(&self.problems, ProblemCode::FootageGap, SubjectKind::Path, of_paths, remedy);
        let remedy = "find out what else has filled the disk; this problem ends after a day";
        replace(&self.problems, ProblemCode::FootageEvicted, SubjectKind::File, of_disks, remedy);
    }
}

fn now() -> i64 {
    unix_micros(SystemTime::now())
}

#[cfg(test)]
mod tests {
    use weft_media::testing::cam;

    use super::*;
    use crate::testing::Disk;

    const SECOND: i64 = 1_000_000;

    #[test]
    fn list_is_bounded_and_outlasts_a_stop() {
        let folder = tempfile::tempdir().unwrap();
        let load = || GapLog::load(&DataFolder::at(folder.path()));
        let log = load();
        for minute in 0..500 {
            let start = minute * 60 * SECOND;
            for seconds in [5, 10] {
                log.note(&cam(), start..start + seconds * SECOND, GapCause::DiskFull);
            }
        }
        log.note_end(&cam(), now());
        log.close();
        let gaps = load().of(&cam());
        let [.., full, off] = &gaps[..] else { panic!("{gaps:?}") };
        assert_eq!((gaps.len(), full.dates.end - full.dates.start), (RECORDING_GAPS_PER_PATH_MAX, 10 * SECOND));
        assert!(off.cause == GapCause::NodeOff && off.dates.end <= now() + RECONNECT_MICROS);
    }

    #[actix::test]
    async fn recent_losses_are_problems() {
        let disk = Disk::new("paths: {cam: {record: yes}}");
        let files = &disk.context.files;
        let counts_after = |micros| {
            files.report_recent_gaps(now() + micros);
            [ProblemCode::FootageGap, ProblemCode::FootageEvicted].map(|code| files.problems.count_raised(code))
        };
        files.gaps.note(&cam(), 0..SECOND, GapCause::DiskSlow);
        files.gaps.note(&cam(), 0..DAY, GapCause::Evicted);
        assert_eq!(counts_after(0), [0, 0]);
        files.gaps.note(&cam(), 0..3 * SECOND, GapCause::DiskSlow);
        files.gaps.note_shrunk_disk("r", "all is gone".into());
        assert_eq!([0, HOUR, DAY].map(counts_after), [[1, 1], [0, 1], [0, 0]]);
    }
}
