//! Decides which segment or part to fetch next and when to reload the playlist (RFC 8216bis sections 6.3.3, 6.3.4 and
//! 6.3.7). Sans-IO.
//!
//! If the server supports parts and blocking reloads, the incomplete segment is fetched part by part. Complete segments
//! are fetched whole. So are encrypted segments, because their parts are not decrypted separately.

use core::time::Duration;

use super::{MediaPart, MediaSegment, RemoteMedia, Resource};
use crate::time::Now;

/// Live streams start this many segments from the end, as in MediaMTX. Section 6.3.3 requires three target durations.
const LIVE_EDGE_SEGMENTS: usize = 3;

/// The minimum reload interval, regardless of the durations in the playlist.
const RELOAD_MIN: Duration = Duration::from_millis(200);

/// A playlist has stalled once it is unchanged for this many target durations.
const STALL_TARGET_DURATIONS: u32 = 3;

/// Tracks the read position in one media playlist.
#[derive(Clone, Debug, Default)]
pub struct PlaylistTracker {
    playlist: RemoteMedia,
    /// The next position to fetch, once reading has started.
    next: Option<PartPosition>,
    /// Whether the tracker has fallen back to whole segments.
    without_parts: bool,
    requested_at: Now,
    /// When the playlist last grew, or was first received.
    changed_at: Option<Now>,
    changed: bool,
    /// The furthest position listed so far: the segment in progress and its part count.
    end: Option<(u64, usize)>,
}

/// A segment number and a part index. Part 0 is the start of the segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PartPosition {
    sequence: u64,
    part: usize,
}

impl PartPosition {
    const fn after(sequence: u64) -> Self {
        Self { sequence: sequence.saturating_add(1), part: 0 }
    }
}

/// The caller's next step.
#[derive(Clone, Debug, PartialEq)]
pub enum TrackerAction {
    /// Fetch this segment or part.
    Segment {
        /// The segment. For a part, this is its parent segment with the part's resource and duration.
        segment: Box<MediaSegment>,
        /// Whether this is a part.
        is_part: bool,
        /// Whether media was skipped since the previous segment or part.
        jumped: bool,
    },
    /// Reload the playlist at this time.
    Reload(Now),
    /// Make a blocking reload, which the server answers once it has this part (section 6.2.5.2).
    Await {
        /// The earliest time for the request. This avoids a busy loop if the server responds immediately.
        at: Now,
        /// The number of the segment, for `_HLS_msn`.
        sequence: u64,
        /// The number of the part in it, for `_HLS_part`.
        part: usize,
        /// The preload hint for the part, which can be requested in parallel.
        hint: Option<Resource>,
    },
    /// The stream has been read to its end.
    End,
}

impl PlaylistTracker {
    /// Updates the tracker with a playlist that was requested at `asked` and received at `now`.
    pub fn take(&mut self, playlist: RemoteMedia, asked: Now, now: Now) {
        let is_over = playlist.is_ended && !self.playlist.is_ended;
        self.requested_at = asked;
        self.playlist = playlist;
        let end = self.end_of_list();
        // A playlist that ends earlier than a previous one is stale, unless the server has restarted its numbering.
        let restarted = end < self.end && self.next.is_some_and(|next| self.is_lost(next));
        self.changed = is_over || restarted || end > self.end;
        if self.changed {
            self.end = end;
        }
        if self.changed || self.changed_at.is_none() {
            self.changed_at = Some(now);
        }
    }

