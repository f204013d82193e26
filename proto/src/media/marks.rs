//! Marks: segment and part boundaries that the owner stamps on units, so that every node cuts at the same places.
//!
//! A segment starts at the first random access point of the leading track after the current one has reached its
//! duration. A part starts with each segment, and at any leading unit after the current one has reached its duration.
//! Stamping depends only on the sequence of units: it uses no clock and no state outside [`Stamper`].
//!
//! # Segment requirements
//!
//! A playlist's target duration must not change, and no segment may exceed it when rounded to seconds (RFC 8216bis
//! section 4.4.3.1). The path's first segment therefore fixes it, at the configured duration or that segment's,
//! whichever is longer. A later, longer group is split as late as the target allows. The resulting segment is not
//! independently decodable, and ends at the next random access point. Only a single frame that lasts longer than the
//! target cannot be split.
//!
//! After a pause of all tracks, a new segment starts with a discontinuity. The pause then belongs to no segment, so it
//! does not raise the target and players skip it.
//!
//! # Part requirements
//!
//! No part may exceed the part target, and only a segment's last part may be shorter than 85 % of it (RFC 8216bis
//! section 4.4.3.7). Parts are therefore measured in units instead of time: each holds the number of leading units,
//! at least one, that comes closest to the configured duration. That number is estimated from the first units and
//! revised with each segment, with hysteresis against jitter. At a constant frame rate, all parts but a segment's last
//! then have the same duration; at a variable rate only their frame count is constant. A part is cut early if late
//! frames would make it 50 % longer than usual.

use core::fmt;
use core::num::{NonZeroI64, NonZeroU64};
use core::time::Duration;

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};

use super::pause::{PAUSE_UNITS, PauseDetector};
use crate::time::WallClock;

/// The boundaries that precede one unit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Marks {
    /// A segment begins with this unit.
    pub segment: Option<SegmentMark>,
    /// A part begins with this unit.
    pub part: Option<PartMark>,
}

/// The beginning of a segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct SegmentMark {
    /// The segment's sequence number within the path.
    pub number: u64,
    /// The number of discontinuities in the path, up to and including this segment.
    pub discontinuities: u64,
    /// Whether this segment follows a discontinuity.
    pub discontinuity: bool,
    /// Whether decoding can start with this segment.
    pub independent: bool,
    /// The path's target duration in seconds; 0 until a complete segment has fixed it.
    pub target_seconds: u32,
    /// The reference for the segment's date.
    pub zero: Zero,
    /// How the segment's audio is divided into parts.
    pub spreads_audio: SpreadsAudio,
    /// The publisher whose stream this is.
    pub publisher: PublisherTag,
}

/// A random number for a publisher's stream, which a standby with the same frames inherits. Like [`Zero`], it encodes
/// to nothing, and the enclosing message carries it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PublisherTag(pub Option<NonZeroU64>);

/// Whether each part of an audio playlist waits for its frames. That changes a segment's bytes, so the owner sets it only
/// when all nodes know it. Like [`Zero`], it encodes to nothing, and the enclosing message carries it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SpreadsAudio(pub bool);

/// The wall clock at path time zero, as the owner measured it at the start of a segment. If it is empty, the
/// path's creation time is used.
///
/// The wire format of marks predates this field, so it encodes to nothing. It is appended to the enclosing message
/// instead.
///
/// Every log entry has room for one, so it takes only eight bytes: the microseconds with their sign bit flipped.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Zero(Option<NonZeroI64>);

/// Well below `i64::MAX`, so that adding a path time cannot overflow.
const ZERO_MICROS_MAX: u64 = 1 << 61;

impl Zero {
    /// Wraps a measured or received time. The result is empty if the time is out of range.
    pub fn new(at: WallClock) -> Self {
        let micros = at.unix_micros();
        if micros.unsigned_abs() > ZERO_MICROS_MAX {
            return Self(None);
        }
        Self(NonZeroI64::new(micros ^ i64::MIN))
    }

    /// Returns the wall clock at path time zero, if known.
    pub fn wall(self) -> Option<WallClock> {
        self.0.map(|flipped| WallClock::from_unix_micros(flipped.get() ^ i64::MIN))
    }
}

