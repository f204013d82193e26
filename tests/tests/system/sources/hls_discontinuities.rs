//! A source playlist with discontinuities becomes one continuous stream over every protocol: timestamps increase and
//! players keep playing.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use weft_proto::media::Kind;
use weft_tests::deadline::Deadline;
use weft_tests::hls::{Contents, Viewer};
use weft_tests::media::{Audio, FRAME_RATE, Media, QUIET, Video};
use weft_tests::origin::Origin;
use weft_tests::process::Process;
use weft_tests::rtsp::Arrival;
use weft_tests::server::Server;
use weft_tests::{rtmp, rtsp, tools, wait};

const FILM: Media = Media::new(Video::H264, Audio::Aac);

/// A different resolution, and therefore different parameter sets.
const LARGE: Media = FILM.with_kilobits(2_000);

/// An advertisement with another codec.
const OTHER_VIDEO: Media = Media::new(Video::H265, Audio::Aac);

const OTHER_AUDIO: Media = Media::new(Video::H264, Audio::Mp3);

/// A range of a file, as start and end in seconds. Each segment is one second long.
type Piece = (Media, u32, u32);

/// Writes a playlist with a discontinuity between consecutive pieces.
fn write(origin: &Origin, pieces: &[Piece], is_fragmented: bool) {
    let mut playlist = "#EXTM3U\n#EXT-X-VERSION:7\n#EXT-X-TARGETDURATION:1\n#EXT-X-PLAYLIST-TYPE:VOD\n".to_owned();
    for (number, (media, from, to)) in pieces.iter().enumerate() {
        let folder = media.to_string();
        let (extension, more) = if is_fragmented {
            ("m4s", "-hls_segment_type fmp4 -hls_fmp4_init_filename init.mp4 ")
        } else {
            ("ts", "")
        };
        if !origin.file(&folder).is_dir() {
            std::fs::create_dir(origin.file(&folder)).expect("create a folder");
            let kind = "-t 20 -hls_playlist_type vod";
            origin.mux_once(
                *media,
                &format!("{kind} {more}-hls_segment_filename {folder}/%d.{extension} {folder}/own.m3u8"),
            );
        }
        if number > 0 {
            playlist += "#EXT-X-DISCONTINUITY\n";
        }
        if is_fragmented {
            playlist += &format!("#EXT-X-MAP:URI=\"{folder}/init.mp4\"\n");
        }
        (*from..*to).for_each(|number| playlist += &format!("#EXTINF:1.0,\n{folder}/{number}.{extension}\n"));
    }
    std::fs::write(origin.file("index.m3u8"), playlist + "#EXT-X-ENDLIST\n").expect("write the playlist");
}

/// Starts a node that pulls the playlist on demand.
fn node(origin: &Origin) -> Server {
    let keys = "sourceOnDemand: yes, sourceOnDemandCloseAfter: 500ms";
    Server::with_paths("", &format!("  film: {{source: '{}', {keys}}}\n", origin.url("index.m3u8")))
}

/// Timeout for readers: about twice the length of the media.
const READ_WITHIN: Duration = Duration::from_secs(40);

/// The frames that a reader received.
struct Seen {
    who: &'static str,
    video: Vec<Arrival>,
    audio: Vec<Arrival>,
}

impl Seen {
    /// Reads until both tracks have `seconds` of media.
    fn of(who: &'static str, seconds: u32, mut next: impl FnMut(Instant) -> Option<Arrival>) -> Self {
        let mut seen = Self { who, video: Vec::new(), audio: Vec::new() };
        let end = Instant::now() + READ_WITHIN;
        while seen.micros() < i64::from(seconds) * 1_000_000 {
            let Some(unit) = next(end) else { panic!("{who}: only {} µs within {READ_WITHIN:?}", seen.micros()) };
            if unit.kind == Kind::Video { &mut seen.video } else { &mut seen.audio }.push(unit);
        }
        seen
    }

    /// The duration of the shorter track.
    fn micros(&self) -> i64 {
        let lengths = [&self.video, &self.audio].map(|units| match &units[..] {
            [first, .., last] => last.micros - first.micros,
            _ => 0,
        });
        lengths[0].min(lengths[1])
    }

    /// Asserts for each (frames, seconds, maximum step) that timestamps increase by at most that step, and that at
    /// least 90% of the expected frames arrived.
    fn check(&self, pieces: &[(&[Arrival], u32, i64)]) {
        for (units, seconds, max_step) in pieces {
            let steps = units.windows(2).map(|pair| pair[1].micros - pair[0].micros);
            let (shortest, longest) = (steps.clone().min().unwrap_or(0), steps.max().unwrap_or(0));
            assert!(shortest > 0 && longest <= *max_step, "{}: steps from {shortest} to {longest} µs", self.who);
            let all = (seconds * FRAME_RATE) as usize;
            assert!(units.len() >= all * 9 / 10, "{}: {} units of {all}", self.who, units.len());
        }
    }
}

/// An ffmpeg process that decodes a stream and writes one line per frame to a file.
struct Decoder {
    process: Process,
    folder: TempDir,
}

impl Decoder {
    fn start(options: &[&str], url: &str) -> Self {
        let folder = TempDir::new().expect("create a temporary folder");
        let mut ffmpeg = Command::new(tools::ffmpeg9());
        ffmpeg.args(QUIET).args(options).args(["-i", url, "-map", "0:v:0", "-fps_mode", "passthrough"]);
        ffmpeg.args(["-vf", "scale=320:240", "-flush_packets", "1", "-f", "framecrc"]).arg(folder.path().join("seen"));
        Self { process: Process::start(format!("ffmpeg decoding {url}"), ffmpeg), folder }
    }

