//! The first units of a standby that continues the path's stream. Pure.

use weft_proto::media::{Tracks, Unit};
use weft_proto::time::Now;

use super::super::lead::LeadingTrack;
use super::super::seam::{Seam, TrackSeam, is_same_unit};

/// The most units that wait for the leading track. That is over a second of audio.
const HELD_MAX: usize = 128;

/// Leaves out what the path already has, and lets the leading track go first, because its mark starts the epoch's first
/// segment.
#[derive(Debug)]
pub(super) struct SeamCrossing {
    /// `None` for a track that has crossed.
    tracks: Vec<Option<TrackSeam>>,
    leading: LeadingTrack,
    /// `None` once the leading track has crossed.
    held: Option<Vec<(Unit, Now)>>,
}

impl SeamCrossing {
    pub(super) fn new(seam: Seam, tracks: &Tracks) -> Self {
        let leading = LeadingTrack::first_of(tracks);
        Self { tracks: seam.tracks.into_iter().map(Some).collect(), leading, held: Some(Vec::new()) }
    }

    /// Takes the standby's next unit, and returns those to write, each with its arrival time.
    pub(super) fn pass(&mut self, unit: Unit, arrived: Now) -> Vec<(Unit, Now)> {
        let Some(track) = self.tracks.get_mut(usize::from(unit.track.0)) else { return Vec::new() };
        if track.as_mut().is_some_and(|seam| is_covered(seam, &unit)) {
            return Vec::new();
        }
        *track = None;
        let is_leading = self.leading.is(unit.track);
        let Some(held) = &mut self.held else { return vec![(unit, arrived)] };
        held.insert(if is_leading { 0 } else { held.len() }, (unit, arrived));
        self.held.take_if(|held| is_leading || held.len() > HELD_MAX).unwrap_or_default()
    }

    /// Whether all tracks have crossed.
    pub(super) fn is_over(&self) -> bool {
        self.tracks.iter().all(Option::is_none)
    }
}

/// Whether the path has a unit, or other media for its time.
fn is_covered(seam: &mut TrackSeam, unit: &Unit) -> bool {
    match seam.ahead.pop_front() {
        Some(known) if is_same_unit(&known, unit) => return true,
        // The streams have only begun alike, so the track goes on where it can be decoded.
        Some(_) => {
            seam.ahead.clear();
            seam.new_from = None;
        }
        None => {}
    }
    let can_begin = unit.random_access && unit.dts.saturating_add(seam.offset) > seam.last_dts;
    seam.new_from.is_none() && !can_begin
}
