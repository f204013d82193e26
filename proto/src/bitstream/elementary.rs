//! Converts the access units of a demuxed elementary stream into units.

use super::samples::{SampleClock, rates, samples_of};
use super::{DtsEstimator, Inspector};
use crate::media::{Codec, Payload, Track, TrackId, Unit};
use crate::time::ClockRate;

/// Converts one stream's access units and container timestamps into units.
#[derive(Clone, Debug)]
pub struct ElementaryStream {
    inspector: Inspector,
    clock_rate: ClockRate,
    samples: Option<SampleClock>,
    /// Created if the container provides no DTS.
    estimated: Option<DtsEstimator>,
    pes_dts: PesDts,
}

/// Where the DTS of a stream's PES packets comes from.
#[derive(Clone, Copy, Debug)]
enum PesDts {
    /// There has been neither a DTS nor reordering. Holds the last PTS.
    Unknown(Option<i64>),
    Given,
    Estimated,
}

/// A PTS that steps back by a second or more is a restart, not reordering.
const REORDER_TICKS_MAX: i64 = 90_000;

/// A unit, with the new codec parameters if it changes them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElementaryUnit {
    /// The unit, with timestamps on the sender's timeline.
    pub unit: Unit,
    /// The track's codec, if it changed.
    pub codec: Option<Codec>,
    /// The clock rate of the unit's timestamps.
    pub clock_rate: ClockRate,
}

impl ElementaryStream {
    /// Creates a stream with the codec that the container declares.
    pub fn new(codec: Codec) -> Self {
        let (clock_rate, samples) = rates(&codec);
        Self {
            inspector: Inspector::new(codec),
            clock_rate,
            samples: samples.map(SampleClock::new),
            estimated: None,
            pes_dts: PesDts::Unknown(None),
        }
    }

    /// The codec with the parameters last seen.
    pub const fn codec(&self) -> &Codec {
        self.inspector.codec()
    }

    /// Returns the track once all its codec parameters are known.
    pub fn track(&self) -> Option<Track> {
        let codec = self.inspector.codec();
        codec.has_parameters().then(|| Track { codec: codec.clone(), clock_rate: self.clock_rate })
    }

    /// The clock rate of the units' timestamps.
    pub const fn clock_rate(&self) -> ClockRate {
        self.clock_rate
    }

    /// Processes a video frame from a PES packet, where a missing DTS equals the PTS. If a stream never has a DTS but
    /// its PTS steps back, it gets estimates from then on: GStreamer writes such streams when its input lacks a DTS.
    pub fn take_pes(
        &mut self,
        track: TrackId,
        payload: Payload,
        (pts, dts): (i64, Option<i64>),
    ) -> Option<ElementaryUnit> {
        let steps_back = |last: i64| (1..REORDER_TICKS_MAX).contains(&last.saturating_sub(pts));
        self.pes_dts = match self.pes_dts {
            _ if dts.is_some() => PesDts::Given,
            PesDts::Unknown(Some(last)) if steps_back(last) => PesDts::Estimated,
            PesDts::Unknown(_) => PesDts::Unknown(Some(pts)),
            known => known,
        };
        let is_given = matches!(self.pes_dts, PesDts::Given);
        let mut taken = self.take(track, payload, (pts, is_given.then(|| dts.unwrap_or(pts))), ClockRate::VIDEO)?;
        if matches!(self.pes_dts, PesDts::Unknown(_)) {
            taken.unit.dts = taken.unit.pts;
        }
        Some(taken)
    }

    /// Processes an access unit whose timestamps are in ticks of `rate`, and estimates a missing DTS. Returns `None`
    /// if the unit is unusable, or empty after cleaning.
    pub fn take(
        &mut self,
        track: TrackId,
        payload: Payload,
        (pts, dts): (i64, Option<i64>),
        rate: ClockRate,
    ) -> Option<ElementaryUnit> {
        let inspected = self.inspector.inspect(payload)?;
        let codec = inspected.codec_changed.then(|| self.inspector.codec().clone());
        let (pts, dts) = match &mut self.samples {
            // Timestamps that already count samples need no correction.
            Some(_) if rate == self.clock_rate => (pts, pts),
            Some(clock) => {
                let samples = samples_of(self.inspector.codec(), &inspected.payload);
                let ticks = clock.ticks(rate.to_micros(pts), samples, self.clock_rate);
                (ticks, ticks)
            }
            None => {
                let convert = |ticks| rate.convert(ticks, self.clock_rate);
                let pts = convert(pts);
                let estimated = &mut self.estimated;
                let dts = dts.map(convert).unwrap_or_else(|| {
                    let codec = self.inspector.codec();
                    let estimator = estimated.get_or_insert_with(|| DtsEstimator::new(codec));
                    estimator.dts(pts, inspected.random_access, codec)
                });
                (pts, dts.min(pts))
            }
        };
        let unit = Unit {
            track,
            pts,
            dts,
            captured: None,
            random_access: inspected.random_access,
            discardable: inspected.discardable,
            marker: false,
            payload: inspected.payload,
        };
        Some(ElementaryUnit { unit, codec, clock_rate: self.clock_rate })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::bitstream::aac::{build_asc, config_from_asc};
    use crate::bitstream::testdata::*;
    use crate::media::H264Config;

    #[test]
    fn video_track_needs_parameter_sets() {
        let mut stream = ElementaryStream::new(Codec::H264(H264Config::default()));
        assert_eq!(stream.track(), None);
        let sets = crate::bitstream::h264::parse_avcc(&hex(AVCC)).unwrap().config;
        let frames = [sets.sps[0].clone(), sets.pps[0].clone(), Bytes::from_static(&[0x65, 0x88, 0x80])];
        let times = (1_280, Some(640));
        let rate = ClockRate::new(12_800).unwrap();
        let taken = stream.take(TrackId(3), Payload::from_frames(frames), times, rate).unwrap();
        assert_eq!((taken.unit.track, taken.unit.pts, taken.unit.dts), (TrackId(3), 9_000, 4_500));
        assert!(taken.unit.random_access && taken.codec.is_some());
        assert_eq!(stream.track().unwrap().codec, Codec::H264(sets));
    }

    #[test]
    fn audio_timestamps_are_sample_accurate() {
        let asc = build_asc(2, 44_100, 2).unwrap();
        let mut stream = ElementaryStream::new(Codec::Aac(config_from_asc(asc).unwrap()));
        for frame in 0..1_000 {
            let payload = Payload::single(Bytes::from_static(&[0x21, 1]));
            let stamped = frame * 1_024 * 90_000 / 44_100;
            let taken = stream.take(TrackId(0), payload, (stamped, None), ClockRate::VIDEO).unwrap();
            assert_eq!(taken.unit.pts, frame * 1_024);
        }
    }
}
