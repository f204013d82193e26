//! Finds where a standby with the very same frames continues a path. Pure.
//!
//! Each track is lined up by the content of its last units. Video must be equal from a keyframe on, so that a decoder has
//! the references that the next frame expects. Where content repeats, as in silence or a still image, the arrival times
//! decide.

use std::collections::VecDeque;
use std::sync::Arc;

use weft_proto::bitstream::has_same_coded_data;
use weft_proto::media::{Track, TrackId, Tracks, Unit};

use super::Entry;
use super::lead::LeadingTrack;
use super::time_origin::signed;

/// The most that a standby may lag. Readers would wait for as long.
const LAG_MICROS_MAX: i64 = 2_000_000;

/// The most that two connections may differ in how they align their tracks.
const SKEW_MICROS_MAX: i64 = 1_000_000;

/// How many units of a track without keyframes are compared.
const COMPARED_UNITS: usize = 8;

/// How a standby's tracks continue those of a path.
#[derive(Debug)]
pub(super) struct Seam {
    /// Path time minus the standby's time, in microseconds.
    pub(super) offset_micros: i64,
    pub(super) tracks: Vec<TrackSeam>,
}

/// How one track continues. Times are in its ticks.
#[derive(Debug)]
pub(super) struct TrackSeam {
    /// Path time minus the standby's time.
    pub(super) offset: i64,
    /// The decode time that the path has reached.
    pub(super) last_dts: i64,
    /// The sequence number in the standby's log from which its units are new, if they could be lined up.
    pub(super) new_from: Option<u64>,
    /// The units that the path has, and a standby that lags has yet to send.
    pub(super) ahead: VecDeque<Arc<Entry>>,
}

/// The last units of a track that both logs have, as the lengths of the logs up to them.
#[derive(Clone, Copy, Debug)]
struct Overlap {
    path_end: usize,
    standby_end: usize,
    offset: i64,
}

/// The entries of one track in both logs.
struct TrackLogs<'a> {
    track: &'a Track,
    path: Vec<&'a Arc<Entry>>,
    standby: Vec<&'a Arc<Entry>>,
}

impl Seam {
    /// Compares two logs, each from its oldest entry on. Returns `None` if they are not the same stream.
    pub(super) fn find(path: &[Arc<Entry>], standby: &[Arc<Entry>]) -> Option<Self> {
        let tracks = &standby.last()?.tracks;
        let path = last_stretch(path, tracks)?;
        let standby = with_tracks(standby, tracks);
        let logs: Vec<TrackLogs<'_>> =
            tracks.iter().map(|(id, track)| TrackLogs::new(id, track, path, standby)).collect();

        let anchor = tracks.leading().map_or(0, |id| usize::from(id.0));
        let anchor_rate = logs[anchor].track.clock_rate;
        let by_arrival = time_zero(standby)?.saturating_sub(time_zero(path)?);
        let offset_micros = anchor_rate.to_micros(logs[anchor].overlap(by_arrival, i64::MAX)?.offset);
        // A still image also matches a log that ended long before the standby began.
        if by_arrival.saturating_sub(offset_micros) > LAG_MICROS_MAX {
            return None;
        }
        let reached_micros = logs[anchor].path.last()?.dts_micros;

        let seams = logs.iter().map(|logs| logs.seam(offset_micros, reached_micros));
        Some(Self { offset_micros, tracks: seams.collect::<Option<_>>()? })
    }

    /// Whether the path lacks an entry of the standby's log, as far as that is known.
    pub(super) fn is_new(&self, entry: &Entry) -> bool {
        let track = self.tracks.get(usize::from(entry.unit.track.0));
        track.is_some_and(|track| track.new_from.is_none_or(|seq| entry.position.seq >= seq))
    }
}

impl<'a> TrackLogs<'a> {
    fn new(id: TrackId, track: &'a Track, path: &'a [Arc<Entry>], standby: &'a [Arc<Entry>]) -> Self {
        let is_own = |entry: &&Arc<Entry>| entry.unit.track == id && !entry.unit.is_covered_audio(&entry.tracks);
        Self { track, path: path.iter().filter(is_own).collect(), standby: standby.iter().filter(is_own).collect() }
    }

