//! Publishes buffered units when they are due.

use std::rc::Rc;
use std::time::Duration;

use tracing::info;
use weft_cluster::Publication;
use weft_cluster::path::{EndReason, PublisherEvent};
use weft_cluster::stream::Replaced;
use weft_proto::media::{StampedMessage, Track, TrackId, TrackTags, Tracks};
use weft_proto::time::Now;
use weft_serve::pull::{PullContext, SourceEnd};

use super::buffer::{PlayoutBuffer, PlayoutState};
use super::clock::PlayoutClock;
use super::labels;
use super::messages::MessagePacer;
use super::timeline::{Timeline, TrackTiming};

/// The polling interval while nothing is due.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// Renditions start at different segments. Units this far before the first rendition's first unit are dropped.
const BEFORE_FIRST_MICROS: i64 = 500_000;

/// The publishing half of a source.
pub(super) struct Playout<'a> {
    pull: &'a PullContext,
    shared: Rc<PlayoutState>,
    buffers: Vec<Rc<PlayoutBuffer>>,
    /// The tracks of each buffer, once known.
    renditions: Vec<Option<Vec<PlayoutTrack>>>,
    publication: Option<Publication>,
    timeline: Timeline,
    playout_clock: PlayoutClock,
    /// The timestamp of the very first unit.
    first_micros: Option<i64>,
    messages: MessagePacer,
}

/// A track of a rendition.
struct PlayoutTrack {
    track: Option<Track>,
    tags: TrackTags,
    id: Option<TrackId>,
    timing: TrackTiming,
}

/// A unit at the head of a buffer.
struct NextUnit {
    buffer: usize,
    queue: usize,
    shift: i64,
    due: Now,
    /// Its time on the common timeline.
    micros: i64,
}

impl<'a> Playout<'a> {
    pub(super) fn new(pull: &'a PullContext, shared: Rc<PlayoutState>, buffers: Vec<Rc<PlayoutBuffer>>) -> Self {
        let renditions = buffers.iter().map(|_| None).collect();
        Self {
            pull,
            shared,
            buffers,
            renditions,
            publication: None,
            timeline: Timeline::default(),
            playout_clock: PlayoutClock::default(),
            first_micros: None,
            messages: MessagePacer::default(),
        }
    }

    /// Whether playout is finished, or cannot start because the first rendition delivered nothing.
    pub(super) fn is_done(&self) -> bool {
        self.first_micros.is_none() || self.buffers.iter().all(|buffer| buffer.is_empty())
    }

    /// Publishes due units and returns the next deadline. `is_all` means that input has ended, so missing renditions
    /// are not awaited.
    pub(super) async fn release(&mut self, is_all: bool) -> Result<Now, SourceEnd> {
        let clock = self.pull.fabric.clock();
        self.playout_clock.set_catching_up(self.shared.is_behind.get(), clock.now());
        loop {
            for buffer in 0..self.buffers.len() {
                self.update_tracks(buffer)?;
            }
            if self.publication.is_none() && !self.begin(is_all).await? {
                return Ok(clock.now().after(IDLE_INTERVAL));
            }
            self.skip_early();
            let now = clock.now();
            self.skip_to_edge(now);
            let Some(head) = self.first(now) else { break };
            if head.due > now {
                self.flush()?;
                return Ok(head.due.min(now.after(IDLE_INTERVAL)));
            }
            self.push(&head)?;
        }
        self.flush()?;
        Ok(clock.now().after(IDLE_INTERVAL))
    }

