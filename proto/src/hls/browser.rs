//! The media playlist for JavaScript players: hls.js, Shaka Player and video.js.
//!
//! It is derived from the shared playlist for each request, and also conforms to the spec. There are three differences:
//!
//! - It starts one segment before the viewer joined, and grows like the playlist of a new stream. Players that ignore
//!   parts would otherwise start three target durations behind. `HOLD-BACK` cannot be lower (section 4.4.3.8), and
//!   `EXT-X-START` would delay other players too.
//! - The first segment after a pause has its date only in a comment, which Weft's player reads. Shaka Player 5.3
//!   subtracts a date jump at a discontinuity from its timeline. Once any date has been corrected by a millisecond, it
//!   does so again on each reload, and stalls. It treats a jump one segment later as a gap, and skips it.
//! - A player that waits for a segment's last part learns of the segment's end one reload later. If hls.js 1.7 learns
//!   both while appending the previous part, it considers the segment buffered, and stalls until those parts have left
//!   the playlist.

use core::ops::Range;

use super::file::{BlockingReload, MediaFile};
use super::media::{put_map, put_sequence};
use super::template::PlaylistTemplate;
use super::window::PlaylistEdge;

/// A JavaScript player's playlist request and position.
#[derive(Clone, Copy, Debug, Default)]
pub struct BrowserRequest {
    /// The segment that was in progress when the player joined.
    pub joined: u64,
    /// The segment and part that the request blocked on.
    pub reload: BlockingReload,
    /// The part that the player will request next, if it uses parts.
    pub next_part: Option<u64>,
}

/// Byte offsets into the text of a media playlist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Outline {
    /// The tags with the first segment's sequence numbers.
    pub(super) sequence: Range<usize>,
    pub(super) segments: Vec<SegmentOutline>,
    /// The end of a playlist with parts.
    pub(super) edge: PlaylistEdge,
}

/// One segment of an [`Outline`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SegmentOutline {
    pub(super) number: u64,
    /// The discontinuity sequence number.
    pub(super) discontinuities: u64,
    pub(super) map: Option<MediaFile>,
    /// Offset of the segment's first tag.
    pub(super) start: usize,
    /// The date tag. Only parts and the segment itself follow it.
    pub(super) date: Range<usize>,
    /// The numbers of the listed parts, if the segment is complete. Their tags end at `parts_end`.
    pub(super) parts: Range<u64>,
    pub(super) parts_end: usize,
    /// The tags of the cues that arrived during the segment.
    pub(super) date_ranges: Range<usize>,
    pub(super) follows_pause: bool,
    /// Whether a viewer's playlist may start with this segment.
    pub(super) can_start: bool,
}

/// Builds the playlist for one request. `asked` is `full` or its delta update. Returns `None` if `asked` can be served
/// unchanged.
pub fn browser_playlist(
    full: &PlaylistTemplate,
    asked: &PlaylistTemplate,
    request: BrowserRequest,
) -> Option<PlaylistTemplate> {
    let differs = |segment: &SegmentOutline| segment.follows_pause || request.awaits_part_of(segment);
    let mut text = PlaylistTemplate::default();
    let (source, segments, mut done) = match first_segment(&full.outline, request.joined) {
        0 if !asked.outline.segments.iter().any(differs) => return None,
        0 => (asked, &asked.outline.segments[..], 0),
        at => {
            let Outline { sequence, segments, .. } = &full.outline;
            let first = &segments[at];
            text.copy(full, 0..sequence.start);
            put_sequence(&mut text, first.number, first.discontinuities);
            text.copy(full, sequence.end..segments[0].start);
            segments[..at].iter().for_each(|earlier| text.copy(full, earlier.date_ranges.clone()));
            first.map.iter().for_each(|map| put_map(&mut text, map));
            (full, &segments[at..], first.date.start)
        }
    };
    for segment in segments.iter().skip(1) {
        if segment.follows_pause {
            text.copy(source, done..segment.date.start);
            let (_, date) = source.plain()[segment.date.clone()].trim_end().split_once(':')?;
            text.line(format_args!("#WEFT-DATE:{date}"));
            done = segment.date.end;
        }
        if request.awaits_part_of(segment) {
            text.copy(source, done..segment.parts_end);
            return Some(text);
        }
    }
    text.copy(source, done..source.plain().len());
    Some(text)
}

impl BrowserRequest {
    /// Whether the player blocked on a part of this complete segment, and has yet to request the last one.
    fn awaits_part_of(&self, segment: &SegmentOutline) -> bool {
        self.reload.segment == Some(segment.number)
            && self.reload.part.is_some_and(|index| u64::from(index) < segment.parts.end - segment.parts.start)
            && self.next_part.is_some_and(|next| segment.parts.contains(&next))
    }
}

/// Returns the index of the first segment in a viewer's playlist.
fn first_segment(outline: &Outline, joined: u64) -> usize {
    // A number from the future would keep the playlist at one segment.
    if outline.segments.last().is_none_or(|last| last.number < joined.saturating_sub(1)) {
        return 0;
    }
    outline.segments.iter().rposition(|segment| segment.can_start && segment.number < joined).unwrap_or(0)
}