    /// Lines the track up near the stream's offset. Returns `None` if it is video that differs.
    fn seam(&self, offset_micros: i64, reached_micros: i64) -> Option<TrackSeam> {
        let rate = self.track.clock_rate;
        let last_dts = self.path.last().map_or_else(|| rate.from_micros(reached_micros), |last| last.unit.dts);
        match self.overlap(offset_micros, SKEW_MICROS_MAX) {
            Some(Overlap { path_end, standby_end, offset }) => Some(TrackSeam {
                offset,
                last_dts,
                new_from: Some(self.standby[standby_end - 1].position.seq + 1),
                ahead: self.path[path_end..].iter().copied().cloned().collect(),
            }),
            None if self.track.codec.has_dependent_units() && !self.path.is_empty() => None,
            None => {
                let offset = rate.from_micros(offset_micros);
                Some(TrackSeam { offset, last_dts, new_from: None, ahead: VecDeque::new() })
            }
        }
    }

    /// Finds the overlap whose offset is nearest to the expected one. It reaches the end of at least one log.
    fn overlap(&self, expected_micros: i64, distance_max: i64) -> Option<Overlap> {
        let reached_micros = self.path.last()?.dts_micros;
        let is_recent = |end: &usize| reached_micros.saturating_sub(self.path[end - 1].dts_micros) <= LAG_MICROS_MAX;
        let standby_leads = (1..=self.standby.len()).map(|end| (self.path.len(), end));
        let standby_lags = (1..self.path.len()).filter(is_recent).map(|end| (end, self.standby.len()));
        let distance = |overlap: &Overlap| {
            self.track.clock_rate.to_micros(overlap.offset).saturating_sub(expected_micros).saturating_abs()
        };
        let mut overlaps: Vec<Overlap> =
            standby_leads.chain(standby_lags).filter_map(|ends| self.overlap_at(ends.0, ends.1)).collect();
        overlaps.sort_by_key(distance);
        overlaps.into_iter().take_while(|overlap| distance(overlap) <= distance_max).find(|it| self.is_equal(it))
    }

    fn overlap_at(&self, path_end: usize, standby_end: usize) -> Option<Overlap> {
        let own = self.standby.get(standby_end.checked_sub(1)?)?;
        // Decode times are estimates, which differ between connections if there are B-frames.
        let offset = self.path[path_end - 1].unit.pts.saturating_sub(own.unit.pts);
        Some(Overlap { path_end, standby_end, offset })
    }

    /// Compares backwards from the end of an overlap.
    fn is_equal(&self, overlap: &Overlap) -> bool {
        let pairs = self.path[..overlap.path_end].iter().rev().zip(self.standby[..overlap.standby_end].iter().rev());
        if !self.track.codec.has_dependent_units() {
            return pairs.take(COMPARED_UNITS).all(|(known, own)| is_same_unit(known, &own.unit));
        }
        pairs.take_while(|(known, own)| is_same_unit(known, &own.unit)).any(|(known, _)| known.unit.random_access)
    }
}

/// Whether a standby's unit is one that the path has.
pub(super) fn is_same_unit(known: &Entry, unit: &Unit) -> bool {
    let is_same = |track: &Track| has_same_coded_data(&track.codec, &known.unit.payload, &unit.payload);
    !known.is_omitted() && known.tracks.get(unit.track).is_some_and(is_same)
}

/// The end of a path's log since its last discontinuity. `None` unless its publisher's first track carries the marks,
/// because they would otherwise go back in time.
fn last_stretch<'a>(path: &'a [Arc<Entry>], tracks: &Tracks) -> Option<&'a [Arc<Entry>]> {
    let path = with_tracks(path, tracks);
    let breaks = |entry: &Arc<Entry>| entry.marks.and_then(|marks| marks.segment).is_some_and(|it| it.discontinuity);
    let path = &path[path.iter().rposition(breaks).unwrap_or(0)..];
    let marked = path.iter().rfind(|entry| entry.marks.is_some())?;
    let is_leading = LeadingTrack::first_of(tracks).is(marked.unit.track);
    (is_leading && marked.generation == path.last()?.generation).then_some(path)
}

/// The last entries that have these tracks and parameter sets.
fn with_tracks<'a>(entries: &'a [Arc<Entry>], tracks: &Tracks) -> &'a [Arc<Entry>] {
    &entries[entries.iter().rposition(|entry| entry.tracks != *tracks).map_or(0, |other| other + 1)..]
}

/// When a log's timestamps were zero, on the monotonic clock. A unit can be delayed but cannot come early.
fn time_zero(entries: &[Arc<Entry>]) -> Option<i64> {
    entries.iter().map(|entry| signed(entry.arrived).saturating_sub(entry.dts_micros)).min()
}

#[cfg(test)]
#[path = "seam_test.rs"]
mod tests;
