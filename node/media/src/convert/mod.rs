//! Converts audio for readers that cannot take the original: once per stream and codec, and only while it is read.
//!
//! `choice` decides who gets a conversion. `task` writes the converted stream on a thread of its own, and
//! `codecs` decodes, resamples and encodes. A reader's subscription is switched to that stream, so protocols see an
//! ordinary AAC or Opus track.

mod choice;
#[cfg_attr(not(feature = "convert-audio"), path = "no_codecs.rs")]
mod codecs;
mod silence;
mod task;
#[cfg(all(test, feature = "convert-audio"))]
mod tests;
mod turns;

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tracing::{error, warn};
use weft_cluster::stream::{Derivation, DerivedUnits, Stream, StreamKey};
use weft_cluster::{Clock, LogThrottle, Subscription};
use weft_config::Config;
use weft_config::audio::{AudioChoice, AudioConfig, AudioTarget};
use weft_proto::id::{PathName, Position};
use weft_proto::media::{Track, Tracks};
use weft_proto::query::parameter;

pub use self::choice::{ConversionSpec, TrackMapper, audio_tracks, choose_target, converted_tracks, source_track};
pub use self::codecs::{BlockEncoder, SpeechConverter};
use self::task::StepTimer;
use self::turns::BacklogTurns;

/// Whether this build contains the codecs.
pub const IS_BUILT_IN: bool = cfg!(feature = "convert-audio");

/// How often those who wait for a conversion check that it has not stalled.
const STALL_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The least time between two warnings about `?audio=`, because players repeat their requests.
const CHOICE_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The audio conversions of a node.
#[derive(Debug)]
pub struct Conversions {
    config: Arc<ArcSwap<Config>>,
    clock: Clock,
    running: Mutex<HashMap<(StreamKey, ConversionSpec), Arc<Conversion>>>,
    readers: Mutex<BTreeMap<(PathName, ConversionSpec), usize>>,
    damaged_frames: AtomicU64,
    turns: BacklogTurns,
    /// Limits the warnings about an unknown value of `?audio=`.
    choice_warnings: Mutex<LogThrottle>,
}

/// A running conversion. It ends some seconds after the last reference outside [`Conversions`] is dropped.
#[derive(Debug)]
pub struct Conversion {
    output: Arc<Stream>,
    /// `None` until the backlog is converted, and then the last position of the original that was read.
    reached: watch::Receiver<Option<Option<Position>>>,
    /// When it was last requested, in microseconds of the node's clock.
    requested_micros: AtomicU64,
    timer: Arc<StepTimer>,
    has_logged_stall: AtomicBool,
}

/// Counts as a reader of converted audio until it is dropped.
#[derive(Debug)]
pub struct ConversionReader {
    conversions: Arc<Conversions>,
    key: (PathName, ConversionSpec),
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
    /// Creates an empty set.
    pub fn new(config: Arc<ArcSwap<Config>>, clock: Clock) -> Arc<Self> {
        let (running, readers, damaged_frames) = Default::default();
        Arc::new(Self {
            config,
            clock,
            running,
            readers,
            damaged_frames,
            turns: BacklogTurns::for_this_machine(),
            choice_warnings: Mutex::new(LogThrottle::new(CHOICE_WARNING_INTERVAL)),
        })
    }

    /// A path's settings, unless conversion is off for it.
    pub fn settings(&self, path: &PathName) -> Option<AudioConfig> {
        self.config.load().path(path).map(|(_, path)| path.audio).filter(|audio| audio.converts)
    }

    /// The audio that a reader's query or its path asks for.
    pub fn choice(&self, path: &PathName, query: &str) -> AudioChoice {
        let name = parameter(query, "audio");
        let requested = name.and_then(AudioChoice::named);
        if name.is_some() && requested.is_none() {
            self.warn_of_unknown_choice(path);
        }
        self.settings(path).map_or(AudioChoice::Original, |audio| requested.unwrap_or(audio.reader))
    }

    fn warn_of_unknown_choice(&self, path: &PathName) {
        if self.choice_warnings.lock().allows(Instant::now()) {
            warn!(%path, "a reader's `?audio=` is ignored: the valid values are automatic, original, aac, opus and none");
        }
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
        let Some(target) = choose_target(choice, subscription.tracks(), &accepts) else {
            if choice != AudioChoice::Original {
                warn_if_unsupported(&subscription, accepts);
            }
            return subscription;
        };
        self.convert(subscription, target.into()).await.unwrap_or_else(|unchanged| *unchanged)
    }

    /// Switches a new subscription to a conversion, or returns it unchanged if that cannot run.
    pub async fn convert(
        self: &Arc<Self>,
        subscription: Subscription,
        spec: ConversionSpec,
    ) -> Result<Subscription, Box<Subscription>> {
        let Some(conversion) = self.start(subscription.stream(), spec) else { return Err(subscription.into()) };
        // A reader that came before the backlog would find no keyframe to start with.
        if conversion.wait_for(Option::is_some).await.is_none() {
            return Err(subscription.into());
        }
        let reader = self.count_reader(subscription.stream().path(), spec);
        let tracks = converted_tracks(spec, subscription.tracks());
        Ok(subscription.switched_to(conversion.output.clone(), tracks, (conversion, reader)))
    }

