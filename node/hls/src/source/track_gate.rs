//! Holds a demuxer's units back until its tracks are known.
//!
//! A container lists its streams before their parameters arrive, and may change the list at any time. The HLS
//! source, which paces units before it publishes them, puts its demuxers behind this gate.

use weft_proto::media::Track;

use crate::limits::TRACK_GATE_BYTES_MAX;

/// Decides when a track list is announced. `T` is a unit with whatever the caller attaches to it.
#[derive(Debug)]
pub(super) struct TrackGate<T> {
    generation: u32,
    /// The number of known tracks in the announced list.
    announced: Option<usize>,
    held: Vec<T>,
    held_bytes: usize,
}

impl<T> Default for TrackGate<T> {
    fn default() -> Self {
        Self { generation: 0, announced: None, held: Vec::new(), held_bytes: 0 }
    }
}

impl<T> TrackGate<T> {
    /// Closes the gate if the demuxer has a new track list. Held units belong to the previous one and are dropped.
    fn follow(&mut self, generation: u32) {
        if generation != self.generation {
            *self = Self { generation, ..Self::default() };
        }
    }

    /// Returns the unit if its track list is announced, and holds it otherwise.
    pub(super) fn admit(&mut self, generation: u32, unit: T, payload_bytes: usize) -> Option<T> {
        self.follow(generation);
        if self.announced.is_some() {
            return Some(unit);
        }
        // The limit is only exceeded this far if no track ever becomes known.
        if self.held_bytes > 2 * TRACK_GATE_BYTES_MAX {
            (self.held, self.held_bytes) = (Vec::new(), 0);
        }
        self.held_bytes += payload_bytes + size_of::<T>();
        self.held.push(unit);
        None
    }

    /// Returns the held units if `tracks` must be announced now: when all are known, when `is_overdue` or the size
    /// limit ends the wait for the rest, or when a track that was left out has appeared.
    pub(super) fn open(&mut self, tracks: &[Option<Track>], is_overdue: bool) -> Option<Vec<T>> {
        let known = tracks.iter().flatten().count();
        let may_wait = !is_overdue && self.held_bytes <= TRACK_GATE_BYTES_MAX;
        if self.announced.unwrap_or(0) >= known || known < tracks.len() && may_wait {
            return None;
        }
        (self.announced, self.held_bytes) = (Some(known), 0);
        Some(core::mem::take(&mut self.held))
    }

    /// Whether the current track list is announced.
    pub(super) const fn is_open(&self) -> bool {
        self.announced.is_some()
    }
}
