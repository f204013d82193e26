//! Prepares recordings without waiting for a publisher: ffmpeg encodes a clip, and the recorder's segmenter cuts it.

use std::fs;
use std::io::Write as _;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use weft_proto::bitstream::g711;
use weft_proto::id::PathName;
use weft_proto::media::{
    AudioLayout, Codec, G711Law, Kind, MessageContent, MessageFormat, Payload, TimedMessage, Track, TrackId, Tracks,
    Unit,
};
use weft_proto::mp4::{self, Mp4Demuxer};
use weft_proto::recording::{
    FileTemplate, RecordingEvent, RecordingFormat, RecordingOptions, RecordingSegmenter, stream_id,
};
use weft_proto::time::{ClockRate, WallClock};
use weft_tests::clients::packets;
use weft_tests::media::QUIET;
use weft_tests::server::Server;
use weft_tests::tools;

use super::playback_address;

/// The date of timestamp zero: 2026-01-01T00:00:00Z.
const ZERO: WallClock = WallClock::from_unix_micros(1_767_225_600_000_000);

/// The `recordPath` of prepared files. Without `record`, nothing deletes them.
pub(crate) const RECORD_PATH: &str = "recordings/%path/%s-%f";

/// Video at 25 fps with a keyframe each second, and AAC.
#[derive(Clone)]
pub(crate) struct Footage(Vec<(Unit, Tracks)>);

impl Footage {
    pub(crate) fn new(seconds: u32) -> Self {
        Self::encoded(seconds, "")
    }

    /// `options` override the encoders' settings.
    pub(super) fn encoded(seconds: u32, options: &str) -> Self {
        let file = tempfile::NamedTempFile::new().unwrap();
        let arguments = format!(
            "-f lavfi -i testsrc2=size=160x120:rate=25 -f lavfi -i anoisesrc=seed=7:sample_rate=48000 -t {seconds} \
             -c:v libx264 -preset ultrafast -pix_fmt yuv420p -g 25 -threads 1 -c:a aac -aac_coder fast -b:a 32k \
             -use_editlist 0 {options} -f mp4"
        );
        tools::run(Command::new(tools::ffmpeg()).args(QUIET).args(arguments.split_whitespace()).arg(file.path()));
        let mut demuxer = Mp4Demuxer::of_file(&fs::read(file.path()).unwrap()).unwrap();
        let units: Vec<Unit> = std::iter::from_fn(|| demuxer.take()).map(|taken| taken.unit).collect();
        let tracks = Tracks::new(demuxer.tracks().flatten().collect()).unwrap();
        // The muxer stretches the first frames to hide the audio encoder's delay.
        let mut counts = [0, 0];
        let retimed = units.into_iter().map(|unit| {
            let count = &mut counts[usize::from(unit.track.0)];
            let step = if unit.track == TrackId(0) { 3600 } else { 1024 };
            let (dts, delay) = (*count * step, (unit.pts - unit.dts) / step * step);
            *count += 1;
            (Unit { dts, pts: dts + delay, ..unit }, tracks.clone())
        });
        let mut units: Vec<_> = retimed.collect();
        units.sort_by_key(micros);
        Self(units).during(0..seconds.into())
    }

    /// The units in an interval of seconds. They keep their timestamps.
    pub(super) fn during(&self, seconds: Range<i64>) -> Self {
        Self(self.0.iter().filter(|unit| seconds.contains(&micros(unit).div_euclid(1_000_000))).cloned().collect())
    }

    /// Moves timestamp zero to a date, in seconds of Unix time.
    pub(super) fn dated(mut self, unix_seconds: i64) -> Self {
        for (unit, tracks) in &mut self.0 {
            let rate = tracks.get(unit.track).unwrap().clock_rate;
            let shift = rate.from_micros(unix_seconds * 1_000_000 - ZERO.unix_micros());
            (unit.dts, unit.pts) = (unit.dts + shift, unit.pts + shift);
        }
        self
    }

    pub(super) fn then(mut self, later: Self) -> Self {
        self.0.extend(later.0);
        self
    }

    /// Replaces the audio by G.711. `signal` returns the sample for a timestamp at 8 kHz.
    pub(super) fn with_g711(self, signal: fn(i64) -> i16) -> Self {
        let codec = Codec::G711(G711Law::Mu, AudioLayout { sample_rate: 8000, channels: 1 });
        let audio = Track { codec, clock_rate: ClockRate::new(8000).unwrap() };
        let tracks = Tracks::new([self.0[0].1.get(TrackId(0)).unwrap().clone(), audio].into()).unwrap();
        let frames = self.0.into_iter().map(|(unit, _)| unit).filter(|unit| unit.track == TrackId(0));
        let units = frames.flat_map(|frame| {
            let dts = frame.dts / 3600 * 320;
            let payload = Payload::single((dts..dts + 320).map(|at| g711::compress(G711Law::Mu, signal(at))).collect());
            let packet = Unit { track: TrackId(1), dts, pts: dts, random_access: true, payload, ..frame };
            [frame, packet]
        });
        Self(units.map(|unit| (unit, tracks.clone())).collect())
    }

