//! The task that writes one converted stream, and the threads that run such tasks.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tokio::runtime::{Builder, Handle};
use tokio::sync::watch;
use tracing::{error, info, warn};
use weft_cluster::stream::{Derivation, Entry, StreamKey, Transform};
use weft_config::audio::AudioTarget;
use weft_proto::id::{PathName, Position};
use weft_proto::media::{Tracks, Unit};
use weft_proto::time::Now;

use super::codecs::Transcoder;
use super::{Conversions, TrackMapper};

/// How long a conversion outlasts its last reader, who may be reconnecting. It also covers the time between two
/// requests from another node.
const LINGER: Duration = Duration::from_secs(5);

/// How often a conversion checks whether it is still needed.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How long readers wait for the backlog to be converted.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);

/// Opus is for real-time readers, which discard older audio. Skipping it lets the first reader start sooner.
const OPUS_BACKLOG_MICROS: i64 = 500_000;

/// Each thread converts about a hundred streams.
const THREADS_MAX: usize = 32;

/// The codecs keep their working buffers on the stack.
const STACK_BYTES: usize = 8 << 20;

/// Returns the thread for a new conversion.
pub(super) fn thread() -> Option<&'static Handle> {
    static THREADS: LazyLock<Vec<Handle>> = LazyLock::new(|| {
        let count = std::thread::available_parallelism().map_or(1, usize::from).min(THREADS_MAX);
        let started = (0..count).map(|_| spawn_thread());
        started.filter_map(|thread| thread.inspect_err(|error| error!("cannot convert audio: {error}")).ok()).collect()
    });
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    THREADS.get(NEXT.fetch_add(1, Ordering::Relaxed).checked_rem(THREADS.len())?)
}

fn spawn_thread() -> std::io::Result<Handle> {
    let runtime = Builder::new_current_thread().enable_time().build()?;
    let handle = runtime.handle().clone();
    let thread = std::thread::Builder::new().name("audio".into()).stack_size(STACK_BYTES);
    thread.spawn(move || runtime.block_on(std::future::pending::<()>()))?;
    Ok(handle)
}

/// Converts until nobody has needed the result for a while.
pub(super) async fn run(
    conversions: Arc<Conversions>,
    key: (StreamKey, AudioTarget),
    mut derivation: Derivation,
    progress: watch::Sender<Option<Option<Position>>>,
) {
    let (path, target) = (derivation.output().path().clone(), key.1);
    info!(%path, to = target.label(), "audio conversion started");
    let mut converter = AudioConverter {
        path,
        target,
        conversions: conversions.clone(),
        tracks: TrackMapper::new(target),
        transcoder: Transcoder::new(target),
        is_caught_up: false,
        has_warned: false,
    };
    let started = conversions.clock.now();
    let mut checks = tokio::time::interval(CHECK_INTERVAL);
    loop {
        let has_more = derivation.step(conversions.clock.now(), &mut converter);
        // A publisher that sends faster than it can be converted must not keep readers waiting for ever.
        converter.is_caught_up |= !has_more || conversions.clock.now().since(started) > CATCH_UP_MAX;
        if converter.is_caught_up {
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
    fn remove_if_unused(&self, key: (StreamKey, AudioTarget)) -> bool {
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
            Some(track) => {
                if let Err(error) = self.transcoder.push(track, entry.generation, &entry.unit, out) {
                    self.conversions.damaged_frames.fetch_add(1, Ordering::Relaxed);
                    if !std::mem::replace(&mut self.has_warned, true) {
                        let (path, codec) = (&self.path, track.codec.label());
                        warn!(%path, codec, "audio that cannot be converted is replaced with silence: {error}");
                    }
                }
            }
        }
        tracks.clone()
    }
}
