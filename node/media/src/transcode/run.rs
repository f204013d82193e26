//! One ffmpeg process: feeds it the original, reads its outputs, and notices when it is slow or hangs.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{ChildStdin, ChildStdout};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep, timeout};
use weft_config::transcode::{TranscodeProfile, TranscoderConfig};
use weft_proto::limits;
use weft_proto::media::{Codec, Track, Unit};
use weft_proto::mp4::{self, TrackRun};
use weft_proto::time::ClockRate;
use weft_proto::ts::TsDemuxer;

use super::arguments::{InputFormat, TranscodeJob};
use super::encoder::Encoder;
use super::input::{FrameReader, InputFrame};
use super::process;
use super::rates::{OriginalRates, until_outdated};
use super::schedule::{Backlog, FINE_CLOCK, FrameSchedule, Treatment};

/// Frames that have waited this long are skipped up to the next keyframe. At the start, a whole group has to be decoded.
const WAIT_MAX: Duration = Duration::from_secs(1);
const FIRST_WAIT_MAX: Duration = Duration::from_secs(5);

/// A working ffmpeg holds fewer frames than this, besides those that a lower frame rate drops.
const HELD_FRAMES_MAX: usize = 20;

/// It hangs if it holds more than that, or takes no input, for this long.
const HANG_TIMEOUT: Duration = Duration::from_secs(4);

/// The frame rate until there are two frames to measure.
const USUAL_FRAME_RATE: f64 = 30.0;

/// The settings of one process.
pub(super) struct RunPlan {
    pub(super) settings: TranscoderConfig,
    pub(super) encoder: Encoder,
    pub(super) profiles: Vec<TranscodeProfile>,
    /// An output is new, so it needs the stored frames too.
    pub(super) wants_backlog: bool,
}

/// An encoded frame, in the original's time.
pub(super) struct OutputFrame {
    /// The serial number of its process, and the position of its profile in the plan.
    pub(super) run: u64,
    pub(super) index: usize,
    pub(super) unit: Unit,
    pub(super) codec: Codec,
    /// It was stored when the process started.
    pub(super) is_backlog: bool,
}

/// The frames that a process has taken and skipped, since its supervisor last looked.
#[derive(Debug, Default)]
pub(super) struct RunCounters {
    pub(super) fed: Cell<u64>,
    pub(super) skipped: Cell<u64>,
    /// The original's rates have changed so much that the bitrates no longer fit.
    pub(super) is_outdated: Cell<bool>,
    /// It has no keyframe to start with.
    pub(super) lacks_keyframe: Cell<bool>,
}

/// The frames that ffmpeg has yet to return.
#[derive(Default)]
struct HeldFrames {
    /// Their presentation times in microseconds.
    times: RefCell<VecDeque<i64>>,
    has_output: Cell<bool>,
    changed: Notify,
}

/// Why feeding has ended.
enum FeedEnd {
    /// The original has ended, or needs another process.
    Changed,
    Hung(Duration),
    Closed,
}