impl fmt::Debug for Zero {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Zero").field(&self.wall()).finish()
    }
}

macro_rules! encodes_to_nothing {
    ($name:ty) => {
        impl Encode for $name {
            fn encode<E: Encoder>(&self, _: &mut E) -> Result<(), EncodeError> {
                Ok(())
            }
        }

        impl<Context> Decode<Context> for $name {
            fn decode<D: Decoder<Context = Context>>(_: &mut D) -> Result<Self, DecodeError> {
                Ok(Self::default())
            }
        }

        bincode::impl_borrow_decode!($name);
    };
}

encodes_to_nothing!(Zero);
encodes_to_nothing!(SpreadsAudio);
encodes_to_nothing!(PublisherTag);

impl SegmentMark {
    /// Whether both marks describe the same segment. Ignores the extensions, which one of them may lack.
    pub fn is_same(&self, other: &Self) -> bool {
        *self == Self { zero: self.zero, spreads_audio: self.spreads_audio, publisher: self.publisher, ..*other }
    }
}

/// The beginning of a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PartMark {
    /// The part's sequence number within the path.
    pub number: u64,
    /// The part's zero-based index within its segment.
    pub index: u32,
    /// Whether decoding can start with this part.
    pub independent: bool,
}

/// The configured segment and part durations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cadence {
    /// A segment ends at the first random access point after this.
    pub segment: Duration,
    /// A part holds the number of leading units that comes closest to this.
    pub part: Duration,
}

impl Default for Cadence {
    /// MediaMTX's defaults: `hlsSegmentDuration` 1 s, `hlsPartDuration` 200 ms.
    fn default() -> Self {
        Self { segment: Duration::from_secs(1), part: Duration::from_millis(200) }
    }
}

/// The stamper's input for one unit of the leading track, or of any track if there is no leading one.
#[derive(Clone, Copy, Debug)]
pub struct Lead {
    /// The DTS in microseconds of path time.
    pub dts_micros: i64,
    /// Decoding may start here.
    pub random_access: bool,
}

/// The counters that a new owner continues from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Numbers {
    /// The next segment's number.
    pub segment: u64,
    /// The next part's number.
    pub part: u64,
    /// Discontinuities so far.
    pub discontinuities: u64,
    /// The longest segment so far, rounded to seconds. Once `settled`, this is the path's target duration.
    pub target_seconds: u32,
    /// Whether a segment that ended normally has fixed the target duration.
    pub settled: bool,
}

/// Stamps the units of one epoch.
#[derive(Clone, Debug)]
pub struct Stamper {
    cadence: Cadence,
    next: Numbers,
    /// It has made or followed each mark since the start of a segment, so the counters are those of the path.
    is_in_step: bool,
    /// The next segment begins with a discontinuity.
    broken: bool,
    /// The next random access point starts a segment, regardless of the current one's duration.
    due: bool,
    /// The next leading unit begins a segment.
    divided: bool,
    /// Leading units per part, once their duration is known.
    count: Option<u32>,
    open: Option<SegmentProgress>,
    pauses: PauseDetector,
}

#[derive(Clone, Copy, Debug)]
struct SegmentProgress {
    segment_start: i64,
    /// It began at a random access point, so its length tells how far those are apart.
    is_independent: bool,
    part_start: i64,
    /// Leading units since the segment began.
    segment_units: u32,
    /// Leading units since the part began.
    part_units: u32,
    part_index: u32,
    last: i64,
    /// Microseconds of pauses, which are excluded from the average unit duration.
    paused: i64,
}

/// How far the ideal unit count per part must deviate before the current count changes. Above 0.5, so that a ratio
/// near a half does not make it oscillate.
const HYSTERESIS: f64 = 0.75;

/// The longest target duration in seconds that the first segment may fix, unless longer segments are configured.
/// Players stay three target durations behind live, and keyframe intervals above 10 s are rare.
const SETTLED_SECONDS_MAX: u32 = 10;

