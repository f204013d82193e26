//! Converts audio for readers that cannot take the original: once per stream and codec, and only while it is read.
//!
//! `choice` decides who gets a conversion. `task` writes the converted stream on a thread that serves no clients, and
//! `codecs` decodes, resamples and encodes. A reader's subscription is switched to that stream, so protocols see an
//! ordinary AAC or Opus track.

mod choice;
#[cfg_attr(not(feature = "convert-audio"), path = "no_codecs.rs")]
mod codecs;
mod task;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tokio::sync::watch;
use weft_cluster::stream::{Derivation, DerivedUnits, Stream, StreamKey};
use weft_cluster::{Clock, Subscription};
use weft_config::Config;
use weft_config::audio::{AudioChoice, AudioConfig, AudioTarget};
use weft_proto::id::{PathName, Position};
use weft_proto::media::{Track, Tracks};
use weft_proto::query::parameter;

pub use self::choice::{TrackMapper, choose_target, converted_tracks, source_track};

/// Whether this build contains the codecs.
pub const IS_BUILT_IN: bool = cfg!(feature = "convert-audio");

/// The audio conversions of a node.
#[derive(Debug)]
pub struct Conversions {
    config: Arc<ArcSwap<Config>>,
    clock: Clock,
    running: Mutex<HashMap<(StreamKey, AudioTarget), Arc<Conversion>>>,
    readers: Mutex<BTreeMap<(PathName, AudioTarget), usize>>,
    damaged_frames: AtomicU64,
}

/// A running conversion. It ends some seconds after the last reference outside [`Conversions`] is dropped.
#[derive(Debug)]
pub struct Conversion {
    output: Arc<Stream>,
    /// `None` until the backlog is converted, and then the last position of the original that was read.
    reached: watch::Receiver<Option<Option<Position>>>,
    /// When it was last requested, in microseconds of the node's clock.
    requested_micros: AtomicU64,
}

/// Counts as a reader of converted audio until it is dropped.
#[derive(Debug)]
pub struct ConversionReader {
    conversions: Arc<Conversions>,
    key: (PathName, AudioTarget),
}

/// One codec of one path on this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConversionStatus {
    /// Whether this node converts, as opposed to receiving the result from the owner.
    pub is_running: bool,
    /// The readers that get the result from this node.
    pub readers: usize,
}

impl Conversions {
    /// Creates an empty set. Threads are started by the first conversion.
    pub fn new(config: Arc<ArcSwap<Config>>, clock: Clock) -> Arc<Self> {
        let (running, readers, damaged_frames) = Default::default();
        Arc::new(Self { config, clock, running, readers, damaged_frames })
    }

    /// A path's settings, unless conversion is off for it.
    pub fn settings(&self, path: &PathName) -> Option<AudioConfig> {
        self.config.load().path(path).map(|(_, path)| path.audio).filter(|audio| audio.converts)
    }

    /// The audio that a reader's query or its path asks for.
    pub fn choice(&self, path: &PathName, query: &str) -> AudioChoice {
        let requested = parameter(query, "audio").and_then(AudioChoice::named);
        self.settings(path).map_or(AudioChoice::Original, |audio| requested.unwrap_or(audio.reader))
    }

    /// Gives a new subscription audio that its reader `accepts`, if it has none, or the codec that `query` asks for.
    pub async fn adapt(
        self: &Arc<Self>,
        subscription: Subscription,
        query: &str,
        accepts: impl Fn(&Track) -> bool,
    ) -> Subscription {
        let choice = self.choice(subscription.stream().path(), query);
        self.apply(subscription, choice, accepts).await
    }

