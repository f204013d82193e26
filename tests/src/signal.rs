//! A test signal that shows errors of pitch, level and timing: a steady tone, and a click with a flash every second.

use std::f64::consts::TAU;
use std::path::Path;
use std::process::Command;

use crate::media::QUIET;
use crate::process::Process;
use crate::tools;

/// The tone's frequency in Hz.
pub const PITCH: f64 = 440.0;

/// The tone's amplitude. A click is several times louder.
pub const LEVEL: f64 = 0.1;

/// ffmpeg options for video that every reader takes.
pub const H264: &str = "-c:v libx264 -preset ultrafast -tune zerolatency -g 25";

/// The rate at which audio is analysed.
const RATE: usize = 16_000;

/// The properties of a received signal.
#[derive(Debug)]
pub struct HeardSignal {
    /// The tone's frequency in Hz.
    pub pitch: f64,
    /// The tone's amplitude.
    pub level: f64,
    /// The share of the power that is not the tone.
    pub noise: f64,
    /// How many milliseconds each click came after its flash.
    pub offsets: Vec<f64>,
}

/// Publishes the signal, the same in all channels. `options` select the codecs and the format.
pub fn publish(options: &str, channels: usize, url: &str) -> Process {
    let video = "color=black:size=160x120:rate=25,drawbox=color=white:thickness=fill:enable='lt(mod(n,25),2)'";
    let channel = format!("{LEVEL}*sin({TAU}*{PITCH}*t)+0.6*sin({TAU}*1000*t)*lt(mod(t,1),0.02)");
    let audio = format!("aevalsrc='{}':sample_rate=16000", vec![channel; channels].join("|"));
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(QUIET).args(["-re", "-f", "lavfi", "-i", &format!("{video}[out0];{audio}[out1]")]);
    ffmpeg.args(options.split_whitespace()).arg(url);
    Process::start(format!("ffmpeg publishing {url}"), ffmpeg)
}

/// Starts copying five seconds of a stream to a NUT file.
pub fn capture(url: &str, file: &Path) -> Process {
    let mut ffmpeg = Command::new(tools::ffmpeg());
    ffmpeg.args(QUIET).args(url.starts_with("rtsp").then_some(["-rtsp_transport", "tcp"]).into_iter().flatten());
    ffmpeg.args(["-analyzeduration", "2000000", "-i", url]).args("-c copy -t 5 -f nut".split(' ')).arg(file);
    Process::start(format!("ffmpeg reading {url}"), ffmpeg)
}

/// The codec of a file's audio, as ffmpeg names it. Empty if it has none.
pub fn audio_codec(file: &Path) -> String {
    let arguments = "-v error -select_streams a -show_entries stream=codec_name -of csv=p=0".split(' ');
    tools::run(Command::new(tools::ffprobe()).args(arguments).arg(file)).trim().to_owned()
}

impl HeardSignal {
    /// Decodes a file with ffmpeg and measures it.
    pub fn of(file: &Path) -> Self {
        let decode = |options: &str| {
            let mut ffmpeg = Command::new(tools::ffmpeg());
            let output =
                ffmpeg.args(QUIET).arg("-i").arg(file).args(options.split(' ')).arg("-").output().expect("ffmpeg");
            assert!(output.status.success(), "{}: {}", file.display(), String::from_utf8_lossy(&output.stderr));
            output.stdout
        };
        // Both start at the same time, and follow the timestamps.
        let brightness = decode("-an -vf scale=1:1,format=gray,fps=1000:start_time=0 -f rawvideo");
        let audio = decode(&format!(
            "-vn -af pan=mono|c0=c0,aresample={RATE}:async=1:min_hard_comp=0.005:first_pts=0 -f f32le"
        ));
        let samples: Vec<f64> = audio.as_chunks().0.iter().map(|bytes| f32::from_le_bytes(*bytes).into()).collect();

        let flashes = onsets(brightness.iter().map(|value| *value > 128), 100);
        let clicks = onsets(samples.iter().map(|sample| sample.abs() > 0.3), RATE * 3 / 10);
        let millis = |sample: usize| sample as f64 * 1000.0 / RATE as f64;
        let offset = |click: &usize| {
            let all = flashes.iter().map(|flash| millis(*click) - *flash as f64);
            // The file may begin or end between a click and its flash. Audio can also begin before the first keyframe.
            let seen = *flashes.first()? as f64 - 500.0..brightness.len() as f64 - 100.0;
            all.min_by(|a, b| a.abs().total_cmp(&b.abs())).filter(|_| seen.contains(&millis(*click)))
        };
        let quiet = clicks.iter().rev().find_map(|click| samples.get(click + RATE / 5..click + RATE * 7 / 10));
        let quiet = quiet.unwrap_or_else(|| panic!("{}: no click in {} samples", file.display(), samples.len()));
        let candidates = (1000..=6000).step_by(2).map(|tenths| f64::from(tenths) / 10.0);
        let (pitch, level) = candidates
            .map(|pitch| (pitch, amplitude(quiet, pitch)))
            .max_by(|a, b| a.1.total_cmp(&b.1))
            .expect("a pitch");
        let power = quiet.iter().map(|sample| sample * sample).sum::<f64>() / quiet.len() as f64;
        Self {
            pitch,
            level,
            noise: 1.0 - level * level / 2.0 / power,
            offsets: clicks.iter().filter_map(offset).collect(),
        }
    }

    /// Asserts the pitch within 0.5 %, the level within 1 dB, and each click within 40 ms of its flash.
    pub fn assert_true(&self, what: &str) {
        let is_in_time = self.offsets.len() >= 2 && self.offsets.iter().all(|offset| offset.abs() <= 40.0);
        assert!(is_tone(self.pitch, self.level) && self.noise < 0.1 && is_in_time, "{what}: {self:?}");
    }
}

/// Whether the pitch is within 0.5 % of the tone's, and the level within 1 dB.
pub fn is_tone(pitch: f64, level: f64) -> bool {
    (pitch / PITCH - 1.0).abs() < 0.005 && (20.0 * (level / LEVEL).log10()).abs() < 1.0
}

/// The indices at which a signal turns on, after being off for `pause` values.
fn onsets(is_on: impl Iterator<Item = bool>, pause: usize) -> Vec<usize> {
    let mut last = 0;
    let on = is_on.enumerate().filter(|(_, is_on)| *is_on).map(|(index, _)| index);
    on.filter(|index| index - std::mem::replace(&mut last, *index) > pause).collect()
}

/// The amplitude of one frequency, by Goertzel's algorithm.
fn amplitude(samples: &[f64], frequency: f64) -> f64 {
    let factor = 2.0 * (TAU * frequency / RATE as f64).cos();
    let (last, before) =
        samples.iter().fold((0.0, 0.0), |(last, before), sample| (sample + factor * last - before, last));
    (last * last + before * before - factor * last * before).sqrt() * 2.0 / samples.len() as f64
}