/// The most that the next unit is expected to be late. Half a second would split every group of very slow video.
const JITTER_MICROS_MAX: i64 = 250_000;

impl Stamper {
    /// Creates a stamper for a new epoch. Set `discontinuity` if it follows another epoch.
    pub const fn new(cadence: Cadence, next: Numbers, discontinuity: bool) -> Self {
        Self {
            cadence,
            next,
            is_in_step: false,
            broken: discontinuity,
            due: false,
            divided: false,
            count: None,
            open: None,
            pauses: PauseDetector::new(),
        }
    }

    /// Returns the counters for a successor to continue from.
    pub const fn numbers(&self) -> Numbers {
        self.next
    }

    /// Whether [`Self::numbers`] continues the marks that this stamper has seen last.
    pub const fn is_in_step(&self) -> bool {
        self.is_in_step
    }

    /// Advances the counters past marks from another stamper.
    pub fn follow(&mut self, marks: Marks) {
        let is_next_part = marks.part.is_none_or(|part| part.number == self.next.part);
        self.is_in_step = marks.segment.is_some() || self.is_in_step && is_next_part;
        if let Some(segment) = marks.segment {
            self.next.segment = segment.number + 1;
            self.next.discontinuities = segment.discontinuities;
            if segment.target_seconds > 0 {
                self.next.target_seconds = segment.target_seconds;
                self.next.settled = true;
            }
        }
        if let Some(part) = marks.part {
            self.next.part = part.number + 1;
        }
        // Local units do not continue a stream that was stamped elsewhere.
        self.broken = true;
    }

    /// Signals that the tracks or their parameters change with the next unit. The next random access point then starts
    /// a segment with a discontinuity. Has no effect before the first segment.
    pub const fn parameters_changed(&mut self) {
        if self.open.is_some() {
            self.broken = true;
            self.due = true;
        }
    }

    /// Continues at this segment number, after a discontinuity, unless the numbers have passed it.
    pub const fn skip_to(&mut self, segment: u64) {
        if segment > self.next.segment {
            self.next.segment = segment;
            self.parameters_changed();
        }
    }

    /// Starts a segment at the next leading unit, even mid-group. Used when the same stream continues in a new epoch.
    pub const fn divide(&mut self) {
        self.divided = self.open.is_some();
    }

    /// Records a unit of a non-leading track, so that stalled video with continuing audio does not count as a pause.
    pub fn note_other(&mut self, dts_micros: i64) {
        self.pauses.note_other(dts_micros);
    }

    /// Starts a segment with the first unit of another leading track.
    pub fn change_lead(&mut self, lead: Lead) -> Marks {
        self.count = None;
        self.pauses = PauseDetector::new();
        self.begin_segment(lead, false)
    }

    /// Processes the next leading unit and returns the marks that precede it.
    pub fn stamp(&mut self, lead: Lead) -> Option<Marks> {
        if lead.random_access {
            self.pauses.note_keyframe(lead.dts_micros);
        }
        let Some(open) = &mut self.open else {
            return lead.random_access.then(|| self.begin_segment(lead, false));
        };
        let step = (lead.dts_micros - open.last).max(0);
        open.last = lead.dts_micros;
        open.segment_units = open.segment_units.saturating_add(1);
        open.part_units = open.part_units.saturating_add(1);
        if let Some(count) = self.count {
            let usual = micros(self.cadence.part) / i64::from(count);
            if step > usual.saturating_mul(PAUSE_UNITS) {
                open.paused = open.paused.saturating_add(step - usual);
            }
        }
        let open = *open;
        // Pauses are only cut out once a whole segment has fixed the target.
        if self.pauses.resumes(lead.dts_micros, step, lead.random_access) && self.next.settled {
            return Some(self.begin_segment(lead, true));
        }
        let count = *self.count.get_or_insert_with(|| ideal(self.cadence.part, step).round().max(1.0) as u32);
        let elapsed = lead.dts_micros - open.segment_start;
        if !self.next.settled {
            self.next.target_seconds = self.next.target_seconds.max(seconds(elapsed));
        }
        // Allow half a unit of tolerance, so that jitter does not double a segment's duration.
        let long_enough = elapsed + step / 2 >= micros(self.cadence.segment);
        let part = lead.dts_micros - open.part_start;
        let long = micros(self.cadence.part).max(step).saturating_mul(3) / 2;
        let is_part = open.part_units >= count || part + step > long.saturating_add(step / 2);
        // Cut now if the next opportunity would exceed the target.
        let last =
            elapsed + (step / 2).min(JITTER_MICROS_MAX) + if is_part { part.max(step) } else { step } > self.longest();
        if lead.random_access && (self.due || long_enough) || last || self.divided {
            if long_enough && open.is_independent && !self.next.settled {
                let wanted = seconds(micros(self.cadence.segment) + 499_999);
                self.next.target_seconds = self.next.target_seconds.max(wanted);
                self.next.settled = true;
            }
            // An encoder's restart time would distort the average unit duration.
            if !self.broken {
                self.reconsider(elapsed);
            }
            return Some(self.begin_segment(lead, false));
        }
        if !is_part {
            return None;
        }
        let open = self.open.as_mut()?;
        open.part_start = lead.dts_micros;
        open.part_units = 0;
        open.part_index = open.part_index.saturating_add(1);
        let index = open.part_index;
        Some(Marks { segment: None, part: Some(self.part(index, lead.random_access)) })
    }