    /// Like [`Self::adapt`], for a given choice.
    pub async fn apply(
        self: &Arc<Self>,
        subscription: Subscription,
        choice: AudioChoice,
        accepts: impl Fn(&Track) -> bool,
    ) -> Subscription {
        let Some(target) = choose_target(choice, subscription.tracks(), accepts) else { return subscription };
        let Some(conversion) = self.start(subscription.stream(), target) else { return subscription };
        // A reader that came before the backlog would find no keyframe to start with.
        if conversion.reached.clone().wait_for(Option::is_some).await.is_err() {
            return subscription;
        }
        let reader = self.count_reader(subscription.stream().path(), target);
        let tracks = converted_tracks(target, subscription.tracks());
        subscription.switched_to(conversion.output.clone(), tracks, (conversion, reader))
    }

    /// The tracks that [`Self::adapt`] would give a reader that accepts every codec.
    pub fn tracks(&self, path: &PathName, query: &str, tracks: &Tracks) -> Tracks {
        let target = choose_target(self.choice(path, query), tracks, |_| true);
        target.map_or_else(|| tracks.clone(), |target| converted_tracks(target, tracks))
    }

    /// Returns a stream's conversion, and starts it if necessary. `None` if there is no thread for it.
    pub fn start(self: &Arc<Self>, source: &Arc<Stream>, target: AudioTarget) -> Option<Arc<Conversion>> {
        let (thread, key) = (task::thread()?, (source.key(), target));
        let mut running = self.running.lock();
        let conversion = running.entry(key).or_insert_with(|| {
            let (derivation, (progress, reached)) = (Derivation::new(source), watch::channel(None));
            let output = derivation.output().clone();
            thread.spawn(task::run(self.clone(), key, derivation, progress));
            Arc::new(Conversion { output, reached, requested_micros: AtomicU64::default() })
        });
        conversion.requested_micros.store(self.clock.now().micros(), Ordering::Relaxed);
        Some(conversion.clone())
    }

    /// Counts a reader that gets converted audio by other means than [`Self::adapt`].
    pub fn count_reader(self: &Arc<Self>, path: &PathName, target: AudioTarget) -> ConversionReader {
        let key = (path.clone(), target);
        *self.readers.lock().entry(key.clone()).or_default() += 1;
        ConversionReader { conversions: self.clone(), key }
    }

    /// Everything that this node converts or serves converted.
    pub fn status(&self) -> BTreeMap<(PathName, AudioTarget), ConversionStatus> {
        let counted = |(key, readers): (&(PathName, AudioTarget), &usize)| {
            (key.clone(), ConversionStatus { is_running: false, readers: *readers })
        };
        let mut all: BTreeMap<_, _> = self.readers.lock().iter().map(counted).collect();
        for ((_, target), conversion) in &*self.running.lock() {
            all.entry((conversion.output.path().clone(), *target)).or_default().is_running = true;
        }
        all
    }

    /// The status of one codec of a stream, if it is converted or served here.
    pub fn status_of(&self, stream: &Stream, target: AudioTarget) -> Option<ConversionStatus> {
        let is_running = self.running.lock().contains_key(&(stream.key(), target));
        let readers = self.readers.lock().get(&(stream.path().clone(), target)).copied().unwrap_or(0);
        (is_running || readers > 0).then_some(ConversionStatus { is_running, readers })
    }

    /// The number of audio frames that could not be converted since the node started.
    pub fn damaged_frames(&self) -> u64 {
        self.damaged_frames.load(Ordering::Relaxed)
    }
}

impl Conversion {
    /// Waits until the original is converted up to `last`, and returns the result from `first` on.
    pub async fn between(&self, first: Position, last: Position) -> Option<DerivedUnits> {
        self.reached.clone().wait_for(|reached| reached.flatten() >= Some(last)).await.ok()?;
        self.output.derived_between(first, last)
    }
}

impl Drop for ConversionReader {
    fn drop(&mut self) {
        let mut readers = self.conversions.readers.lock();
        if let Some(count) = readers.get_mut(&self.key) {
            *count -= 1;
            if *count == 0 {
                readers.remove(&self.key);
            }
        }
    }
}
