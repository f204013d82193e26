//! Demuxes a publisher's MPEG-TS into the fabric, regardless of transport. Performs no I/O.
//!
//! The tracks are only known once media has arrived. [`TsIngress::advance`] therefore tells its caller when to claim the
//! path, and buffers units until [`TsIngress::begin`] brings the publication. Later changes of the tracks hold nothing up.

mod lineup;

use std::collections::VecDeque;
use std::time::Duration;

use tracing::warn;
use weft_base::rate::note_input;
use weft_cluster::Publication;
use weft_cluster::stream::Replaced;
use weft_config::KeySet;
use weft_proto::bitstream::ElementaryUnit;
use weft_proto::id::PathName;
use weft_proto::media::{Kind, Tracks, Unit};
use weft_proto::time::Now;
use weft_proto::ts::{DemuxedUnit, ListedStream, TsDemuxer};

use self::lineup::Lineup;
use super::change_limit::ChangeLimit;
use crate::limits::{TS_QUEUE_BYTES_MAX, TS_WAITING_BYTES_MAX};

/// How long to wait for an announced audio track. Muxers send audio up to 0.7 s after the video of the same time.
const AUDIO_WAIT: Duration = Duration::from_secs(2);

/// How long to wait for the parameters of an announced video track, which only come with a keyframe.
const VIDEO_WAIT: Duration = Duration::from_secs(8);

/// How long a listed track may stay unknown before that is logged.
const REPORT_WAIT: Duration = Duration::from_secs(8);