    /// Waits for the deadline, new units or a publisher event.
    pub(super) async fn wait(&mut self, due: Now) -> Result<(), SourceEnd> {
        let clock = self.pull.fabric.clock();
        let event = async {
            match &mut self.publication {
                Some(publication) => publication.event().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            event = event => match event {
                PublisherEvent::Ended(reason) => Err(SourceEnd::Fabric(reason)),
                _ => Ok(()),
            },
            () = tokio::time::sleep_until(tokio::time::Instant::from_std(clock.instant(due))) => Ok(()),
            () = self.shared.filled.notified() => Ok(()),
        }
    }

    /// Applies the track list of a buffer's first batch.
    fn update_tracks(&mut self, buffer: usize) -> Result<(), SourceEnd> {
        let update = self.buffers[buffer].first(|batch| {
            let is_new = !core::mem::replace(&mut batch.seen, true);
            is_new.then(|| (batch.tracks.clone(), batch.tags.clone(), batch.jumped))
        });
        let Some((tracks, tags, jumped)) = update.flatten() else { return Ok(()) };
        if jumped {
            self.playout_clock.reset();
        }
        if let Some(slots) = &mut self.renditions[buffer]
            && continues(slots, &tracks)
        {
            for (slot, track) in slots.iter_mut().zip(tracks) {
                let before = core::mem::replace(&mut slot.track, track);
                let codec = slot.track.as_ref().map(|track| &track.codec);
                if let (Some(publication), Some(id), Some(codec)) = (&mut self.publication, slot.id, codec)
                    && before.as_ref().map(|track| &track.codec) != Some(codec)
                {
                    // Parameter sets from the initialisation segment may not be repeated in-band.
                    publication.set_codec(id, codec.clone()).map_err(replaced)?;
                }
            }
            return Ok(());
        }
        let mut old = self.renditions[buffer].take().unwrap_or_default();
        let slot = |(track, tags): (Option<Track>, TrackTags)| {
            let is_continued = |old: &PlayoutTrack| {
                old.track.as_ref().zip(track.as_ref()).is_some_and(|(old, new)| new.continues(old))
            };
            let timing = old.iter().position(is_continued).map(|at| old.remove(at).timing).unwrap_or_default();
            PlayoutTrack { track, tags, id: None, timing }
        };
        self.renditions[buffer] = Some(tracks.into_iter().zip(tags).map(slot).collect());
        // Without a publication, readers wait for the next one.
        if let Some(mut publication) = self.publication.take()
            && let Some(tracks) = self.number_tracks()?
        {
            publication.set_tracks(tracks).map_err(replaced)?;
            self.publication = Some(publication);
        }
        Ok(())
    }

    /// Gives the known tracks of all renditions their ids. Returns `None` if there are none.
    fn number_tracks(&mut self) -> Result<Option<Tracks>, SourceEnd> {
        let (mut tracks, mut next) = (Vec::new(), 0..);
        for slot in self.renditions.iter_mut().flatten().flatten() {
            slot.id = slot.track.as_ref().and_then(|_| next.next()).map(TrackId);
            tracks.extend(slot.track.clone().map(|track| (track, slot.tags)));
        }
        let tracks = (!tracks.is_empty()).then(|| Tracks::tagged(tracks));
        tracks.transpose().map_err(|error| SourceEnd::Server(error.to_string()))
    }

    /// Starts publishing once all renditions have reported their tracks. Returns whether it started.
    async fn begin(&mut self, is_all: bool) -> Result<bool, SourceEnd> {
        if !is_all && self.renditions.iter().any(Option::is_none) {
            return Ok(false);
        }
        let Some(tracks) = self.number_tracks()? else { return Ok(false) };
        let (path, info) = (self.pull.path.clone(), self.pull.info());
        let published = self.pull.fabric.publish_source(path, info, tracks.clone()).await;
        self.publication.insert(published.map_err(SourceEnd::Refused)?).trust_clock();
        info!(path = %self.pull.path, source = "hlsSource", tracks = labels(&tracks), "source ready");
        Ok(true)
    }

    /// Drops units that precede the first rendition's first unit.
    fn skip_early(&mut self) {
        self.first_micros = self.first_micros.or_else(|| first_micros(&self.buffers[0]));
        let Some(first) = self.first_micros else { return };
        for (buffer, slots) in self.buffers.iter().zip(&mut self.renditions) {
            for (queue, slot) in slots.iter_mut().flatten().enumerate() {
                while let Some((run, micros)) = buffer.head(queue)
                    && micros + self.timeline.shift(&mut slot.timing, run, micros) < first - BEFORE_FIRST_MICROS
                {
                    buffer.take(queue);
                }
            }
        }
    }

    /// In low-latency mode, releases the backlog immediately. Pacing it would keep readers as far behind live as the
    /// first keyframe was.
    fn skip_to_edge(&mut self, now: Now) {
        let Some(part) = self.shared.edge.get() else { return };
        let mut edge = None::<i64>;
        for (buffer, slots) in self.buffers.iter().zip(&mut self.renditions) {
            let timeline = &mut self.timeline;
            let last = buffer.first(|batch| {
                let queues = batch.queues.iter().zip(slots.iter_mut().flatten());
                let shown = queues.filter_map(|(units, slot)| {
                    let (first, last) = (units.front()?, units.back()?);
                    let shift = timeline.shift(&mut slot.timing, first.discontinuity, first.micros);
                    (first.discontinuity == last.discontinuity).then(|| last.micros + shift)
                });
                shown.max()
            });
            // Wait until every rendition has data.
            let Some(last) = last.flatten() else { return };
            edge = Some(edge.map_or(last, |edge| edge.min(last)));
        }
        self.shared.edge.set(None);
        if let Some(edge) = edge {
            self.playout_clock.skip_to(edge - part.as_micros() as i64, now);
        }
    }

    /// The unit that is due first.
    fn first(&mut self, now: Now) -> Option<NextUnit> {
        self.first_micros?;
        let (timeline, playout_clock, mut first) = (&mut self.timeline, &mut self.playout_clock, None::<NextUnit>);
        for (buffer, slots) in self.renditions.iter_mut().enumerate() {
            let Some(slots) = slots else { continue };
            self.buffers[buffer].first(|batch| {
                for (queue, (units, slot)) in batch.queues.iter().zip(slots).enumerate() {
                    let Some(buffered) = units.front() else { continue };
                    let shift = timeline.shift(&mut slot.timing, buffered.discontinuity, buffered.micros);
                    let micros = buffered.micros + shift;
                    let due = playout_clock.due(micros, now);
                    if first.as_ref().is_none_or(|first| micros < first.micros) {
                        first = Some(NextUnit { buffer, queue, shift, due, micros });
                    }
                }
            });
        }
        first
    }

    fn push(&mut self, head: &NextUnit) -> Result<(), SourceEnd> {
        let Some(buffered) = self.buffers[head.buffer].take(head.queue) else { return Ok(()) };
        let slot = self.renditions[head.buffer].as_ref().and_then(|slots| slots.get(head.queue));
        let Some((slot, id)) = slot.and_then(|slot| Some((slot, slot.id?))) else { return Ok(()) };
        let (Some(publication), Some(track)) = (&mut self.publication, &slot.track) else { return Ok(()) };
        let shift = track.clock_rate.from_micros(head.shift);
        let mut unit = buffered.taken.unit;
        (unit.track, unit.pts, unit.dts) = (id, unit.pts + shift, unit.dts + shift);
        if let Some(codec) = buffered.taken.codec {
            publication.set_codec(id, codec).map_err(replaced)?;
        }
        publication.push(unit);
        for StampedMessage { content, micros } in buffered.messages {
            self.messages.push(StampedMessage { content, micros: micros.saturating_add(head.shift) });
        }
        for message in self.messages.take_due(head.micros) {
            publication.flush().map_err(replaced)?;
            publication.push_message(message);
        }
        self.timeline.record_output(head.micros);
        Ok(())
    }

    fn flush(&mut self) -> Result<(), SourceEnd> {
        self.publication.as_mut().map_or(Ok(()), |publication| publication.flush().map_err(replaced))
    }
}

/// The earliest timestamp in a buffer.
fn first_micros(buffer: &PlayoutBuffer) -> Option<i64> {
    buffer.first(|batch| batch.queues.iter().filter_map(|queue| queue.front()).map(|unit| unit.micros).min()).flatten()
}

/// Whether a rendition's tracks are unchanged, apart from their parameters.
fn continues(slots: &[PlayoutTrack], tracks: &[Option<Track>]) -> bool {
    slots.len() == tracks.len()
        && slots.iter().zip(tracks).all(|(slot, track)| match (&slot.track, track) {
            (Some(old), Some(new)) => new.continues(old),
            (None, None) => true,
            _ => false,
        })
}

const fn replaced(_: Replaced) -> SourceEnd {
    SourceEnd::Fabric(EndReason::Replaced)
}
