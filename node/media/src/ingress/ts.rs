//! Demuxes a publisher's MPEG-TS into the fabric, regardless of transport. Performs no I/O.
//!
//! The tracks are only known once media has arrived, and change with the tables. [`TsIngress::advance`] therefore tells
//! its caller when to claim the path, and buffers units until [`TsIngress::begin`] brings the publication.

use std::collections::VecDeque;
use std::time::Duration;

use tracing::warn;
use weft_base::rate::note_input;
use weft_cluster::Publication;
use weft_cluster::stream::Replaced;
use weft_config::KeySet;
use weft_proto::bitstream::ElementaryUnit;
use weft_proto::id::PathName;
use weft_proto::media::{Track, TrackId, Tracks};
use weft_proto::time::Now;
use weft_proto::ts::TsDemuxer;

use super::track_gate::TrackGate;
use crate::limits::TS_QUEUE_BYTES_MAX;

/// How long to wait for an announced audio track. Muxers send audio up to 0.7 s after the video of the same time.
const AUDIO_WAIT: Duration = Duration::from_secs(2);

/// How long to wait for the parameters of an announced video track, which only come with a keyframe.
const VIDEO_WAIT: Duration = Duration::from_secs(8);

/// A stream whose tracks change more often than this within [`RESTART_WINDOW`] is considered broken.
const RESTARTS_MAX: u32 = 16;
const RESTART_WINDOW: Duration = Duration::from_secs(60);

/// A publisher's transport stream.
#[derive(Debug)]
pub struct TsIngress {
    path: PathName,
    program: Option<u16>,
    demuxer: TsDemuxer,
    gate: TrackGate<ArrivedUnit>,
    /// The newest track list that has passed the gate.
    announced: Vec<Option<Track>>,
    queue: VecDeque<Queued>,
    queued_bytes: usize,
    /// The tracks of the current claim or publication, by their index in the demuxer.
    tracks: Vec<Option<Track>>,
    publication: Option<Publication>,
    is_claiming: bool,
    last_media: Now,
    /// The start of the current window, and the claims in it.
    restarts: (Now, u32),
}

/// The reason a transport stream cannot be published any further.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum TsIngressError {
    /// Another publisher took over the path.
    #[error("replaced by another publisher")]
    Replaced,
    /// The stream lacks the configured program.
    #[error("`mpegtsProgram` is {wanted}, but the stream has the programs {found:?}")]
    NoSuchProgram {
        /// The configured number.
        wanted: u16,
        /// The numbers in the stream.
        found: Vec<u16>,
    },
    /// No stream of the program has a supported codec.
    #[error("the MPEG-TS program has no track with a supported codec")]
    NoTracks,
    /// The tracks changed too often.
    #[error("the MPEG-TS tracks change too often")]
    TooManyTrackChanges,
    /// Too much media arrived before the path was claimed.
    #[error("too much media arrived while the path was being claimed")]
    Overflow,
}

type ArrivedUnit = (ElementaryUnit, Now);

#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "nearly all items are units")]
enum Queued {
    Tracks(Vec<Option<Track>>),
    Unit(ArrivedUnit),
}

impl From<Replaced> for TsIngressError {
    fn from(_: Replaced) -> Self {
        Self::Replaced
    }
}

/// The program that a path's `mpegtsProgram` selects; `None` is the first one.
pub fn configured_program(keys: &KeySet) -> Option<u16> {
    u16::try_from(keys.int("mpegtsProgram")).ok().filter(|number| *number != 0)
}

impl TsIngress {
    /// Creates an ingress. `keys` are the path's protocol keys, from a permit or a source's configuration.
    pub fn new(path: PathName, keys: &KeySet, now: Now) -> Self {
        let program = configured_program(keys);
        Self {
            path,
            program,
            demuxer: TsDemuxer::for_program(program),
            gate: TrackGate::default(),
            announced: Vec::new(),
            queue: VecDeque::new(),
            queued_bytes: 0,
            tracks: Vec::new(),
            publication: None,
            is_claiming: false,
            last_media: now,
            restarts: (now, 0),
        }
    }

