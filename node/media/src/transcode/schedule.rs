//! Decides which frames of the original are encoded, and which become keyframes. Pure.
//!
//! ffmpeg has no channel for instructions about single frames. So it gets a clock that is four times as fine as the
//! output's, and the two extra bits of each timestamp are the instruction. Rounding removes them again.

use weft_proto::time::ClockRate;

/// The clock of ffmpeg's input.
pub(super) const FINE_CLOCK: ClockRate = ClockRate::new(360_000).expect("not zero");

/// The longest time between the keyframes that are made for an original in which every frame is one.
pub(super) const KEYFRAME_SECONDS: u32 = 2;

/// Readers can start this long before the live edge, in microseconds. Otherwise they get a keyframe at the edge.
const RECENT_MICROS: i64 = 300_000;

/// A backlog of up to this many pixels is encoded whole. That is about a second of 1080p.
const BACKLOG_PIXELS_MAX: f64 = 60e6;

/// The pixels that one core is assumed to decode in a second.
const DECODING_RATE: f64 = 200e6;

/// Tells ffmpeg how to treat a frame. The value is added to its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Treatment {
    DecodeOnly = -1,
    Keyframe = 0,
    Encode = 1,
}

impl Treatment {
    /// Converts a timestamp to [`FINE_CLOCK`], and adds this instruction.
    pub(super) const fn stamp(self, ticks: i64, rate: ClockRate) -> i64 {
        ClockRate::VIDEO.convert(rate.convert(ticks, ClockRate::VIDEO), FINE_CLOCK) + self as i64
    }
}

/// How much of the stored video is encoded. HLS needs whole segments, and they begin at the original's keyframes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Backlog {
    /// The outputs have it already.
    None,
    /// One frame of each HLS part, because all would delay the start.
    Thinned,
    Whole,
}

impl Backlog {
    /// Chooses for a new output, and returns the time from which to decode. `starts` are those of the stored segments,
    /// and `pixel_rate` is the original's pixels per second.
    pub(super) fn choose(starts: &[i64], live_micros: i64, pixel_rate: f64) -> (Self, i64) {
        let seconds = |from: i64, to: i64| (to - from) as f64 / 1e6;
        let is_small = |start: i64| seconds(start, live_micros) * pixel_rate <= BACKLOG_PIXELS_MAX;
        // Without a complete segment, an HLS viewer waits for the end of the open one. Decoding one delays all readers.
        let pays_off = |complete: i64, open: i64| {
            let length = seconds(complete, open);
            length - seconds(open, live_micros) > 2.0 * length * pixel_rate / DECODING_RATE
        };
        let start = match *starts {
            [ref complete @ .., _] if let Some(oldest) = complete.iter().find(|start| is_small(**start)) => *oldest,
            [.., complete, open] if pays_off(complete, open) => complete,
            [.., open] => open,
            [] => live_micros,
        };
        (if is_small(start) { Self::Whole } else { Self::Thinned }, start)
    }
}

/// A frame's place in the original.
#[derive(Clone, Copy, Debug)]
pub(super) struct FramePlace {
    /// The presentation time.
    pub(super) micros: i64,
    pub(super) is_random_access: bool,
    pub(super) begins_segment: bool,
    pub(super) begins_part: bool,
}

/// The schedule of one process.
pub(super) struct FrameSchedule {
    backlog: Backlog,
    /// The time of the first frame that is not backlog.
    live_micros: i64,
    is_live: bool,
    keyframe_micros: Option<i64>,
    follows_random_access: bool,
}

impl FrameSchedule {
    pub(super) const fn new(backlog: Backlog, live_micros: i64) -> Self {
        Self { backlog, live_micros, is_live: false, keyframe_micros: None, follows_random_access: false }
    }

    /// Takes the next frame in decoding order.
    pub(super) fn next(&mut self, frame: FramePlace) -> Treatment {
        let is_intra_only = std::mem::replace(&mut self.follows_random_access, frame.is_random_access);
        let is_backlog = frame.micros < self.live_micros;
        if is_backlog && self.backlog == Backlog::None {
            return Treatment::DecodeOnly;
        }
        let reaches_live = !is_backlog && !std::mem::replace(&mut self.is_live, true);
        let age = self.keyframe_micros.map_or(i64::MAX, |keyframe| frame.micros - keyframe);
        let is_due = !is_intra_only || frame.begins_segment || age >= i64::from(KEYFRAME_SECONDS) * 1_000_000;
        if frame.is_random_access && is_due || reaches_live && age > RECENT_MICROS {
            self.keyframe_micros = Some(frame.micros);
            return Treatment::Keyframe;
        }
        if is_backlog && self.backlog == Backlog::Thinned && !frame.begins_part {
            return Treatment::DecodeOnly;
        }
        Treatment::Encode
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ten frames a second, with two in a part and ten in a segment.
    fn plan(backlog: Backlog, live_frame: i64, group: i64) -> String {
        let mut schedule = FrameSchedule::new(backlog, live_frame * 100_000);
        let place = |number: i64| FramePlace {
            micros: number * 100_000,
            is_random_access: number % group == 0,
            begins_segment: number % 10 == 0,
            begins_part: number % 2 == 0,
        };
        let letter = |number| match schedule.next(place(number)) {
            Treatment::DecodeOnly => '-',
            Treatment::Keyframe => 'K',
            Treatment::Encode => 'e',
        };
        (0..12).map(letter).collect()
    }

    #[test]
    fn output_has_a_keyframe_near_the_live_edge() {
        assert_eq!(plan(Backlog::Whole, 7, 10), "KeeeeeeKeeKe");
        assert_eq!(plan(Backlog::Whole, 2, 10), "KeeeeeeeeeKe");
        assert_eq!(plan(Backlog::Thinned, 7, 10), "K-e-e-eKeeKe");
        assert_eq!(plan(Backlog::None, 2, 10), "--KeeeeeeeKe");
    }

    #[test]
    fn complete_segment_is_decoded_if_that_saves_time() {
        let choose =
            |live_seconds: i64, pixels: f64| Backlog::choose(&[0, 10_000_000], live_seconds * 1_000_000, pixels * 25.0);
        assert_eq!(choose(19, 320.0 * 240.0), (Backlog::Whole, 0));
        assert_eq!(choose(13, 1280.0 * 720.0), (Backlog::Thinned, 0));
        assert_eq!(choose(19, 1280.0 * 720.0), (Backlog::Thinned, 10_000_000));
        assert_eq!(choose(11, 3840.0 * 2160.0), (Backlog::Thinned, 10_000_000));
    }

    #[test]
    fn intra_only_video_gets_one_keyframe_per_segment() {
        assert_eq!(plan(Backlog::Whole, 0, 1), "KeeeeeeeeeKe");
    }
}