    /// Waits for `seconds` of distinct frames with increasing timestamps. Later frames are ignored, because the
    /// playlist may have restarted.
    fn check(&self, seconds: u32) {
        let wanted = (seconds * FRAME_RATE) as usize;
        let what =
            || format!("{wanted} frames, got {}:\n{}", decoded_frames(self.folder.path()).len(), self.process.log());
        wait::until(std::fmt::from_fn(|f| f.write_str(&what())), 40, || {
            (decoded_frames(self.folder.path()).len() >= wanted).then_some(())
        });
        let decoded_frames: Vec<DecodedFrame> = decoded_frames(self.folder.path()).into_iter().take(wanted).collect();
        let (times, decoded_frames): (Vec<i64>, BTreeSet<String>) = decoded_frames.into_iter().unzip();
        // The first timestamps are compressed, and all are rounded to the frame rate.
        assert!(times.windows(2).all(|pair| pair[1] >= pair[0]), "{times:?}");
        let later = &times[FRAME_RATE as usize..];
        assert!(later.windows(2).all(|pair| pair[1] > pair[0]), "{later:?}");
        assert!(
            decoded_frames.len() * 10 >= times.len() * 9,
            "{} of {} frames are distinct",
            decoded_frames.len(),
            times.len()
        );
    }
}

/// The timestamp and checksum of a decoded frame.
type DecodedFrame = (i64, String);

fn decoded_frames(folder: &Path) -> Vec<DecodedFrame> {
    let text = std::fs::read_to_string(folder.join("seen")).unwrap_or_default();
    let complete = text.rfind('\n').map_or("", |end| &text[..end]);
    let lines = complete.lines().filter(|line| !line.starts_with('#'));
    let fields = lines.map(|line| line.split(',').map(|field| field.trim().to_owned()).collect::<Vec<_>>());
    fields.filter_map(|fields| Some((fields.get(2)?.parse::<i64>().ok()?, fields.get(5)?.clone()))).collect()
}

/// Reads `seconds` of media over RTSP and RTMP, and reads HLS until it has seen `discontinuities`.
fn read(node: &Server, seconds: u32, discontinuities: usize) -> [Seen; 2] {
    std::thread::scope(|scope| {
        let over_rtsp = scope.spawn(|| {
            let mut player = rtsp::Player::start(node.rtsp_address(), &node.rtsp("film"));
            Seen::of("RTSP", seconds, |limit| player.next(limit).expect("connected"))
        });
        let over_rtmp = scope.spawn(|| {
            let mut player = rtmp::Player::start(node.rtmp_address(), "film");
            Seen::of("RTMP", seconds, |limit| player.next(limit).expect("connected"))
        });
        let mut viewer = Viewer::join(node.hls_address(), "film", &Contents::default());
        let end = Instant::now() + READ_WITHIN;
        while viewer.discontinuities < discontinuities {
            assert!(Instant::now() < end, "{} discontinuities of {discontinuities}", viewer.discontinuities);
            viewer.step();
        }
        [over_rtsp, over_rtmp].map(|reader| reader.join().expect("an uninterrupted reader"))
    })
}

/// Generates the media, then starts the test's deadline.
fn limit(seconds: u64, media: &[Media]) -> Deadline {
    for one in media {
        one.nut();
    }
    Deadline::seconds(seconds)
}

/// Cuts with timestamp jumps and changes of parameter sets and resolution.
const CUTS: &[Piece] = &[(FILM, 0, 6), (FILM, 10, 13), (LARGE, 0, 3), (FILM, 13, 17)];

fn check_cuts(is_fragmented: bool) {
    let origin = Origin::start();
    write(&origin, CUTS, is_fragmented);
    let node = node(&origin);
    let decoders = [
        Decoder::start(&["-rtsp_transport", "tcp"], &node.rtsp("film")),
        Decoder::start(&[], &node.rtmp("film")),
        Decoder::start(&[], &node.hls("film")),
    ];
    // The parameter sets change twice.
    for seen in &read(&node, 13, 2) {
        seen.check(&[(&seen.video, 13, 100_000), (&seen.audio, 13, 200_000)]);
    }
    decoders.iter().for_each(|decoder| decoder.check(12));
}

#[test]
fn mpegts_discontinuities() {
    let _limit = limit(120, &[FILM, LARGE]);
    check_cuts(false);
}

#[test]
fn fmp4_discontinuities() {
    let _limit = limit(120, &[FILM, LARGE]);
    check_cuts(true);
}

#[test]
fn ad_breaks_with_other_codecs() {
    let _limit = limit(240, &[FILM, OTHER_VIDEO, OTHER_AUDIO]);
    for is_fragmented in [false, true] {
        let origin = Origin::start();
        let pieces = [(FILM, 0, 6), (OTHER_VIDEO, 0, 3), (FILM, 6, 10), (OTHER_AUDIO, 14, 17), (FILM, 10, 14)];
        write(&origin, &pieces, is_fragmented);
        let node = node(&origin);
        let decoder = Decoder::start(&["-rtsp_transport", "tcp"], &node.rtsp("film"));
        // The codecs change four times.
        for seen in &read(&node, 16, 4) {
            // Codecs that were not announced to the reader are dropped: three seconds of video from one ad, and of
            // audio from the other.
            seen.check(&[(&seen.video, 13, 4_000_000), (&seen.audio, 13, 4_000_000)]);
        }
        decoder.check(12);
    }
}
