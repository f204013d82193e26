//! The HLS media playlist (RFC 8216) of an interval of recordings.
//!
//! Players reload a growing playlist, and its entries must not change. Where two runs overlap, the earlier one is
//! therefore kept whole, and the later one joins with the chunk that contains that end.

use core::fmt::Write as _;
use core::ops::Range;

use super::TRACK_LAG_MICROS_MAX;
use super::chunk::{Chunk, ChunkIndex};
use super::run::SegmentSummary;
use crate::hls::DateRange;
use crate::media::TimedMessage;
use crate::time::{CivilTime, WallClock};
use crate::ts::PesStart;

/// Collects the chunks of an interval, run by run and file by file.
#[derive(Debug)]
pub struct RecordedPlaylist {
    interval: Range<i64>,
    entries: Vec<PlaylistEntry>,
    /// In a sliding playlist, the date before which no listed chunk begins.
    listed_from_micros: Option<i64>,
    /// The number of entries before that. They still count for the numbers and times of the others.
    expired: usize,
    /// The sum of their durations.
    position_micros: i64,
    /// The file of the last entry.
    previous: Option<ListedFile>,
    /// Whether the next entry is the first of its run.
    begins_run: bool,
    gaps: Vec<Range<i64>>,
    date_ranges: Vec<DateRange>,
}

#[derive(Debug)]
struct PlaylistEntry {
    chunk: Chunk,
    /// In Unix time.
    dates: Range<i64>,
    begins_file: bool,
    is_discontinuous: bool,
    has_new_tracks: bool,
}

#[derive(Debug)]
struct ListedFile {
    summary: SegmentSummary,
    origin: Option<PesStart>,
    shift_micros: i64,
}

/// The lowest target duration. It must not change while the playlist grows, so it allows for longer groups.
const TARGET_SECONDS_MIN: i64 = 4;

/// The timestamps of two MPEG-TS files continue each other if they are off by at most this.
const CONTINUOUS_MICROS: u64 = 1_000_000;

/// A cue repeats or ends one of the last few. Comparing it with all would take the square of the interval.
const RELATED_CUES_MAX: usize = 64;

impl RecordedPlaylist {
    /// Creates an empty playlist for an interval in Unix time.
    pub const fn new(interval: Range<i64>) -> Self {
        Self {
            interval,
            entries: Vec::new(),
            listed_from_micros: None,
            expired: 0,
            position_micros: 0,
            previous: None,
            begins_run: true,
            gaps: Vec::new(),
            date_ranges: Vec::new(),
        }
    }

    /// Makes it a live playlist, which leaves out the chunks that begin before a date. Call it before adding any.
    pub const fn slide_to(&mut self, micros: i64) {
        self.listed_from_micros = Some(micros);
    }

    /// Announces the files of the next run.
    pub const fn begin_run(&mut self) {
        self.begins_run = true;
    }

    /// Whether a file of the current run can add chunks.
    pub fn needs(&self, file: &SegmentSummary) -> bool {
        !self.is_complete() && (!self.begins_run || file.end_micros() > self.covered_micros())
    }

    /// Adds a file's chunks. The last one is left out unless the file `is_finished`, because it still grows.
    pub fn add(&mut self, file: &SegmentSummary, index: &ChunkIndex, is_finished: bool) {
        let date = |micros: i64| file.start_micros.saturating_add(micros);
        let covered = self.covered_micros();
        let first =
            index.cuts.iter().rposition(|cut| self.begins_run && cut.is_random_access && date(cut.micros) <= covered);
        let cuts = &index.cuts[first.unwrap_or(0)..];
        let previous = self.previous.as_ref();
        let has_new_tracks = previous.is_none_or(|it| it.summary.tracks_checksum != file.tracks_checksum);
        let continued = previous.filter(|it| !self.begins_run && it.is_continued_by(index));
        let is_discontinuous = previous.is_some() && (has_new_tracks || continued.is_none());
        let shift_micros = match continued.filter(|_| file.link.is_some()) {
            Some(previous) => previous.shift_micros.saturating_add(file.micros_after(&previous.summary)),
            // Samples of other tracks may precede the cut, and MP4 has no negative times.
            None => (self.position_micros + TRACK_LAG_MICROS_MAX).saturating_sub(cuts[0].micros),
        };
        for (number, cut) in cuts.iter().enumerate() {
            let (end_offset, end_micros, to) = match cuts.get(number + 1) {
                Some(next) => (next.fragment.end, next.micros, next.micros),
                None if is_finished => (index.end_offset, file.duration_micros.max(cut.micros + 1000), i64::MAX),
                None => break,
            };
            let (bytes, dates) = (cut.fragment.start..end_offset, date(cut.micros)..date(end_micros));
            if dates.start >= self.interval.end || bytes.is_empty() {
                break;
            }
            let begins_file = number == 0;
            if core::mem::take(&mut self.begins_run) && !self.entries.is_empty() && covered < dates.start {
                self.gaps.push(covered..dates.start);
            }
            self.position_micros = self.position_micros.saturating_add(end_micros - cut.micros).min(i64::MAX / 2);
            if self.listed_from_micros.is_some_and(|micros| dates.start < micros) {
                self.expired = self.entries.len() + 1;
            }
            self.entries.push(PlaylistEntry {
                chunk: Chunk { file_micros: file.start_micros, bytes, micros: cut.micros..to, shift_micros },
                dates,
                begins_file,
                is_discontinuous: begins_file && is_discontinuous,
                has_new_tracks: begins_file && has_new_tracks,
            });
            if begins_file {
                self.previous = Some(ListedFile { summary: file.clone(), origin: index.origin, shift_micros });
            }
        }
    }