    /// Feeds the next bytes, which may be cut anywhere. Complete units are buffered until [`Self::advance`].
    pub fn push(&mut self, bytes: &[u8], now: Now) {
        note_input();
        self.demuxer.push(bytes);
        self.collect(now, false);
    }

    /// Publishes the buffered units. If it returns tracks, the caller must claim the path with them and call
    /// [`Self::begin`]. All methods may be called meanwhile.
    pub fn advance(&mut self, now: Now) -> Result<Option<Tracks>, TsIngressError> {
        self.check()?;
        if self.next_timeout().is_some_and(|at| at <= now) {
            self.announce(true);
        }
        if self.is_claiming {
            return if self.queued_bytes > TS_QUEUE_BYTES_MAX { Err(TsIngressError::Overflow) } else { Ok(None) };
        }
        let mut batch_at = now;
        while let Some(queued) = self.queue.pop_front() {
            match queued {
                Queued::Tracks(tracks) if self.continues(&tracks) => self.update_codecs(tracks)?,
                Queued::Tracks(tracks) => return self.restart(tracks, now).map(Some),
                Queued::Unit((taken, arrived)) => {
                    self.queued_bytes -= queued_size(&taken);
                    if arrived != batch_at {
                        self.flush(core::mem::replace(&mut batch_at, arrived))?;
                    }
                    self.publish(taken)?;
                }
            }
        }
        self.flush(batch_at)?;
        if let (dropped @ 1.., Some(publication)) = (self.demuxer.take_dropped(), &mut self.publication) {
            publication.lose(dropped);
        }
        Ok(None)
    }

    /// Starts publishing after a successful claim. Call [`Self::advance`] next.
    pub fn begin(&mut self, publication: Publication) {
        (self.publication, self.is_claiming) = (Some(publication), false);
    }

    /// Publishes the last frame when the input ends; a video frame is otherwise only complete when the next starts.
    pub fn finish(&mut self, now: Now) {
        self.demuxer.flush();
        self.collect(now, true);
        // The publisher is leaving, so neither an error nor a new claim matters.
        let _ = self.advance(now);
    }

    /// The handle into the fabric, while the path is claimed.
    pub const fn publication(&mut self) -> Option<&mut Publication> {
        self.publication.as_mut()
    }

    /// When [`Self::advance`] must be called even if no data arrives.
    pub fn next_timeout(&self) -> Option<Now> {
        let (_, arrived) = self.gate.oldest()?;
        let has_track = self.demuxer.tracks().any(|track| track.is_some());
        has_track.then(|| arrived.after(if self.demuxer.awaits_video() { VIDEO_WAIT } else { AUDIO_WAIT }))
    }

    /// When the last unit was demuxed, or the ingress was created. Padding and garbage do not count.
    pub const fn last_media(&self) -> Now {
        self.last_media
    }

    /// The bytes buffered for incomplete units.
    pub fn partial_unit_bytes(&self) -> usize {
        self.demuxer.pending_bytes()
    }

    /// The bytes of the units that are not published yet.
    pub const fn buffered_bytes(&self) -> usize {
        self.queued_bytes + self.gate.held_bytes()
    }

    /// Moves demuxed units through the gate into the queue.
    fn collect(&mut self, now: Now, is_last: bool) {
        let mut has_held = false;
        while let Some(found) = self.demuxer.take() {
            self.last_media = now;
            let (bytes, track) = (found.taken.unit.payload.len(), usize::from(found.taken.unit.track.0));
            let Some(unit) = self.gate.admit(found.generation, (found.taken, now), bytes) else {
                has_held = true;
                continue;
            };
            // A track that was left out for being silent has appeared.
            if self.announced.get(track) == Some(&None) && found.generation == self.demuxer.generation() {
                self.announce(true);
            }
            self.enqueue(unit);
        }
        if has_held || is_last {
            self.announce(is_last);
        }
    }

