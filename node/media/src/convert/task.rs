//! The task that writes one converted stream.
//!
//! Each has a thread of its own, so a slow or stalled codec delays no other stream. The thread costs little beside the
//! codecs, which take a hundredth of a core.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::Builder;
use tokio::sync::watch;
use tracing::{info, warn};
use weft_cluster::stream::{Derivation, Entry, StreamKey, Transform};
use weft_config::audio::AudioTarget;
use weft_proto::id::{PathName, Position};
use weft_proto::media::{Tracks, Unit};
use weft_proto::time::Now;

use super::codecs::Transcoder;
use super::silence::ConvertedSilence;
use super::{Conversion, ConversionSpec, Conversions, TrackMapper};

/// How long a conversion outlasts its last reader, who may be reconnecting. It also covers the time between two
/// requests from another node.
const LINGER: Duration = Duration::from_secs(5);

/// How often a conversion checks whether it is still needed.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long the backlog may take to convert before readers are let in.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);

/// Opus is for real-time readers, which discard older audio. Skipping it lets the first reader start sooner.
const OPUS_BACKLOG_MICROS: i64 = 500_000;

/// A step takes milliseconds. After this time, a codec is assumed to be in an endless loop.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);

/// The codecs keep their working buffers on the stack. Only the pages that they touch take memory.
const STACK_BYTES: usize = 8 << 20;

/// Shows other threads how long a conversion has been in its current step.
#[derive(Debug, Default)]
pub(super) struct StepTimer(Mutex<Option<Instant>>);

impl StepTimer {
    pub(super) fn has_stalled(&self) -> bool {
        self.0.lock().is_some_and(|began| began.elapsed() >= STALL_TIMEOUT)
    }

    /// Makes the current step count as stalled.
    #[cfg(all(test, feature = "convert-audio"))]
    pub(super) fn expire(&self) {
        *self.0.lock() = Instant::now().checked_sub(STALL_TIMEOUT);
    }

    fn measure<T>(&self, step: impl FnOnce() -> T) -> T {
        *self.0.lock() = Some(Instant::now());
        let result = step();
        *self.0.lock() = None;
        result
    }
}

/// Starts a conversion.
pub(super) fn spawn(
    conversions: Arc<Conversions>,
    key: (StreamKey, ConversionSpec),
    derivation: Derivation,
) -> std::io::Result<Conversion> {
    let (progress, reached) = watch::channel(None);
    let timer = Arc::<StepTimer>::default();
    let conversion = Conversion {
        output: derivation.output().clone(),
        reached,
        requested_micros: AtomicU64::default(),
        timer: timer.clone(),
        has_logged_stall: AtomicBool::default(),
    };
    std::thread::Builder::new().name("audio".into()).stack_size(STACK_BYTES).spawn(move || {
        let runtime =
            Builder::new_current_thread().enable_time().build().expect("a runtime without I/O needs no files");
        runtime.block_on(run(&conversions, key, derivation, &progress, &timer));
    })?;
    Ok(conversion)
}

/// Converts until nobody has needed the result for a while.
async fn run(
    conversions: &Arc<Conversions>,
    key: (StreamKey, ConversionSpec),
    mut derivation: Derivation,
    progress: &watch::Sender<Option<Option<Position>>>,
    timer: &StepTimer,
) {
    let (path, target) = (derivation.output().path().clone(), key.1.target);
    info!(%path, to = target.label(), "audio conversion started");
    let mut converter = AudioConverter {
        path,
        target,
        conversions: conversions.clone(),
        tracks: TrackMapper::new(key.1),
        transcoder: Transcoder::new(target),
        silence: ConvertedSilence::new(target),
        is_caught_up: false,
        has_warned: false,
    };
    let mut turn = Some(conversions.turns.wait(CATCH_UP_MAX));
    let started = conversions.clock.now();
    let mut checks = tokio::time::interval(CHECK_INTERVAL);
    loop {
        let has_more = timer.measure(|| derivation.step(conversions.clock.now(), &mut converter));
        // A publisher that sends faster than it can be converted must not keep readers waiting for ever.
        converter.is_caught_up |= !has_more || conversions.clock.now().since(started) > CATCH_UP_MAX;
        if converter.is_caught_up {
            drop(turn.take());
            progress.send_replace(Some(derivation.reached()));
        }
        tokio::select! {
            biased;
            _ = checks.tick() => if conversions.remove_if_unused(key) {
                break;
            },
            () = tokio::task::yield_now(), if has_more => {}
            () = derivation.changed() => {}
        }
    }
    info!(path = %converter.path, to = target.label(), "audio conversion stopped");
}

impl Conversions {
    /// Returns whether the conversion was removed.
    fn remove_if_unused(&self, key: (StreamKey, ConversionSpec)) -> bool {
        let (mut running, now) = (self.running.lock(), self.clock.now());
        let Some(conversion) = running.get(&key) else { return true };
        if Arc::strong_count(conversion) > 1 {
            conversion.requested_micros.store(now.micros(), Ordering::Relaxed);
        }
        let requested = Now::from_micros(conversion.requested_micros.load(Ordering::Relaxed));
        now.since(requested) >= LINGER && running.remove(&key).is_some()
    }
}

/// Replaces one track's units and passes on all others.
struct AudioConverter {
    path: PathName,
    target: AudioTarget,
    conversions: Arc<Conversions>,
    tracks: TrackMapper,
    transcoder: Transcoder,
    silence: ConvertedSilence,
    is_caught_up: bool,
    has_warned: bool,
}

impl Transform for AudioConverter {
    fn apply(&mut self, entry: &Entry, live_micros: i64, out: &mut Vec<Unit>) -> Tracks {
        let (tracks, converted) = self.tracks.map(&entry.tracks);
        let is_stale = !self.is_caught_up
            && self.target == AudioTarget::Opus
            && entry.dts_micros < live_micros.saturating_sub(OPUS_BACKLOG_MICROS);
        match converted.filter(|id| *id == entry.unit.track).and_then(|id| entry.tracks.get(id)) {
            None => out.push(entry.unit.clone()),
            Some(_) if is_stale => {}
            Some(_) if entry.unit.is_filled_silence(&entry.tracks) => self.silence.fill(entry, out),
            Some(track) => {
                if let Err(error) = self.transcoder.push(track, entry.generation, &entry.unit, out) {
                    self.conversions.damaged_frames.fetch_add(1, Ordering::Relaxed);
                    if !std::mem::replace(&mut self.has_warned, true) {
                        let (path, codec) = (&self.path, track.codec.label());
                        warn!(%path, codec, "audio that cannot be converted is replaced with silence: {error}");
                    }
                }
                self.silence.mark_covered(entry, out);
                if let Some(warning) = self.transcoder.take_warning() {
                    warn!(path = %self.path, codec = track.codec.label(), "{warning}");
                }
            }
        }
        tracks.clone()
    }
}
