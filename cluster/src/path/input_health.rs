//! Judges a publisher by the media that readers can use, whatever else it sends. Pure.

use std::time::Duration;

use weft_proto::media::Kind;
use weft_proto::time::Now;

/// Video counts as missing once it has been absent for this long, and for [`GAPS`] times its longest gap so far.
pub const VIDEO_PATIENCE: Duration = Duration::from_secs(30);
const GAPS: u32 = 3;

/// Video has worked once it has had this many frames.
const WORKING_FRAMES: u64 = 10;

/// What arrives instead of usable video. If several apply, the last in this list is reported, because it causes the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum VideoFault {
    /// No video at all.
    #[default]
    Nothing,
    /// Only frames that depend on others.
    NoKeyframe,
    /// Keyframes without the parameters to decode them.
    NoParameterSets,
    /// Packets that do not fit the declared codec.
    OtherCodec,
}

/// Something that is wrong with a publisher's media.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum InputFault {
    /// The video has stopped, but not the other tracks.
    VideoStalled(VideoFault),
    /// There has been no usable video for too long.
    VideoMissing(VideoFault),
    /// A track is rescaled, because its clock runs at this speed.
    WrongClock(Kind, f64),
    /// Audio arrives with this undeclared RTP payload type, and is dropped.
    AudioDropped(u8),
    /// A standby is connected, but could not take over.
    Standby(StandbyFault),
}

/// Why a standby could not take over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StandbyFault {
    /// Its media or its video has stopped.
    Stalled,
    /// It has sent no keyframe that Weft recognises.
    NoKeyframe,
    /// Its last keyframe is older than a log keeps.
    LongGroups,
}

/// The state of one publisher's media.
#[derive(Clone, Copy, Debug, Default)]
pub struct InputHealth {
    /// Whether it announces video that may not pause.
    pub(crate) expects_video: bool,
    /// When the last usable frame arrived, or else the publisher.
    last_frame: Now,
    longest_gap: Duration,
    frames: u64,
    instead: VideoFault,
    pub(crate) wrong_clock: Option<(Kind, f64)>,
    pub(crate) dropped_audio: Option<u8>,
}

impl VideoFault {
    /// A clause for people.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Nothing => "no video arrives",
            Self::NoKeyframe => "the video has no keyframe",
            Self::NoParameterSets => "the video has no parameter sets",
            Self::OtherCodec => "the video has another codec than declared, or is damaged",
        }
    }
}

impl InputHealth {
    pub(crate) fn begin(now: Now) -> Self {
        Self { last_frame: now, ..Self::default() }
    }

    pub(crate) fn note_frame(&mut self, now: Now) {
        if self.has_had_video() {
            self.longest_gap = self.longest_gap.max(now.since(self.last_frame));
        }
        self.last_frame = now;
        self.frames += 1;
        self.instead = VideoFault::Nothing;
    }

    pub(crate) fn note_unusable(&mut self, fault: VideoFault) {
        self.instead = self.instead.max(fault);
    }

    /// What has arrived since the last usable frame.
    pub const fn instead(&self) -> VideoFault {
        self.instead
    }

    /// Whether a keyframe has arrived, so that the frames after it can be used.
    pub(crate) const fn has_had_video(&self) -> bool {
        self.frames > 0
    }

    /// Whether it announces video and has had none.
    pub const fn awaits_video(&self) -> bool {
        self.expects_video && !self.has_had_video()
    }

    /// Whether it has had more than a few frames.
    pub const fn has_worked(&self) -> bool {
        self.frames >= WORKING_FRAMES
    }

    /// Whether its video has been absent for `patience`, and for several of its longest gaps.
    pub fn lacks_video(&self, patience: Duration, now: Now) -> bool {
        self.expects_video && now.since(self.last_frame) > patience.max(self.longest_gap * GAPS)
    }

    pub(crate) fn faults(&self, now: Now) -> impl Iterator<Item = InputFault> + use<> {
        let video = self.lacks_video(VIDEO_PATIENCE, now).then_some(InputFault::VideoMissing(self.instead));
        let clock = self.wrong_clock.map(|(kind, speed)| InputFault::WrongClock(kind, speed));
        [video, clock, self.dropped_audio.map(InputFault::AudioDropped)].into_iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first second at which video is missing, if frames arrive at these.
    fn missing_at(frames: impl Iterator<Item = u64>) -> Option<u64> {
        let (mut health, frames) =
            (InputHealth { expects_video: true, ..InputHealth::default() }, Vec::from_iter(frames));
        (0..600).find(|second| {
            let now = Now::from_micros(second * 1_000_000);
            if frames.contains(second) {
                health.note_frame(now);
            }
            health.lacks_video(VIDEO_PATIENCE, now)
        })
    }

    #[test]
    fn video_is_missing_after_three_of_its_gaps() {
        assert_eq!(missing_at(0..0), Some(31));
        assert_eq!(missing_at(0..5), Some(35));
        assert_eq!(missing_at((19..600).step_by(20)), None);
        assert_eq!(missing_at((0..=100).step_by(20)), Some(161));
    }
}