/// A publisher's transport stream.
#[derive(Debug)]
pub struct TsIngress {
    path: PathName,
    program: Option<u16>,
    demuxer: TsDemuxer,
    lineup: Lineup,
    /// The units that wait for the tracks or the claim, with their arrival times.
    queue: VecDeque<(DemuxedUnit, Now)>,
    queued_bytes: usize,
    publication: Option<Publication>,
    is_claiming: bool,
    last_media: Now,
    changes: ChangeLimit,
    /// The lineup may have changed without the publication.
    is_change_pending: bool,
    /// The demuxer's generation, and when to log its tracks that have not started.
    report: (u32, Option<Now>),
    has_warned_of_changes: bool,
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
    /// Too much media arrived before the path was claimed.
    #[error("too much media arrived while the path was being claimed")]
    Overflow,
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
            demuxer: TsDemuxer::for_program(program).splicing(),
            lineup: Lineup::default(),
            queue: VecDeque::new(),
            queued_bytes: 0,
            publication: None,
            is_claiming: false,
            last_media: now,
            changes: ChangeLimit::default(),
            is_change_pending: false,
            report: (0, None),
            has_warned_of_changes: false,
        }
    }

    /// Feeds the next bytes, which may be cut anywhere. Complete units are buffered until [`Self::advance`].
    pub fn push(&mut self, bytes: &[u8], now: Now) {
        note_input();
        self.demuxer.push(bytes);
        self.collect(now);
    }

    /// Publishes the buffered units. If it returns tracks, the caller must claim the path with them and call
    /// [`Self::begin`]. All methods may be called meanwhile.
    pub fn advance(&mut self, now: Now) -> Result<Option<Tracks>, TsIngressError> {
        self.check(now)?;
        if self.is_claiming {
            return if self.queued_bytes > TS_QUEUE_BYTES_MAX { Err(TsIngressError::Overflow) } else { Ok(None) };
        }
        if self.publication.is_none() {
            return Ok(self.first_tracks(now));
        }
        let mut batch_at = now;
        while let Some((mut found, arrived)) = self.queue.pop_front() {
            if arrived != batch_at {
                self.flush(core::mem::replace(&mut batch_at, arrived))?;
            }
            if let Some(listed) = found.listed.take() {
                self.lineup.list(listed);
                self.is_change_pending = true;
            }
            if let Some(tracks) = self.change_tracks(batch_at)? {
                self.queue.push_front((found, arrived));
                return Ok(Some(tracks));
            }
            self.queued_bytes -= queued_size(&found);
            self.publish(found.taken)?;
        }
        self.flush(batch_at)?;
        if let Some(publication) = &mut self.publication {
            self.demuxer.take_messages().into_iter().for_each(|message| publication.push_message(message));
            if let dropped @ 1.. = self.demuxer.take_dropped() {
                publication.lose(dropped);
            }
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
        self.collect(now);
        // The publisher is leaving, so neither an error nor a new claim matters.
        let _ = self.advance(now);
    }

    /// The handle into the fabric, while the path is claimed.
    pub const fn publication(&mut self) -> Option<&mut Publication> {
        self.publication.as_mut()
    }

    /// When [`Self::advance`] must be called even if no data arrives.
    pub fn next_timeout(&self) -> Option<Now> {
        let (_, arrived) = self.queue.front().filter(|_| self.publication.is_none() && !self.is_claiming)?;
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
        self.queued_bytes
    }

    /// Whether nothing can be published because the program is scrambled.
    pub fn is_scrambled(&self) -> bool {
        self.publication.is_none() && self.demuxer.streams().any(|stream| stream.is_scrambled)
    }

    fn collect(&mut self, now: Now) {
        while let Some(found) = self.demuxer.take() {
            self.last_media = now;
            self.queued_bytes += queued_size(&found);
            self.queue.push_back((found, now));
        }
    }

    /// Returns the tracks to claim the path with, once all are known or the wait for the rest is over.
    fn first_tracks(&mut self, now: Now) -> Option<Tracks> {
        let is_overdue = self.next_timeout().is_some_and(|at| at <= now) || self.queued_bytes > TS_WAITING_BYTES_MAX;
        if self.queue.is_empty() || !is_overdue && self.demuxer.tracks().any(|track| track.is_none()) {
            return None;
        }
        // If the tracks have changed since the first unit, the queue tells how.
        loop {
            let generation = self.queue.front()?.0.generation;
            let count = self.queue.iter().take_while(|(found, _)| found.generation == generation).count();
            let listed =
                self.queue.range(..count).rev().find_map(|(found, _)| found.listed.clone()).unwrap_or_default();
            // Readers that start without the video would never get it.
            let lacks_video = listed.iter().any(|stream| stream.kind == Kind::Video && stream.track.is_none());
            if !lacks_video || count == self.queue.len() {
                self.lineup.list(listed);
                if let Some(tracks) = self.lineup.update() {
                    self.is_claiming = true;
                    return Some(tracks);
                }
            }
            self.queued_bytes -= self.queue.drain(..count).map(|(found, _)| queued_size(&found)).sum::<usize>();
        }
    }

    /// Applies a change of the lineup. Returns the tracks if the path must be claimed again for that.
    fn change_tracks(&mut self, now: Now) -> Result<Option<Tracks>, Replaced> {
        self.is_change_pending = self.is_change_pending && self.lineup.is_outdated();
        if !self.is_change_pending {
            return Ok(None);
        }
        if !self.changes.admit(now) {
            if !core::mem::replace(&mut self.has_warned_of_changes, true) {
                warn!(path = %self.path, "the MPEG-TS tracks change too often; changed ones pause for up to a minute");
            }
            return Ok(None);
        }
        self.is_change_pending = false;
        self.flush(now)?;
        match (self.lineup.update(), &mut self.publication) {
            (Some(tracks), Some(publication)) => publication.set_tracks(tracks)?,
            (Some(tracks), None) => {
                self.is_claiming = true;
                return Ok(Some(tracks));
            }
            (None, _) => {}
        }
        Ok(None)
    }

    /// Logs the listed tracks that have not started after a while, once for each program map.
    fn report_unknown(&mut self, now: Now) {
        if self.report.0 != self.demuxer.generation() {
            self.report = (self.demuxer.generation(), Some(now.after(REPORT_WAIT)));
        }
        if self.report.1.take_if(|at| *at <= now).is_none() {
            return;
        }
        for ListedStream { pid, kind, is_scrambled, .. } in self.demuxer.streams().filter(|it| it.track.is_none()) {
            let cause = match kind {
                _ if is_scrambled => "it is scrambled",
                Kind::Video => "no keyframe with parameters has arrived",
                _ => "it is silent, or is surround AAC whose layout was sent only at its start",
            };
            warn!(path = %self.path, pid, ?kind, "a listed MPEG-TS track has not started: {cause}");
        }
    }

    /// Logs unusable streams, and fails if the tables leave nothing to publish.
    fn check(&mut self, now: Now) -> Result<(), TsIngressError> {
        self.report_unknown(now);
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

    fn publish(&mut self, ElementaryUnit { unit, codec, .. }: ElementaryUnit) -> Result<(), Replaced> {
        let Some(publication) = &mut self.publication else { return Ok(()) };
        if let Some(codec) = codec
            && let Some(id) = self.lineup.set_codec(unit.track, &codec)
        {
            publication.set_codec(id, codec)?;
        }
        if let Some(track) = self.lineup.id_of(unit.track) {
            publication.push(Unit { track, ..unit });
        }
        Ok(())
    }

    fn flush(&mut self, arrived: Now) -> Result<(), Replaced> {
        self.publication.as_mut().map_or(Ok(()), |publication| publication.flush_arrived(arrived))
    }
}

/// The memory that a queued unit uses. Its payload may be a single byte.
fn queued_size(found: &DemuxedUnit) -> usize {
    found.taken.unit.payload.len() + size_of::<DemuxedUnit>()
}

#[cfg(test)]
mod tests;