/// Transcodes until the original ends or changes its size or codec.
pub(super) async fn run(
    serial: u64,
    plan: RunPlan,
    mut reader: FrameReader,
    counters: Rc<RunCounters>,
    frames: mpsc::Sender<OutputFrame>,
) -> Result<(), String> {
    let Some(mut first) = first_frame(&mut reader, &counters).await else { return Ok(()) };
    let rates = OriginalRates::of(reader.stream());
    let live_micros = reader.live_micros().unwrap_or(i64::MIN).max(first.place.micros);
    let (width, height) = size_of(&first.track).unwrap_or_default();
    let pixel_rate = f64::from(width) * f64::from(height) * rates.frames.unwrap_or(USUAL_FRAME_RATE);
    let mut starts = Vec::from_iter([first.place.micros].into_iter().chain(reader.segment_starts()));
    if !reader.keeps(&first.track) {
        starts.drain(..starts.len() - 1);
    }
    let (backlog, from_micros) = if plan.wants_backlog {
        Backlog::choose(&starts, live_micros, pixel_rate)
    } else {
        (Backlog::None, live_micros)
    };
    first = reader.skip_to(from_micros).unwrap_or(first);
    let schedule = FrameSchedule::new(backlog, live_micros);

    let track = Track { clock_rate: FINE_CLOCK, ..first.track.clone() };
    let (init, size) = mp4::init([&track])
        .zip(size_of(&track))
        .ok_or_else(|| format!("cannot transcode this {} video", track.codec.label()))?;
    // ffmpeg tells the encoder the rate that the video declares, or else that of the first sample.
    let hertz = f64::from(FINE_CLOCK.hertz());
    let frame_ticks = mp4::natural_duration(&track, &first.unit)
        .map_or(hertz / rates.frames.unwrap_or(USUAL_FRAME_RATE), |ticks| ticks as f64);
    let assumed_rate = (plan.encoder != Encoder::X264).then_some(hertz / frame_ticks);
    let bitrates_for = |rates: OriginalRates| -> Vec<u32> {
        plan.profiles.iter().map(|profile| rates.bitrate(profile, size, assumed_rate)).collect()
    };
    let bitrates = bitrates_for(rates);
    let job = TranscodeJob {
        encoder: plan.encoder,
        gpu: plan.settings.gpu,
        input: InputFormat::Mp4(&track.codec),
        size,
        profiles: &plan.profiles,
        bitrates: &bitrates,
    };
    let (process, stdin, stdout) = process::start(&plan.settings.program, &job.arguments())?;

    // A whole second is exact in every clock rate.
    let origin_micros = (first.track.clock_rate.to_micros(first.unit.dts).div_euclid(1_000_000) - 1) * 1_000_000;
    let held = HeldFrames::default();
    let highest_rate = plan.profiles.iter().map(|profile| profile.frame_rate.unwrap_or(u16::MAX)).max().unwrap_or(1);
    let feeder = Feeder {
        stdin,
        schedule,
        origin_micros,
        frame_ticks: frame_ticks as u32,
        start_timeout: plan.encoder.start_timeout(),
        held: &held,
        dropped_micros: 4_000_000 / i64::from(highest_rate),
    };
    let stream = reader.stream().clone();
    let reviewing = async {
        until_outdated(&bitrates, || {
            Some(OriginalRates::of(&stream)).filter(|rates| rates.bits.is_some()).map(bitrates_for)
        })
        .await;
        counters.is_outdated.set(true);
        std::future::pending().await
    };
    let mut reading =
        std::pin::pin!(read_outputs(stdout, serial, ProcessTimes { origin_micros, live_micros }, &held, frames));
    let end = tokio::select! {
        end = feeder.feed(&init, first, &mut reader, &counters) => end,
        () = &mut reading => FeedEnd::Closed,
        never = reviewing => never,
    };
    match end {
        // Its input is closed, so it returns the frames that it holds.
        FeedEnd::Changed => _ = timeout(WAIT_MAX / 4, reading).await,
        FeedEnd::Hung(waited) => return Err(format!("ffmpeg has returned nothing for {} s", waited.as_secs())),
        FeedEnd::Closed => return Err(process.failure().await),
    }
    Ok(())
}

async fn first_frame(reader: &mut FrameReader, counters: &RunCounters) -> Option<InputFrame> {
    loop {
        let first = timeout(WAIT_MAX, reader.next(FIRST_WAIT_MAX)).await;
        counters.lacks_keyframe.set(first.is_err());
        match first {
            Ok(first) => return first,
            Err(_) => reader.want_keyframe(),
        }
    }
}

fn size_of(track: &Track) -> Option<(u16, u16)> {
    mp4::display_size(&track.codec).filter(|(width, height)| *width > 0 && *height > 0)
}

/// The original's time at ffmpeg's zero, and at the end of the backlog.
#[derive(Clone, Copy)]
struct ProcessTimes {
    origin_micros: i64,
    live_micros: i64,
}

struct Feeder<'a> {
    stdin: ChildStdin,
    schedule: FrameSchedule,
    /// The original's time at ffmpeg's zero.
    origin_micros: i64,
    frame_ticks: u32,
    start_timeout: Duration,
    held: &'a HeldFrames,
    /// The span of input that may bring no output, because frames are dropped to lower the rate.
    dropped_micros: i64,
}

