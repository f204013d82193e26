//! Computes track statistics from units. Does no I/O.

use weft_cluster::map_tracks;
use weft_cluster::stream::Entry;
use weft_proto::bitstream::{CodecProp, codec_props};
use weft_proto::id::Position;
use weft_proto::media::{Codec, Kind, Track, TrackId, Tracks, Unit};

use super::{StreamReport, TrackReport};

/// Measures the latest publisher of a stream.
pub(super) struct StreamMeter {
    tracks: Tracks,
    meters: Vec<TrackMeter>,
    last: Option<(Position, u32)>,
    lost: u64,
}

/// The frames of one track.
#[derive(Clone, Default)]
pub(super) struct TrackMeter(Vec<FrameSample>);

#[derive(Clone, Copy)]
struct FrameSample {
    /// In seconds.
    dts: f64,
    pts: i64,
    bytes: usize,
    is_keyframe: bool,
}

impl StreamMeter {
    pub(super) fn new(tracks: Tracks) -> Self {
        Self { meters: vec![TrackMeter::default(); tracks.len()], tracks, last: None, lost: 0 }
    }

    pub(super) fn add(&mut self, entry: &Entry) {
        match self
            .last
            .filter(|(at, publication)| (at.epoch, *publication) == (entry.position.epoch, entry.publication))
        {
            Some((at, _)) => self.lost += entry.position.seq.saturating_sub(at.seq + 1),
            None => *self = Self::new(entry.tracks.clone()),
        }
        if !self.tracks.is_same_list(&entry.tracks) {
            let meter = |old: Option<TrackId>| old.map(|old| std::mem::take(&mut self.meters[usize::from(old.0)]));
            self.meters =
                map_tracks(&self.tracks, &entry.tracks).into_iter().map(meter).map(Option::unwrap_or_default).collect();
        }
        (self.last, self.tracks) = (Some((entry.position, entry.publication)), entry.tracks.clone());
        if entry.unit.is_filled_silence(&entry.tracks) {
            return;
        }
        let meter = self.meters.get_mut(usize::from(entry.unit.track.0));
        if let Some((meter, track)) = meter.zip(entry.tracks.get(entry.unit.track)) {
            meter.add(track, &entry.unit);
        }
    }

    pub(super) fn forget_losses(&mut self) {
        self.lost = 0;
    }

    /// Whether every track that needs keyframes has had at least `count`.
    pub(super) fn has_keyframes(&self, count: usize) -> bool {
        self.each().all(|(track, meter)| !track.codec.has_dependent_units() || meter.keyframes().count() >= count)
    }

    pub(super) fn report(&self) -> StreamReport {
        StreamReport {
            seconds: rounded(self.meters.iter().map(|meter| span(&meter.0)).fold(0.0, f64::max)),
            tracks: self.each().map(|(track, meter)| meter.report(track)).collect(),
            lost_frames: self.lost,
            ..StreamReport::default()
        }
    }

    fn each(&self) -> impl Iterator<Item = (&Track, &TrackMeter)> {
        self.tracks.iter().map(|(_, track)| track).zip(&self.meters)
    }
}

impl TrackMeter {
    pub(super) fn add(&mut self, track: &Track, unit: &Unit) {
        let (bytes, has_room) = (unit.payload.len(), self.0.len() < FRAMES_MAX);
        match self.0.last_mut() {
            // A unit of an unparsed codec is one packet of a frame.
            Some(last) if matches!(track.codec, Codec::Opaque(_)) && last.pts == unit.pts => last.bytes += bytes,
            _ if has_room => {
                let dts = track.clock_rate.to_micros(unit.dts) as f64 / 1e6;
                self.0.push(FrameSample { dts, pts: unit.pts, bytes, is_keyframe: unit.random_access });
            }
            _ => {}
        }
    }

