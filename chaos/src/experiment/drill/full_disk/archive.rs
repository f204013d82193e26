//! Fills the disk with old segments, and lists the segments on it and in the storage.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use jiff::Timestamp;

use super::step::NAMES;

/// The space for footage. `recordMinFree` is as much again.
pub(super) const USABLE_BYTES: u64 = 3 << 20;

/// The old segments take all of that space, and reach back 20 days.
const SEGMENT_BYTES: u64 = 32 << 10;
const SEGMENTS: u64 = USABLE_BYTES / SEGMENT_BYTES;
const SPACING_SECONDS: u64 = 5 * 3600;

/// One second of black video in fragmented MP4, from ffmpeg.
const SAMPLE: &[u8] = include_bytes!("black.mp4");

/// Segments sort by their start.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SegmentFile {
    pub(super) start: Timestamp,
    /// Relative to the disk.
    pub(super) name: PathBuf,
}

/// The segments on the disk, with their sizes.
pub(super) type DiskListing = BTreeMap<SegmentFile, u64>;

impl SegmentFile {
    fn parse(name: &Path) -> Option<Self> {
        let mut fields = name.file_stem()?.to_str()?.split('-');
        let seconds = fields.next()?.parse().ok()?;
        let micros: i32 = fields.next()?.parse().ok()?;
        Some(Self { start: Timestamp::new(seconds, micros * 1000).ok()?, name: name.to_owned() })
    }
}

/// Writes the archives of the first two cameras, whose segments alternate in age.
pub(super) fn fill(disk: &Path) -> io::Result<()> {
    let mut content = segment_head();
    content.resize(SEGMENT_BYTES as usize, 0);
    let now = Timestamp::now().as_second().cast_unsigned();
    for number in 1..=SEGMENTS {
        let start = now - number * SPACING_SECONDS;
        let folder = disk.join("video").join(NAMES[number as usize % 2]);
        fs::create_dir_all(&folder)?;
        let mut file = File::create_new(folder.join(format!("{start}-000000.mp4")))?;
        file.write_all(&content)?;
        file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(start + 1))?;
    }
    Ok(())
}

/// The shell commands that do the same as [`fill`].
pub(super) fn fill_commands(disk: &str) -> String {
    let head: String = segment_head().iter().map(|byte| format!("\\{byte:o}")).collect();
    let [even, odd, ..] = NAMES;
    format!(
        "printf '{head}' > head.mp4
for n in $(seq {SEGMENTS}); do
  start=$(($(date +%s) - n * {SPACING_SECONDS}))
  folder={disk}/video/$([ $((n % 2)) = 0 ] && echo {even} || echo {odd})
  mkdir -p $folder
  cat head.mp4 /dev/zero | head -c {SEGMENT_BYTES} > $folder/$start-000000.mp4
  touch -d @$((start + 1)) $folder/$start-000000.mp4
done"
    )
}

pub(super) fn list_disk(disk: &Path) -> DiskListing {
    let describe = |file: &PathBuf| {
        let segment = SegmentFile::parse(file.strip_prefix(disk).ok()?)?;
        Some((segment, fs::metadata(file).ok()?.len()))
    };
    segments_below(disk).iter().filter_map(describe).collect()
}

/// The starts of the uploaded segments. Their keys end with `DAY/TIME_…`.
pub(super) fn list_storage(storage: &Path) -> BTreeSet<Timestamp> {
    let start_of = |file: &PathBuf| {
        let day = file.parent()?.file_name()?.to_str()?;
        let (time, _) = file.file_name()?.to_str()?.split_once('_')?;
        Timestamp::strptime("%F %H-%M-%S-%fZ %z", format!("{day} {time} +0000")).ok()
    };
    segments_below(storage).iter().filter_map(start_of).collect()
}

/// The sample, and the header of a `free` box that takes the rest of a segment.
fn segment_head() -> Vec<u8> {
    let padding = SEGMENT_BYTES as u32 - SAMPLE.len() as u32;
    [SAMPLE, &padding.to_be_bytes(), b"free"].concat()
}

fn segments_below(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.extension().is_some_and(|extension| extension == "mp4") {
            files.push(path);
        } else {
            files.extend(segments_below(&path));
        }
    }
    files
}