    /// Returns the longest segment duration that still rounds to the target, in microseconds.
    fn longest(&self) -> i64 {
        let wanted = seconds(micros(self.cadence.segment) + 499_999);
        let target = if self.next.settled { self.next.target_seconds } else { wanted.max(SETTLED_SECONDS_MAX) };
        i64::from(target) * 1_000_000 + 499_999
    }

    /// Revises the unit count per part from the average unit duration of the finished segment.
    fn reconsider(&mut self, elapsed: i64) {
        let Some((open, count)) = self.open.zip(self.count) else { return };
        let ideal = ideal(self.cadence.part, (elapsed - open.paused) / i64::from(open.segment_units.max(1)));
        if (ideal - f64::from(count)).abs() > HYSTERESIS {
            self.count = Some(ideal.round().max(1.0) as u32);
        }
    }

    const fn part(&mut self, index: u32, independent: bool) -> PartMark {
        let number = self.next.part;
        self.next.part += 1;
        PartMark { number, index, independent }
    }

    fn begin_segment(&mut self, lead: Lead, after_pause: bool) -> Marks {
        self.divided = false;
        self.is_in_step = true;
        // Keep a dependent segment short.
        self.due = !lead.random_access;
        // A pending discontinuity waits for a random access point; a mid-group cut does not consume it.
        let is_announced = lead.random_access && core::mem::take(&mut self.broken);
        let discontinuity = is_announced || after_pause;
        self.next.discontinuities += u64::from(discontinuity);
        let segment = SegmentMark {
            number: self.next.segment,
            discontinuities: self.next.discontinuities,
            discontinuity,
            independent: lead.random_access,
            target_seconds: if self.next.settled { self.next.target_seconds } else { 0 },
            ..SegmentMark::default()
        };
        self.next.segment += 1;
        self.open = Some(SegmentProgress {
            segment_start: lead.dts_micros,
            is_independent: lead.random_access,
            part_start: lead.dts_micros,
            segment_units: 0,
            part_units: 0,
            part_index: 0,
            last: lead.dts_micros,
            paused: 0,
        });
        Marks { segment: Some(segment), part: Some(self.part(0, lead.random_access)) }
    }
}

/// Returns how many units of duration `step` fill a part. Units count as at least one millisecond.
fn ideal(part: Duration, step: i64) -> f64 {
    micros(part) as f64 / step.max(1_000) as f64
}

/// Rounds a duration to the nearest second, as the target duration rule does.
fn seconds(micros: i64) -> u32 {
    u32::try_from((micros + 500_000) / 1_000_000).unwrap_or(u32::MAX)
}

fn micros(duration: Duration) -> i64 {
    i64::try_from(duration.as_micros()).unwrap_or(i64::MAX)
}

#[cfg(test)]
#[path = "marks_tests.rs"]
mod tests;