    pub(super) fn report(&self, track: &Track) -> TrackReport {
        let (frames, kind) = (&with_even_start(&self.0)[..], track.codec.kind());
        let mut steps: Vec<f64> = frames.windows(2).map(|pair| pair[1].dts - pair[0].dts).collect();
        steps.sort_by(f64::total_cmp);
        let usual = steps.get(steps.len() / 2).copied().unwrap_or_default();
        // Data tracks have no regular rate.
        let regular = if kind == Kind::Data { &[] } else { &steps[..] };
        let gaps = &regular[regular.partition_point(|step| *step <= GAP_SECONDS_MIN.max(3.0 * usual))..];
        // Keyframes are large, so measure rates over whole GOPs if there are any.
        let keyframes: Vec<usize> = self.keyframes().collect();
        let whole = if let [first, .., last] = keyframes[..] { &frames[first..=last] } else { frames };
        let per_second = |amount: u64| (span(whole) > 0.0).then(|| amount as f64 / span(whole));
        let groups = keyframes.iter().zip(keyframes.iter().copied().skip(1).chain(frames.len().checked_sub(1)));
        let longest_group = groups.map(|(from, to)| span(&frames[*from..=to])).reduce(f64::max);
        TrackReport {
            frames: frames.len() as u64,
            frame_rate: per_second(whole.len().saturating_sub(1) as u64).filter(|_| kind == Kind::Video).map(rounded),
            bits_per_second: per_second(whole.iter().skip(1).map(|frame| frame.bytes as u64 * 8).sum())
                .map(|it| it.round() as u64),
            keyframe_interval: longest_group.filter(|_| track.codec.has_dependent_units()).map(rounded),
            b_frames: kind == Kind::Video && frames.windows(2).any(|pair| pair[1].pts < pair[0].pts),
            gaps: gaps.len() as u64,
            longest_gap: gaps.last().copied().map(rounded),
            stuck_frames: regular.partition_point(|step| *step < STEP_SECONDS_MIN) as u64,
            ..described(&track.codec)
        }
    }

    fn keyframes(&self) -> impl Iterator<Item = usize> {
        self.0.iter().enumerate().filter_map(|(index, frame)| frame.is_keyframe.then_some(index))
    }
}

/// Fills a report from the codec parameters.
fn described(codec: &Codec) -> TrackReport {
    let props = codec_props(codec);
    let text = |name: &str| match &props.iter().find(|(key, _)| *key == name)?.1 {
        CodecProp::Text(text) if !text.is_empty() => Some(text.to_string()),
        CodecProp::Number(number) => Some(number.to_string()),
        _ => None,
    };
    let number = |name| text(name).and_then(|text| text.parse().ok()).unwrap_or(0);
    let numbers: [u32; 4] = match codec {
        Codec::Vp8(config) => [config.width.into(), config.height.into(), 0, 0],
        Codec::Vp9(config) => [config.width, config.height, 0, 0],
        Codec::MpegAudio(config) => [0, 0, config.sample_rate, config.channels.into()],
        Codec::Flac(config) => [0, 0, config.sample_rate, config.channels.into()],
        _ => ["width", "height", "sampleRate", "channelCount"].map(number),
    };
    let [width, height, sample_rate, channel_count] = numbers.map(|number| (number > 0).then_some(number));
    let kind = match codec.kind() {
        Kind::Video => "video",
        Kind::Audio => "audio",
        Kind::Data => "data",
    };
    let (kind, codec, profile, level) = (kind.to_owned(), codec.label().to_owned(), text("profile"), text("level"));
    TrackReport { kind, codec, profile, level, width, height, sample_rate, channel_count, ..TrackReport::default() }
}

/// Respaces the initial frames like the rest. Servers with fast start compress the timestamps of the first GOP.
fn with_even_start(frames: &[FrameSample]) -> Vec<FrameSample> {
    let mut frames = frames.to_vec();
    let seconds = BURST_SECONDS_MAX.min(span(&frames) / 2.0);
    let count = frames.partition_point(|frame| frame.dts - frames[0].dts < seconds);
    let (start, rest) = frames.split_at_mut(count);
    let steps = rest.windows(2).map(|pair| pair[1].dts - pair[0].dts).filter(|step| *step <= GAP_SECONDS_MIN);
    let step = steps.clone().sum::<f64>() / steps.count().max(1) as f64;
    if count.saturating_sub(1) as f64 * step > seconds {
        start.iter_mut().rev().zip(1..).for_each(|(frame, back)| frame.dts = rest[0].dts - f64::from(back) * step);
    }
    frames
}

fn span(frames: &[FrameSample]) -> f64 {
    frames.first().zip(frames.last()).map_or(0.0, |(first, last)| last.dts - first.dts)
}

fn rounded(number: f64) -> f64 {
    (number * 100.0).round() / 100.0
}

/// One minute of Opus at its shortest frame duration; 768 KB.
const FRAMES_MAX: usize = 24_000;

/// Longest initial burst. A paced burst takes longer than the usual 0.1 s.
const BURST_SECONDS_MAX: f64 = 1.0;

/// Shorter gaps are unnoticeable jitter, common with cheap cameras.
const GAP_SECONDS_MIN: f64 = 0.25;

/// A smaller step marks a timestamp that went backwards and was clamped to the previous one, or one tick past it.
const STEP_SECONDS_MIN: f64 = 0.0002;