    fn announce(&mut self, is_overdue: bool) {
        self.gate.follow(self.demuxer.generation());
        let tracks: Vec<Option<Track>> = self.demuxer.tracks().collect();
        let Some(held) = self.gate.open(&tracks, is_overdue) else { return };
        self.announced.clone_from(&tracks);
        self.queue.push_back(Queued::Tracks(tracks));
        held.into_iter().for_each(|unit| self.enqueue(unit));
    }

    fn enqueue(&mut self, unit: ArrivedUnit) {
        self.queued_bytes += queued_size(&unit.0);
        self.queue.push_back(Queued::Unit(unit));
    }

    /// Logs unsupported streams, and fails if the tables leave nothing to publish.
    fn check(&mut self) -> Result<(), TsIngressError> {
        let mut has_foreign = false;
        while let Some(codec) = self.demuxer.take_foreign() {
            warn!(path = %self.path, codec, "skipping a track: its codec is not supported");
            has_foreign = true;
        }
        if let (Some(wanted), Some(found)) = (self.program, self.demuxer.other_programs()) {
            return Err(TsIngressError::NoSuchProgram { wanted, found: found.to_vec() });
        }
        if has_foreign && self.demuxer.tracks().len() == 0 { Err(TsIngressError::NoTracks) } else { Ok(()) }
    }

    /// Whether the publication can carry these tracks, as after a change of PIDs or descriptors.
    fn continues(&self, tracks: &[Option<Track>]) -> bool {
        let (old, new) = (self.tracks.iter().flatten(), tracks.iter().flatten());
        old.clone().count() == new.clone().count() && new.zip(old).all(|(new, old)| new.continues(old))
    }

    fn update_codecs(&mut self, tracks: Vec<Option<Track>>) -> Result<(), Replaced> {
        let before = core::mem::replace(&mut self.tracks, tracks);
        let Some(publication) = &mut self.publication else { return Ok(()) };
        for ((new, old), id) in self.tracks.iter().flatten().zip(before.iter().flatten()).zip(0..) {
            if new.codec != old.codec {
                publication.set_codec(TrackId(id), new.codec.clone())?;
            }
        }
        Ok(())
    }

    /// Ends the publication, if any, and returns the tracks of the next. Readers wait for it.
    fn restart(&mut self, tracks: Vec<Option<Track>>, now: Now) -> Result<Tracks, TsIngressError> {
        let (since, count) = self.restarts;
        self.restarts = if now.since(since) > RESTART_WINDOW { (now, 1) } else { (since, count + 1) };
        if self.restarts.1 > RESTARTS_MAX {
            return Err(TsIngressError::TooManyTrackChanges);
        }
        (self.tracks, self.publication, self.is_claiming) = (tracks, None, true);
        Tracks::new(self.tracks.iter().flatten().cloned().collect()).map_err(|_| TsIngressError::NoTracks)
    }

    fn publish(&mut self, ElementaryUnit { mut unit, codec, .. }: ElementaryUnit) -> Result<(), Replaced> {
        let index = usize::from(unit.track.0);
        let id = TrackId(self.tracks.iter().take(index).flatten().count() as u8);
        let (Some(publication), Some(Some(track))) = (&mut self.publication, self.tracks.get_mut(index)) else {
            return Ok(());
        };
        if let Some(codec) = codec.filter(|codec| *codec != track.codec) {
            publication.set_codec(id, codec.clone())?;
            track.codec = codec;
        }
        unit.track = id;
        publication.push(unit);
        Ok(())
    }

    fn flush(&mut self, arrived: Now) -> Result<(), Replaced> {
        self.publication.as_mut().map_or(Ok(()), |publication| publication.flush_arrived(arrived))
    }
}

/// The memory that a queued unit uses. Its payload may be a single byte.
fn queued_size(taken: &ElementaryUnit) -> usize {
    taken.unit.payload.len() + size_of::<Queued>()
}

#[cfg(test)]
mod tests;