impl Feeder<'_> {
    async fn feed(
        mut self,
        init: &[u8],
        mut frame: InputFrame,
        reader: &mut FrameReader,
        counters: &RunCounters,
    ) -> FeedEnd {
        let known = frame.track.clone();
        if let Err(end) = self.write(init).await {
            return end;
        }
        let mut wait_max = FIRST_WAIT_MAX;
        for sequence in (1..=u32::MAX).cycle() {
            // ffmpeg would keep its first size, and stretch the video of a phone that was turned.
            if !frame.track.continues(&known) || size_of(&frame.track) != size_of(&known) {
                break;
            }
            if let Err(end) = self.write_frame(sequence, &frame).await {
                return end;
            }
            counters.fed.set(counters.fed.get() + 1);
            if self.held.has_output.get() && reader.has_caught_up(&frame) {
                wait_max = WAIT_MAX;
            }
            let Some(next) = reader.next(wait_max).await else { break };
            counters.skipped.set(counters.skipped.get() + std::mem::take(&mut reader.skipped));
            frame = next;
        }
        FeedEnd::Changed
    }

    async fn write_frame(&mut self, sequence: u32, frame: &InputFrame) -> Result<(), FeedEnd> {
        // A pipe holds seconds of small frames, so it alone would not show that ffmpeg is behind.
        let since = Instant::now();
        let patience = self.patience();
        while self.held.is_full(self.dropped_micros) {
            tokio::select! {
                () = self.held.changed.notified() => {}
                () = sleep(patience.saturating_sub(since.elapsed())) => return Err(FeedEnd::Hung(patience)),
            }
        }
        let treatment = self.schedule.next(frame.place);
        if treatment != Treatment::DecodeOnly {
            self.held.times.borrow_mut().push_back(frame.place.micros);
        }
        let fine = |ticks| treatment.stamp(ticks, frame.track.clock_rate);
        let unit = Unit { pts: fine(frame.unit.pts), dts: fine(frame.unit.dts), ..frame.unit.clone() };
        let track = Track { clock_rate: FINE_CLOCK, ..frame.track.clone() };
        let run = TrackRun { number: 1, track: &track, units: &[&unit], durations: &[self.frame_ticks] };
        self.write(&mp4::fragment_from(self.origin_micros, sequence, &[run]).unwrap_or_default()).await
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), FeedEnd> {
        let patience = self.patience();
        let written = async { self.stdin.write_all(bytes).await.and(self.stdin.flush().await) };
        timeout(patience, written).await.map_err(|_| FeedEnd::Hung(patience))?.map_err(|_| FeedEnd::Closed)
    }

    const fn patience(&self) -> Duration {
        if self.held.has_output.get() { HANG_TIMEOUT } else { self.start_timeout }
    }
}

impl HeldFrames {
    fn is_full(&self, dropped_micros: i64) -> bool {
        let times = self.times.borrow();
        times.len() > HELD_FRAMES_MAX && times[times.len() - 1] - times[0] > dropped_micros
    }

    fn release_until(&self, micros: i64) {
        self.times.borrow_mut().retain(|held| *held > micros + 1_000);
        self.has_output.set(true);
        self.changed.notify_one();
    }
}

/// Passes the encoded frames on until the pipe is closed.
async fn read_outputs(
    mut stdout: ChildStdout,
    run: u64,
    ProcessTimes { origin_micros, live_micros }: ProcessTimes,
    held: &HeldFrames,
    frames: mpsc::Sender<OutputFrame>,
) {
    let (mut demuxer, mut chunk, mut codecs) =
        (TsDemuxer::new(), vec![0; 64 << 10], [const { None }; limits::TRACKS_MAX]);
    let shift = ClockRate::VIDEO.from_micros(origin_micros);
    loop {
        let count = stdout.read(&mut chunk).await.unwrap_or(0);
        demuxer.push(&chunk[..count]);
        if count == 0 {
            demuxer.flush();
        }
        while let Some(found) = demuxer.take() {
            let (index, unit) = (usize::from(found.taken.unit.track.0), found.taken.unit);
            let Some(known) = codecs.get_mut(index) else { continue };
            *known = found.taken.codec.or(known.take()).or_else(|| Some(demuxer.tracks().nth(index)??.codec));
            let Some(codec) = known.clone() else { continue };
            let unit = Unit { pts: unit.pts + shift, dts: unit.pts + shift, ..unit };
            let micros = ClockRate::VIDEO.to_micros(unit.pts);
            held.release_until(micros);
            if frames.send(OutputFrame { run, index, unit, codec, is_backlog: micros < live_micros }).await.is_err() {
                return;
            }
        }
        if count == 0 {
            return;
        }
    }
}