    /// Returns the next action and advances the position.
    pub fn step(&mut self) -> TrackerAction {
        let expected = self.next;
        if expected.is_none_or(|next| self.is_lost(next)) {
            // This is the first fetch, the reader fell behind, or the server restarted its numbering.
            let Some(start) = self.start() else { return self.wait() };
            self.next = Some(start);
        }
        let mut missed = expected.is_some_and(|expected| Some(expected) != self.next);
        while let Some(PartPosition { sequence, part }) = self.next {
            let Some(segment) = self.complete(sequence) else { break };
            if part == 0 {
                let segment = Box::new(segment.clone());
                self.next = Some(PartPosition::after(sequence));
                return TrackerAction::Segment { segment, is_part: false, jumped: missed };
            }
            if let Some(found) = segment.parts.get(part) {
                let segment = part_as_segment(segment, found);
                return self.part(segment, part, missed);
            }
            // Either the last part was already fetched, or the parts are no longer listed and the rest is lost.
            missed |= segment.parts.len() != part;
            self.next = Some(PartPosition::after(sequence));
        }
        let Some(PartPosition { sequence, part }) = self.next else { return self.wait() };
        let open = self.open().filter(|open| open.sequence == sequence);
        match open.and_then(|open| Some(part_as_segment(open, open.parts.get(part)?))) {
            Some(segment) => self.part(segment, part, missed),
            None => self.wait(),
        }
    }

    /// Falls back to whole segments after a part has failed. `partly` is true if some of that part was read.
    pub fn disable_parts(&mut self, partly: bool) {
        self.without_parts = true;
        self.next = self.next.map(|next| match next {
            // Nothing was read from this segment, so fetch it whole.
            PartPosition { part: 1, .. } if !partly => PartPosition { part: 0, ..next },
            PartPosition { part: 0, .. } => next,
            PartPosition { sequence, .. } => PartPosition::after(sequence),
        });
    }

    /// The duration of the listed media that has not been fetched yet.
    pub fn ahead(&self) -> Duration {
        let after = |segment: &MediaSegment| match self.next {
            Some(next) if segment.sequence < next.sequence => Duration::ZERO,
            Some(next) if segment.sequence == next.sequence && next.part > 0 => {
                segment.parts.iter().skip(next.part).map(|part| part.duration).sum()
            }
            _ => segment.duration,
        };
        self.playlist.segments.iter().chain(self.open()).map(after).sum()
    }

    /// The distance from the live edge at which reading starts.
    pub fn distance(&self) -> Duration {
        self.playlist.target.saturating_mul(LIVE_EDGE_SEGMENTS as u32)
    }

    /// The maximum part duration, if parts are in use.
    pub fn part_target(&self) -> Option<Duration> {
        let is_used = self.is_live() && self.playlist.can_block && !self.without_parts;
        self.playlist.part_target.filter(|_| is_used)
    }

    /// Whether the stream is live and has not ended.
    pub const fn is_live(&self) -> bool {
        !self.playlist.is_ended && !self.playlist.is_on_demand
    }

    /// Whether `resource` is the next part in the playlist.
    pub fn is_next(&self, resource: &Resource) -> bool {
        let Some(PartPosition { sequence, part }) = self.next else { return false };
        let segment = self.complete(sequence).or_else(|| self.open().filter(|open| open.sequence == sequence));
        segment.and_then(|segment| segment.parts.get(part)).is_some_and(|part| part.resource == *resource)
    }

    /// Whether the playlist is old enough that its segments may have expired.
    pub fn is_outdated(&self, now: Now) -> bool {
        !self.playlist.is_ended && now.since(self.requested_at) > self.playlist.target.max(RELOAD_MIN)
    }

    /// Whether the playlist has not grown for three target durations or for `patience`, whichever is longer.
    pub fn is_stalled(&self, now: Now, patience: Duration) -> bool {
        let limit = self.playlist.target.saturating_mul(STALL_TARGET_DURATIONS).max(patience);
        !self.playlist.is_ended && self.changed_at.is_some_and(|changed| now.since(changed) > limit)
    }

    /// Returns the number of the segment in progress and its count of listed parts.
    fn end_of_list(&self) -> Option<(u64, usize)> {
        let open = self.playlist.open.as_ref().map(|open| (open.sequence, open.parts.len()));
        open.or_else(|| Some((self.playlist.segments.last()?.sequence.saturating_add(1), 0)))
    }