    /// The tracks that [`Self::adapt`] would give a reader that accepts every codec.
    pub fn tracks(&self, path: &PathName, query: &str, tracks: &Tracks) -> Tracks {
        let target = choose_target(self.choice(path, query), tracks, |_| true);
        target.map_or_else(|| tracks.clone(), |target| converted_tracks(target, tracks))
    }

    /// Returns a stream's conversion, and starts it if necessary. `None` if it has no thread, or has stalled.
    pub fn start(self: &Arc<Self>, source: &Arc<Stream>, spec: impl Into<ConversionSpec>) -> Option<Arc<Conversion>> {
        let key = (source.key(), spec.into());
        let mut running = self.running.lock();
        let conversion = match running.entry(key) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let started = task::spawn(self.clone(), key, Derivation::new(source));
                let failed = |error: &_| error!(path = %source.path(), "cannot convert audio: {error}");
                entry.insert(Arc::new(started.inspect_err(failed).ok()?))
            }
        };
        conversion.requested_micros.store(self.clock.now().micros(), Ordering::Relaxed);
        (!conversion.has_stalled()).then(|| conversion.clone())
    }

    /// Counts a reader that gets converted audio by other means than [`Self::adapt`].
    pub fn count_reader(self: &Arc<Self>, path: &PathName, spec: impl Into<ConversionSpec>) -> ConversionReader {
        let key = (path.clone(), spec.into());
        *self.readers.lock().entry(key.clone()).or_default() += 1;
        ConversionReader { conversions: self.clone(), key }
    }

    /// Everything that this node converts or serves converted, by path and codec.
    pub fn status(&self) -> BTreeMap<(PathName, AudioTarget), ConversionStatus> {
        let mut all = BTreeMap::<_, ConversionStatus>::new();
        for ((path, spec), readers) in &*self.readers.lock() {
            all.entry((path.clone(), spec.target)).or_default().readers += readers;
        }
        for ((_, spec), conversion) in &*self.running.lock() {
            all.entry((conversion.output.path().clone(), spec.target)).or_default().is_running = true;
        }
        all
    }

    /// The conversions of a stream that run or are served here.
    pub fn status_of(&self, stream: &Stream) -> BTreeMap<ConversionSpec, ConversionStatus> {
        let mut all = BTreeMap::<_, ConversionStatus>::new();
        let first = (stream.path().clone(), AudioTarget::ALL[0].into());
        for ((_, spec), readers) in
            self.readers.lock().range(first..).take_while(|((path, _), _)| path == stream.path())
        {
            all.entry(*spec).or_default().readers = *readers;
        }
        for (_, spec) in self.running.lock().keys().filter(|(key, _)| *key == stream.key()) {
            all.entry(*spec).or_default().is_running = true;
        }
        all
    }

    /// The number of audio frames that could not be converted since the node started.
    pub fn damaged_frames(&self) -> u64 {
        self.damaged_frames.load(Ordering::Relaxed)
    }
}

impl Conversion {
    /// Waits until the original is converted up to `last`, and returns the result from `first` on.
    pub async fn between(&self, first: Position, last: Position) -> Option<DerivedUnits> {
        self.wait_for(|reached| reached.flatten() >= Some(last)).await?;
        self.output.derived_between(first, last)
    }

    /// Returns `None` if the conversion ends or stalls first.
    async fn wait_for(&self, condition: impl Fn(&Option<Option<Position>>) -> bool) -> Option<()> {
        let mut reached = self.reached.clone();
        while !self.has_stalled() {
            if let Ok(result) = timeout(STALL_CHECK_INTERVAL, reached.wait_for(&condition)).await {
                return result.ok().map(drop);
            }
        }
        None
    }

    /// A thread cannot be stopped, so a stalled conversion stays registered. Replacing it would use up another core.
    fn has_stalled(&self) -> bool {
        let has_stalled = self.timer.has_stalled();
        if has_stalled && !self.has_logged_stall.swap(true, Ordering::Relaxed) {
            error!(
                path = %self.output.path(),
                "an audio codec has stalled, so new readers get the original audio or none; restart the node"
            );
        }
        has_stalled
    }
}

/// Logs why a reader gets no audio, if the codec could be converted but its configuration cannot.
fn warn_if_unsupported(subscription: &Subscription, accepts: impl Fn(&Track) -> bool) {
    let audio = || audio_tracks(subscription.tracks()).map(|(_, track)| track);
    if !audio().any(&accepts)
        && AudioTarget::ALL.iter().any(|target| accepts(&target.track()))
        && let Some(reason) = audio().find_map(|track| codecs::unsupported_configuration(&track.codec))
    {
        let path = subscription.stream().path();
        warn!(%path, "the audio cannot be converted and is left out: {reason}; set the publisher to AAC-LC");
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