    /// Repeats the video of the first second.
    pub(super) fn looped(&self, seconds: i64) -> Self {
        let frames = self.during(0..1).0.into_iter().filter(|(unit, _)| unit.track == TrackId(0));
        let frames = Vec::from_iter(frames.map(|(unit, _)| unit));
        let tracks = Tracks::new([self.0[0].1.get(TrackId(0)).unwrap().clone()].into()).unwrap();
        let shifted =
            |ticks: i64| frames.iter().map(move |it| Unit { dts: it.dts + ticks, pts: it.pts + ticks, ..it.clone() });
        Self((0..seconds).flat_map(|second| shifted(second * 90_000)).map(|unit| (unit, tracks.clone())).collect())
    }

    /// Adds a message for each tenth of the first seconds, with the number of that tenth as its data. `delay` returns
    /// the seconds by which one arrives after its date.
    pub(super) fn with_messages(mut self, seconds: i64, delay: impl Fn(i64) -> i64) -> Self {
        let tracks = self.0[0].1.clone();
        for number in 0..seconds * 10 {
            let date = WallClock::from_unix_micros(ZERO.unix_micros() + number * 100_000);
            let content = MessageContent::new("boxes", MessageFormat::Json, number.to_string());
            let arrival = (number * 100_000 + delay(number) * 1_000_000).max(0);
            self.0.push((TimedMessage { date, content }.to_unit(arrival, false), tracks.clone()));
        }
        self.0.sort_by_key(micros);
        self
    }

    pub(super) fn without_video(mut self) -> Self {
        self.0.retain(|(unit, _)| unit.track != TrackId(0));
        self
    }

    /// Writes the path `cam` below a node's folder as one recorder would, in MP4 segments of 3 s.
    pub(crate) fn record(&self, folder: &Path) -> Vec<PathBuf> {
        self.record_as(folder, "cam", RecordingFormat::Fmp4)
    }

    pub(crate) fn record_as(&self, folder: &Path, path: &str, format: RecordingFormat) -> Vec<PathBuf> {
        self.record_in_parts(folder, path, format, Duration::from_millis(400), Duration::from_secs(3))
    }

    pub(super) fn record_in_parts(
        &self,
        folder: &Path,
        path: &str,
        format: RecordingFormat,
        part_duration: Duration,
        segment_duration: Duration,
    ) -> Vec<PathBuf> {
        let options = RecordingOptions { format, part_duration, part_bytes_max: 1 << 20, segment_duration };
        let publisher = [path.bytes().fold(0, u8::wrapping_add); 8];
        let mut stream = stream_id(publisher, i128::from(micros(&self.0[0])).to_be_bytes());
        if self.0.iter().any(|(unit, _)| unit.is_message()) {
            // The mark of a run with messages.
            stream[8] |= 0b1100_0000;
        }
        let (mut segmenter, mut events) = (RecordingSegmenter::new(options, stream), Vec::new());
        self.0.iter().for_each(|(unit, tracks)| segmenter.push(unit, tracks, ZERO, &mut events));
        segmenter.finish(&mut events);
        let template = FileTemplate::new(RECORD_PATH, format.extension()).unwrap();
        let (mut files, mut content) = (Vec::new(), Vec::new());
        for event in events {
            match event {
                RecordingEvent::Begin { start, header } => {
                    files.push(folder.join(template.format(&PathName::new(path).unwrap(), start, 0)));
                    content = header.into();
                }
                RecordingEvent::Part { bytes, .. } | RecordingEvent::LatePart { bytes, .. } => {
                    content.write_all(&bytes).unwrap();
                }
                RecordingEvent::End { duration_micros } => {
                    if format == RecordingFormat::Fmp4 {
                        let (offset, field) = mp4::duration_field(duration_micros);
                        content[offset as usize..][..field.len()].copy_from_slice(&field);
                    }
                    let file = files.last().unwrap();
                    fs::create_dir_all(file.parent().unwrap()).unwrap();
                    fs::write(file, &content).unwrap();
                }
            }
        }
        files
    }

    /// Asserts that a file or a playlist has exactly these frames.
    #[track_caller]
    pub(super) fn assert_in(&self, input: impl AsRef<Path>) {
        // Compare only the ends, because containers prefix frames differently.
        let end = |bytes: &[u8]| bytes[bytes.len().saturating_sub(4)..].to_vec();
        for (track, kind) in [(0, Kind::Video), (1, Kind::Audio)] {
            let units = self.0.iter().filter(|(unit, _)| unit.track == TrackId(track));
            let expected: Vec<_> =
                units.map(|(unit, _)| end(&unit.payload.frames().last().unwrap().slices().concat())).collect();
            let found: Vec<_> = packets(input.as_ref(), kind).iter().map(|packet| end(&packet.data)).collect();
            assert!(found == expected, "{kind:?}: {} frames instead of {}, or other ones", found.len(), expected.len());
        }
    }
}

fn micros((unit, tracks): &(Unit, Tracks)) -> i64 {
    tracks.get(unit.track).unwrap().clock_rate.to_micros(unit.dts)
}

/// The date of a timestamp in the first minute, as the server writes it.
pub(crate) fn date(second: u32) -> String {
    format!("2026-01-01T00:00:{second:02}Z")
}

/// Starts a node that serves prepared files. `path_keys` is empty or ends with a comma.
pub(super) fn serve(path_keys: &str) -> (Server, SocketAddr) {
    let (playback, keys) = playback_address();
    (Server::with(&format!("{keys}pathDefaults: {{{path_keys} recordPath: '{RECORD_PATH}'}}")), playback)
}