    /// Adds cues of SCTE-35, in the order of their dates. Each one's tag precedes the chunk that has its date.
    pub fn add_cues(&mut self, cues: &[TimedMessage]) {
        for cue in cues {
            let earlier = Vec::from_iter(&self.date_ranges[self.date_ranges.len().saturating_sub(RELATED_CUES_MAX)..]);
            let range = DateRange::new(&cue.content.payload, cue.date, &earlier);
            self.date_ranges.extend(range);
        }
    }

    /// Whether its chunks reach the end of the interval.
    pub fn is_complete(&self) -> bool {
        self.covered_micros() >= self.interval.end
    }

    /// The number of listed chunks.
    pub const fn chunk_count(&self) -> usize {
        self.entries.len() - self.expired
    }

    /// The dates from its first chunk to the end of its last, unless it is empty.
    pub fn dates(&self) -> Option<Range<i64>> {
        Some(self.entries.first()?.dates.start..self.entries.last()?.dates.end)
    }

    /// The intervals between its chunks that have no footage.
    pub fn gaps(&self) -> impl Iterator<Item = Range<i64>> {
        self.gaps.iter().cloned()
    }

    /// The highest bit rate of a chunk. Short ones count as a second, because a keyframe alone would distort it.
    pub fn peak_bits_per_second(&self) -> u64 {
        let rate = |entry: &PlaylistEntry| {
            let micros = entry.dates.end.abs_diff(entry.dates.start).max(1_000_000);
            (entry.chunk.bytes.end - entry.chunk.bytes.start).saturating_mul(8_000_000) / micros
        };
        self.entries.iter().map(rate).max().unwrap_or(0)
    }

    /// Writes the playlist. `uri` names a chunk, and `map_uri` its initialisation segment, if the format has one.
    pub fn write(
        &self,
        has_ended: bool,
        uri: impl Fn(&Chunk) -> String,
        map_uri: impl Fn(&Chunk) -> Option<String>,
    ) -> String {
        let (expired, listed) = self.entries.split_at(self.expired);
        let mut out = self.head();
        let expired_until = expired.last().map_or(i64::MIN, |entry| entry.dates.end);
        let mut ranges = self.date_ranges.iter().filter(|range| range.date().unix_micros() >= expired_until).peekable();
        // The first entry may need the map of one that has expired. Its URI must not change.
        let mut described = expired.iter().rfind(|entry| entry.has_new_tracks);
        // Writing to a string cannot fail.
        for (index, entry) in listed.iter().enumerate() {
            if entry.is_discontinuous {
                out += "#EXT-X-DISCONTINUITY\n";
            }
            if entry.has_new_tracks {
                described = Some(entry);
            }
            if let Some(map) = described.take().and_then(|entry| map_uri(&entry.chunk)) {
                let _ = writeln!(out, "#EXT-X-MAP:URI=\"{map}\"");
            }
            if entry.begins_file || index == 0 {
                let CivilTime { year, month, day, hour, minute, second, micros } =
                    CivilTime::in_utc(WallClock::from_unix_micros(entry.dates.start));
                let date =
                    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{:03}Z", micros / 1000);
                let _ = writeln!(out, "#EXT-X-PROGRAM-DATE-TIME:{date}");
            }
            while let Some(range) = ranges.next_if(|range| range.date().unix_micros() < entry.dates.end) {
                let _ = writeln!(out, "{}", range.line());
            }
            let _ = writeln!(out, "#EXTINF:{:.5},\n{}", entry.micros() as f64 / 1e6, uri(&entry.chunk));
        }
        if has_ended {
            out += "#EXT-X-ENDLIST\n";
        }
        out
    }

    /// The tags before the first entry.
    fn head(&self) -> String {
        let longest = self.entries.iter().map(PlaylistEntry::micros).max().unwrap_or(0);
        let target = (longest.saturating_add(500_000) / 1_000_000).max(TARGET_SECONDS_MIN);
        let sequence = self.expired;
        let kind = if self.listed_from_micros.is_some() {
            let discontinuities = self.entries[..sequence].iter().filter(|entry| entry.is_discontinuous).count();
            format!("#EXT-X-DISCONTINUITY-SEQUENCE:{discontinuities}")
        } else {
            let hidden = self.dates().map_or(0, |dates| self.interval.start.saturating_sub(dates.start).max(0));
            format!("#EXT-X-PLAYLIST-TYPE:EVENT\n#EXT-X-START:TIME-OFFSET={:.3},PRECISE=YES", hidden as f64 / 1e6)
        };
        format!("#EXTM3U\n#EXT-X-VERSION:6\n#EXT-X-TARGETDURATION:{target}\n#EXT-X-MEDIA-SEQUENCE:{sequence}\n{kind}\n")
    }

    fn covered_micros(&self) -> i64 {
        self.entries.last().map_or(self.interval.start, |last| last.dates.end)
    }
}

impl PlaylistEntry {
    const fn micros(&self) -> i64 {
        self.dates.end.saturating_sub(self.dates.start)
    }
}

impl ListedFile {
    /// MPEG-TS files have no link, so those of a new recorder may look like the same run.
    fn is_continued_by(&self, next: &ChunkIndex) -> bool {
        let elapsed = next.origin.zip(self.origin).map(|(next, own)| next.micros_after(own));
        elapsed.is_none_or(|micros| micros.abs_diff(self.summary.duration_micros) <= CONTINUOUS_MICROS)
    }
}
