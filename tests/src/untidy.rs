//! A TV channel with the habits of real feeds, as MPEG-TS over UDP.
//!
//! Its video is cut into PES packets anywhere. Its main audio, a steady tone in English, lags by 0.6 s and has uneven
//! timestamps. Its French AC-3 goes from 5.1 to stereo and then leaves for a while, each time between keyframes.

mod mux;

use std::net::{SocketAddr, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use self::mux::{AAC, AC3, H264, Muxer};
use crate::media::QUIET;
use crate::process::Process;
use crate::signal::{LEVEL, PITCH};
use crate::tools;

/// The length of the feed, and the time between changes of the AC-3 track, in frames of 40 ms.
const FRAMES: usize = 3_000;
const PHASE_FRAMES: usize = 58;

/// The frames before the first change, in which readers can join.
const STEADY_FRAMES: usize = 110;

const AUDIO_LAG_FRAMES: usize = 15;
const PES_BYTES: usize = 500;

/// The behaviour of the main audio track.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MainAudio {
    /// It stays as it is.
    Steady,
    /// It becomes mono at 44.1 kHz at 4.4 s, and stops from 7 s to 10 s.
    Changing,
}

/// A running feed. Dropping it stops the sender.
#[derive(Debug)]
pub struct UntidyFeed {
    _stop: mpsc::Sender<()>,
}

impl UntidyFeed {
    /// Encodes the media in advance. That can take longer than a source waits for its first packet.
    pub fn prepare() {
        slices(MainAudio::Steady);
    }

    /// Sends to this address in real time, from the calling thread's network namespace.
    pub fn start(to: SocketAddr, main: MainAudio) -> Self {
        let (slices, socket) = (slices(main), UdpSocket::bind("127.0.0.1:0").expect("a UDP socket"));
        let (stop, stopped) = mpsc::channel();
        std::thread::spawn(move || {
            let mut due = Instant::now();
            for slice in slices {
                slice.chunks(1_316).for_each(|datagram| drop(socket.send_to(datagram, to)));
                due += Duration::from_millis(40);
                if stopped.recv_timeout(due.saturating_duration_since(Instant::now())) != Err(RecvTimeoutError::Timeout)
                {
                    return;
                }
            }
        });
        Self { _stop: stop }
    }
}

/// Starts copying this many seconds of a stream's video and first audio track to a NUT file.
pub fn capture(url: &str, seconds: u32, file: &Path) -> Process {
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(QUIET).args(url.starts_with("rtsp").then_some(["-rtsp_transport", "tcp"]).into_iter().flatten());
    ffmpeg.args(["-analyzeduration", "2500000", "-i", url, "-t", &seconds.to_string()]);
    ffmpeg.args("-map 0:v:0 -map 0:a:0 -c copy -f nut".split(' ')).arg(file);
    Process::start(format!("ffmpeg reading {url}"), ffmpeg)
}

/// Asserts that a file's video decodes and has no gap, and returns its number of frames. The first `skipped` frames may
/// have any timestamps.
pub fn assert_whole_video(file: &Path, skipped: usize) -> usize {
    // ffmpeg's output refuses the compressed timestamps of a start. The timestamps are checked below.
    decode(file, "-an -vf setpts=N/TB -f null");
    let arguments = "-v error -select_streams v -show_entries packet=pts_time -of default=nw=1:nk=1".split(' ');
    let listed = tools::run(Command::new(tools::ffprobe()).args(arguments).arg(file));
    let times: Vec<f64> = listed.lines().filter_map(|line| line.parse().ok()).collect();
    let gap = times.windows(2).skip(skipped).find(|pair| (pair[1] - pair[0] - 0.04).abs() > 0.01);
    assert!(gap.is_none(), "{}: the video steps {gap:?}", file.display());
    times.len()
}

/// Asserts that a file's first audio track is the tone, without a click after its first second. Returns its seconds.
pub fn assert_clean_tone(file: &Path) -> f64 {
    let bytes = decode(file, "-map 0:a:0 -af pan=mono|c0=c0 -ar 48000 -f f32le");
    let samples: Vec<f64> = bytes.as_chunks().0.iter().map(|bytes| f32::from_le_bytes(*bytes).into()).collect();
    let steady = samples.get(48_000..).unwrap_or_default();
    // A sine's next sample follows from the two before it.
    let factor = 2.0 * (std::f64::consts::TAU * PITCH / 48_000.0).cos();
    let click = steady.windows(3).position(|it| (it[2] - factor * it[1] + it[0]).abs() > LEVEL / 25.0);
    let pause =
        steady.as_chunks::<240>().0.iter().position(|chunk| chunk.iter().all(|sample| sample.abs() < LEVEL / 2.0));
    assert!(click.is_none() && pause.is_none(), "{}: click at {click:?}, pause at {pause:?}", file.display());
    samples.len() as f64 / 48_000.0
}