    fn part(&mut self, segment: Box<MediaSegment>, part: usize, jumped: bool) -> TrackerAction {
        let sequence = segment.sequence;
        // After a missing part, decoding cannot resume until the next segment.
        self.next = Some(if segment.is_gap {
            PartPosition::after(sequence)
        } else {
            PartPosition { sequence, part: part + 1 }
        });
        TrackerAction::Segment { segment, is_part: true, jumped }
    }

    fn complete(&self, sequence: u64) -> Option<&MediaSegment> {
        let first = self.playlist.segments.first()?.sequence;
        self.playlist.segments.get(usize::try_from(sequence.checked_sub(first)?).ok()?)
    }

    /// The incomplete segment, if parts are in use.
    fn open(&self) -> Option<&MediaSegment> {
        self.playlist.open.as_deref().filter(|open| self.part_target().is_some() && open.key.is_none())
    }

    /// Whether `next` is outside the range of the playlist.
    fn is_lost(&self, next: PartPosition) -> bool {
        let (segments, open) = (&self.playlist.segments, self.open());
        let first = segments.first().or(open).map(|segment| segment.sequence);
        let last = open.or(segments.last()).map(|segment| segment.sequence);
        // After a fallback to whole segments, the position may be past the incomplete segment, which no longer counts.
        let beyond = 1 + u64::from(self.without_parts);
        let (Some(first), Some(last)) = (first, last) else { return false };
        next.sequence < first || next.sequence > last.saturating_add(beyond)
    }

    /// Returns the start position, which is near the end for a live stream.
    fn start(&self) -> Option<PartPosition> {
        let segments = &self.playlist.segments;
        if self.part_target().is_some() {
            return self.open().into_iter().chain(segments.iter().rev()).find_map(last_start_position);
        }
        let at = if self.is_live() { segments.len().saturating_sub(LIVE_EDGE_SEGMENTS) } else { 0 };
        segments.get(at).map(|segment| PartPosition { sequence: segment.sequence, part: 0 })
    }

    fn wait(&self) -> TrackerAction {
        if self.playlist.is_ended {
            return TrackerAction::End;
        }
        let part_target = self.part_target();
        // A server that responded with nothing new does not honour blocking reloads.
        if let (Some(PartPosition { sequence, part }), true) = (self.next, part_target.is_some() && self.changed) {
            let is_open = |open: &&MediaSegment| open.sequence == sequence;
            let hint = self.open().filter(is_open).and_then(|_| self.playlist.hint.clone());
            let pause = part_target.map_or(RELOAD_MIN, |target| RELOAD_MIN.min(target / 2));
            return TrackerAction::Await { at: self.requested_at.after(pause), sequence, part, hint };
        }
        let target = part_target.unwrap_or(self.playlist.target);
        let pause = if self.changed { target } else { target / 2 };
        TrackerAction::Reload(self.requested_at.after(pause.max(RELOAD_MIN)))
    }
}

/// Returns the last position in a segment where decoding can start. A segment without parts is assumed independent.
fn last_start_position(segment: &MediaSegment) -> Option<PartPosition> {
    let sequence = segment.sequence;
    // Encrypted segments are fetched whole.
    if segment.parts.is_empty() || segment.key.is_some() {
        return Some(PartPosition { sequence, part: 0 });
    }
    let part = segment.parts.iter().rposition(|part| part.is_independent && !part.is_gap)?;
    Some(PartPosition { sequence, part })
}

/// Represents a part as a standalone segment.
fn part_as_segment(segment: &MediaSegment, part: &MediaPart) -> Box<MediaSegment> {
    let MediaPart { resource, duration, is_gap, .. } = part.clone();
    let is_first = segment.parts.first() == Some(part);
    let date = segment.date.filter(|_| is_first);
    Box::new(MediaSegment { resource, duration, is_gap, date, parts: Vec::new(), ..segment.clone() })
}

#[cfg(test)]
mod tests;