fn decode(file: &Path, options: &str) -> Vec<u8> {
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(["-nostdin", "-v", "error", "-i"]).arg(file).args(options.split(' ')).arg("-");
    let output = ffmpeg.output().expect("ffmpeg");
    assert!(
        output.status.success() && output.stderr.is_empty(),
        "{}: {}",
        file.display(),
        String::from_utf8_lossy(&output.stderr)
    );
    output.stdout
}

/// The packets of each 40 ms.
fn slices(main: MainAudio) -> Vec<Vec<u8>> {
    let video =
        encoded("untidy.h264", "testsrc2=s=160x120:r=25:d=120", "-c:v libx264 -preset ultrafast -g 25 -aud 1 -f h264");
    let tone = |rate: u32| format!("aevalsrc={LEVEL}*sin(2*PI*{PITCH}*t):s={rate}:d=120");
    let stereo = encoded("untidy.aac", &tone(48_000), "-af pan=stereo|c0=c0|c1=c0 -c:a aac -aac_coder fast -f adts");
    let mono = encoded("untidy-mono.aac", &tone(44_100), "-c:a aac -aac_coder fast -f adts");
    let ac3 = [6, 2]
        .map(|n| encoded(&format!("untidy-{n}.ac3"), "anullsrc=r=48000:d=1", &format!("-ac {n} -b:a 192k -f ac3")));
    let (stereo, mono) = (adts_frames(&stereo), adts_frames(&mono));
    let starts: Vec<usize> = (0..video.len()).filter(|at| video[*at..].starts_with(&[0, 0, 1, 9])).collect();
    let (mut muxer, mut video_at, mut aac_at, mut ac3_at) = (Muxer::default(), 0, 0, 0);
    let slice = |frame: usize| {
        let (ticks, phase) =
            (frame * 3_600, frame.checked_sub(STEADY_FRAMES).map_or(0, |n| (n / PHASE_FRAMES + 1) % 3));
        muxer.tables(phase < 2);
        while video_at < starts[frame + 1] {
            let first = starts.partition_point(|start| *start < video_at);
            let pts = (starts[first] < video_at + PES_BYTES).then_some(first * 3_600);
            muxer.pes(H264, pts, &video[video_at..video_at + PES_BYTES]);
            video_at += PES_BYTES;
        }
        while aac_at + AUDIO_LAG_FRAMES * 3_600 <= ticks {
            let is_mono = main == MainAudio::Changing && aac_at >= STEADY_FRAMES * 3_600;
            let (frames, step) = if is_mono { (&mono, 1_024 * 90_000 * 5 / 44_100) } else { (&stereo, 9_600) };
            // One packet a second is 15 ms late.
            let pts = aac_at + if aac_at % 90_000 < step && aac_at > 0 { 1_350 } else { 0 };
            if main == MainAudio::Steady || !(630_000..900_000).contains(&aac_at) {
                muxer.pes(AAC, Some(pts), &frames[aac_at / step * 5..][..5].concat());
            }
            aac_at += step;
        }
        while ac3_at <= ticks {
            ac3.get(phase).into_iter().for_each(|frames| muxer.pes(AC3, Some(ac3_at), &frames[..768]));
            ac3_at += 2_880;
        }
        muxer.take()
    };
    (0..FRAMES - 50).map(slice).collect()
}

fn encoded(name: &str, source: &str, options: &str) -> Vec<u8> {
    let file = crate::media::cached(name, |file| {
        let mut ffmpeg = Command::new(tools::ffmpeg());
        tools::run(ffmpeg.args(QUIET).args(["-f", "lavfi", "-i", source]).args(options.split(' ')).arg(file));
    });
    std::fs::read(file).expect("the encoded file")
}

fn adts_frames(mut bytes: &[u8]) -> Vec<&[u8]> {
    let length = |head: &[u8]| weft_proto::bitstream::aac::Adts::parse(head).ok().map(|header| header.frame_len);
    std::iter::from_fn(|| bytes.split_off(..length(bytes)?)).collect()
}
