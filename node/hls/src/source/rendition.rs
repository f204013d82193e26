//! Follows one playlist, downloading and demuxing its segments or parts while the buffer has capacity.

mod playlist;
mod prerequisites;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tracing::warn;
use url::Url;
use weft_media::ingress::ts::configured_program;
use weft_proto::bitstream::ElementaryUnit;
use weft_proto::hls::{EncryptionKey, MediaSegment, PlaylistTracker, RemoteMedia, Resource, TrackerAction};
use weft_proto::media::{MessageQueue, TrackTags};
use weft_proto::time::{ClockRate, Now, WallClock};
use weft_serve::pull::byte_stream::ByteStream as _;
use weft_serve::pull::{PullContext, SourceEnd};

use super::buffer::{BufferedUnit, PlayoutBuffer};
use super::decrypt::DecryptError;
use super::demux::SegmentDemuxer;
use super::http::Client;
use super::messages::listed_cues;
use super::preload::PreloadHints;
use super::track_gate::TrackGate;

/// The delay before retrying a failed request.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The number of consecutive segments that may fail.
const FAILURES_MAX: u32 = 2;

/// After this many segments without tracks, the other renditions continue without this one.
const TRACKLESS_MAX: u32 = 3;

/// How many times playout skips to the live edge. The first playlist may be one part old; the result of a blocking
/// reload is fresh.
const EDGE_SKIPS: u32 = 2;

/// In low-latency mode, playout catches up when it has buffered this much more than one part.
const CATCH_UP_THRESHOLD: Duration = Duration::from_millis(700);

/// Loads one media playlist and its segments.
pub(super) struct RenditionLoader<'a> {
    pull: &'a PullContext,
    client: Client,
    hints: PreloadHints,
    /// The current playlist URL.
    url: Url,
    /// The URL before redirects, kept because a redirect target may expire.
    first_url: Url,
    /// The base for relative URIs in the playlist.
    base: Url,
    buffer: Rc<PlayoutBuffer>,
    /// The language and purpose of this audio rendition in the multivariant playlist.
    listed_tags: TrackTags,
    media: SegmentDemuxer,
    gate: TrackGate<BufferedUnit>,
    /// The timed data that goes with the next unit.
    messages: MessageQueue,
    /// The cues in the playlist, and whether they were searched since the last download began.
    listed_splices: Vec<(WallClock, Bytes)>,
    has_searched_splices: bool,
    /// The last download was a part, so a unit may continue in the next one.
    is_divided: bool,
    discontinuity: Option<u64>,
    /// The number of the segment that was read last.
    number: Option<u64>,
    jumped: bool,
    date: Option<ProgramDateTime>,
    key: Option<(Arc<EncryptionKey>, Bytes)>,
    /// The initialisation segment of the last segments.
    map: Option<(Arc<Resource>, Bytes)>,
    /// The initialisation segment that the demuxer is using.
    active_map: Option<Arc<Resource>>,
    failures: u32,
    /// Segments without a track.
    trackless: u32,
    /// Tracks were found.
    has_tracks: bool,
}

/// Maps timestamps to the capture time given by the playlist.
#[derive(Clone, Copy, Debug)]
struct ProgramDateTime {
    wall: WallClock,
    /// The timestamp of the unit that `wall` refers to, in microseconds, once known.
    micros: Option<i64>,
}

/// The result of loading a segment.
enum LoadOutcome {
    /// The segment was loaded or skipped.
    Whole,
    /// A part failed to load, possibly after some of it was read.
    NoPart { partly: bool },
}

/// A segment failed to load. `partly` is set if some of it was read.
struct SegmentError {
    end: SourceEnd,
    partly: bool,
}

impl<'a> RenditionLoader<'a> {
    pub(super) fn new(
        pull: &'a PullContext,
        client: Client,
        (url, base): (Url, Url),
        listed_tags: TrackTags,
        buffer: Rc<PlayoutBuffer>,
    ) -> Self {
        Self {
            pull,
            hints: PreloadHints::new(client.session()),
            client,
            // Stay at the redirect target, which may identify a session.
            url: base.clone(),
            first_url: url,
            base,
            buffer,
            listed_tags,
            media: SegmentDemuxer::default(),
            gate: TrackGate::default(),
            messages: MessageQueue::default(),
            listed_splices: Vec::new(),
            has_searched_splices: false,
            is_divided: false,
            discontinuity: None,
            number: None,
            jumped: false,
            date: None,
            key: None,
            map: None,
            active_map: None,
            failures: 0,
            trackless: 0,
            has_tracks: false,
        }
    }

    /// Follows the playlist to its end.
    pub(super) async fn follow(&mut self, first: Option<(RemoteMedia, Now)>) -> Result<(), SourceEnd> {
        let clock = self.pull.fabric.clock();
        let mut tracker = PlaylistTracker::default();
        match first {
            Some((playlist, asked)) => self.take_playlist(&mut tracker, playlist, asked),
            None => self.load(&mut tracker, None).await?,
        }
        let mut edge_skips = EDGE_SKIPS;
        loop {
            let distance = tracker.distance();
            if tracker.is_outdated(clock.now()) {
                self.reload(&mut tracker).await?;
            }
            let next = tracker.step();
            if !matches!(next, TrackerAction::Segment { .. })
                && let Some(part) = tracker.part_target()
            {
                self.at_edge(part, edge_skips > 0);
                edge_skips = edge_skips.saturating_sub(1);
            }
            match next {
                TrackerAction::End => return Ok(()),
                TrackerAction::Reload(at) => {
                    self.pause(&tracker, at).await?;
                    self.reload(&mut tracker).await?;
                }
                TrackerAction::Await { at, sequence, part, hint } => {
                    self.pause(&tracker, at).await?;
                    if let Some(hint) = hint.as_ref().filter(|_| self.buffer.has_room()) {
                        self.wait_with_hint(&mut tracker, (sequence, part), hint).await?;
                    } else {
                        self.wait_for(&mut tracker, (sequence, part)).await?;
                    }
                }
                TrackerAction::Segment { segment, is_part, jumped } => {
                    self.buffer.room().await;
                    self.jumped |= jumped;
                    if jumped {
                        edge_skips = EDGE_SKIPS;
                    }
                    if let LoadOutcome::NoPart { partly } = self.segment(&segment, is_part).await? {
                        tracker.disable_parts(partly);
                    }
                    if tracker.part_target().is_none() {
                        let is_behind = tracker.is_live() && tracker.ahead() > distance;
                        self.buffer.shared().is_behind.set(is_behind);
                    }
                }
            }
        }
    }

    /// Skips a secondary rendition that never produced tracks. If it did produce some, returns the error so that the
    /// source restarts.
    pub(super) fn leave_out(&self, end: SourceEnd) -> Result<(), SourceEnd> {
        if is_final(&end) || self.has_tracks {
            return Err(end);
        }
        let (path, url) = (&self.pull.path, self.first_url.path());
        warn!(%path, source = "hlsSource", playlist = url, "skipping an audio rendition: {end}");
        self.buffer.begin(Vec::new(), Vec::new(), false);
        Ok(())
    }

    /// Waits until the playlist may be reloaded.
    async fn pause(&self, tracker: &PlaylistTracker, until: Now) -> Result<(), SourceEnd> {
        let clock = self.pull.fabric.clock();
        if tracker.is_stalled(clock.now(), self.pull.read_timeout) {
            return Err(SourceEnd::TimedOut("no new segments in the playlist"));
        }
        tokio::time::sleep_until(tokio::time::Instant::from_std(clock.instant(until))).await;
        Ok(())
    }

    /// Handles reaching the live edge in low-latency mode: playout then stays one part behind.
    fn at_edge(&self, part: Duration, is_new: bool) {
        if is_new {
            self.buffer.shared().edge.set(Some(part));
        }
        self.buffer.shared().is_behind.set(self.buffer.ahead() > part + CATCH_UP_THRESHOLD);
    }

    /// Loads a segment. A failed segment is skipped, but several in a row end the source.
    async fn segment(&mut self, segment: &MediaSegment, is_part: bool) -> Result<LoadOutcome, SourceEnd> {
        if segment.is_gap {
            self.jumped = true;
            self.count_trackless();
            // There may be thousands of them.
            tokio::task::yield_now().await;
            return Ok(LoadOutcome::Whole);
        }
        let mut read = self.read(segment, is_part).await;
        if let Err(SegmentError { end, partly: false }) = &read
            && !is_final(end)
        {
            tokio::time::sleep(RETRY_DELAY).await;
            read = self.read(segment, is_part).await;
        }
        let (path, number) = (&self.pull.path, segment.sequence);
        match read {
            Ok(()) => {
                self.failures = 0;
                Ok(LoadOutcome::Whole)
            }
            Err(SegmentError { end, .. }) if is_final(&end) || self.failures == FAILURES_MAX => Err(end),
            Err(SegmentError { end, partly }) if is_part => {
                warn!(%path, source = "hlsSource", number, "falling back from low-latency parts to whole segments: {end}");
                self.jumped = true;
                Ok(LoadOutcome::NoPart { partly })
            }
            Err(SegmentError { end, .. }) => {
                warn!(%path, source = "hlsSource", number, "skipping a segment: {end}");
                self.failures += 1;
                self.jumped = true;
                Ok(LoadOutcome::Whole)
            }
        }
    }

    async fn read(&mut self, segment: &MediaSegment, is_part: bool) -> Result<(), SegmentError> {
        let whole = |end| SegmentError { end, partly: false };
        let url = self.join(&segment.resource.uri).map_err(whole)?;
        let mut decryptor = match &segment.key {
            Some(key) => Some(self.decryptor(key, segment.sequence).await.map_err(whole)?),
            None => None,
        };
        let map = match &segment.map {
            Some(map) => Some(self.map(map, segment).await.map_err(whole)?),
            None => None,
        };
        let hinted = self.hints.take(&segment.resource);
        let mut answer = match &hinted {
            Some(_) => None,
            None => Some(self.client.get(self.pull, "a segment", &url, segment.resource.range).await.map_err(whole)?),
        };
        if let Err(end) = self.begin(segment, map) {
            self.map = None;
            return Err(whole(end));
        }
        let partly = |end| SegmentError { end, partly: true };
        if let Some(bytes) = hinted {
            self.push(&bytes).map_err(partly)?;
        }
        while let Some(answer) = &mut answer
            && let Some(bytes) = answer.next(self.pull).await.map_err(partly)?
        {
            match &mut decryptor {
                Some(decryptor) => self.push(&decryptor.update(&bytes).map_err(undecryptable)?),
                None => self.push(&bytes),
            }
            .map_err(partly)?;
            self.buffer.room().await;
        }
        if let Some(decryptor) = decryptor {
            self.push(&decryptor.finish().map_err(undecryptable)?).map_err(partly)?;
        }
        self.end(is_part);
        if !self.gate.is_open() && !is_part {
            self.count_trackless();
        }
        Ok(())
    }

    /// Prepares for a segment, resetting the demuxer after a discontinuity or skipped units.
    fn begin(&mut self, segment: &MediaSegment, map: Option<(bool, Bytes)>) -> Result<(), SourceEnd> {
        if core::mem::take(&mut self.is_divided) && self.number != Some(segment.sequence) {
            self.media.flush();
            self.drain(true);
        }
        self.number = Some(segment.sequence);
        let is_continued = self.discontinuity.replace(segment.discontinuity) == Some(segment.discontinuity);
        if !is_continued || self.jumped || map.as_ref().is_some_and(|(is_new, _)| *is_new) {
            self.media = match map {
                Some((_, init)) => SegmentDemuxer::after(&init).map_err(SourceEnd::Server)?,
                None => SegmentDemuxer::default(),
            };
            self.gate = TrackGate::default();
            self.date = None;
            // An initialisation segment declares the tracks before the first unit.
            self.announce_tracks(false);
        }
        self.active_map = segment.map.clone();
        self.has_searched_splices = false;
        if let Some(wall) = segment.date {
            self.date = Some(ProgramDateTime { wall, micros: None });
        }
        Ok(())
    }

    fn push(&mut self, bytes: &[u8]) -> Result<(), SourceEnd> {
        let near = self.buffer.shared().near.get();
        self.media.push(bytes, near, configured_program(&self.pull.config.protocol_keys)).map_err(SourceEnd::Server)?;
        self.drain(false);
        Ok(())
    }

    fn end(&mut self, is_part: bool) {
        // An MPEG-TS frame may continue in the next part.
        self.is_divided = is_part && self.media.wraps();
        if !self.is_divided {
            self.media.flush();
        }
        self.drain(!is_part);
        let dropped = self.media.take_dropped();
        let (path, source) = (&self.pull.path, "hlsSource");
        if dropped > 0 {
            warn!(%path, source, units = dropped, "units of a segment are damaged");
        }
        while let Some(codec) = self.media.take_foreign() {
            warn!(%path, source, codec, "skipping a track: its codec is not supported");
        }
    }

    /// Moves demuxed units to the buffer.
    fn drain(&mut self, is_over: bool) {
        self.messages.extend(self.media.take_messages());
        while let Some((generation, taken)) = self.media.take() {
            let buffered = self.store(taken);
            let bytes = buffered.bytes() - size_of::<BufferedUnit>();
            if let Some(buffered) = self.gate.admit(generation, buffered, bytes) {
                self.buffer.put(buffered);
            }
        }
        self.announce_tracks(is_over);
    }

    /// Counts a segment without tracks, so that an unusable rendition does not block the others.
    fn count_trackless(&mut self) {
        self.trackless += 1;
        if !self.gate.is_open() && self.trackless == TRACKLESS_MAX {
            warn!(path = %self.pull.path, source = "hlsSource", "no tracks found in a playlist");
            self.buffer.begin(Vec::new(), Vec::new(), false);
        }
    }

    /// Announces the tracks once all are known, or the known ones at the end of a segment.
    fn announce_tracks(&mut self, is_over: bool) {
        let tracks = self.media.tracks();
        let Some(held) = self.gate.open(&tracks, is_over) else { return };
        // Players go by the playlist, so the segments of a rendition often keep an encoder's default.
        let is_listed = self.listed_tags != TrackTags::default();
        let tags = if is_listed { vec![self.listed_tags; tracks.len()] } else { self.media.tags() };
        self.buffer.begin(tracks, tags, core::mem::take(&mut self.jumped));
        self.has_tracks = true;
        held.into_iter().for_each(|buffered| self.buffer.put(buffered));
    }

    fn store(&mut self, mut taken: ElementaryUnit) -> BufferedUnit {
        let rate = taken.clock_rate;
        let (micros, shown) = (rate.to_micros(taken.unit.dts), rate.to_micros(taken.unit.pts));
        if let Some(date) = &mut self.date {
            let from = *date.micros.get_or_insert(shown);
            taken.unit.captured = Some(WallClock::from_unix_micros(date.wall.unix_micros() + shown - from));
        }
        if let Some(date) = taken.unit.captured
            && !core::mem::replace(&mut self.has_searched_splices, true)
        {
            self.messages.extend(listed_cues(&self.listed_splices, date, shown));
        }
        if self.media.wraps() {
            self.buffer.shared().near.set(Some(ClockRate::VIDEO.from_micros(micros)));
        }
        BufferedUnit {
            taken,
            micros,
            discontinuity: self.discontinuity.unwrap_or_default(),
            messages: self.messages.take(),
        }
    }

    fn join(&self, uri: &str) -> Result<Url, SourceEnd> {
        let url = self.base.join(uri).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        url.ok_or_else(|| SourceEnd::Server("invalid URI in the playlist".into()))
    }
}

/// Whether the error rules out a retry.
const fn is_final(end: &SourceEnd) -> bool {
    matches!(end, SourceEnd::Stopped)
}

fn undecryptable(_: DecryptError) -> SegmentError {
    SegmentError { end: SourceEnd::Server("a segment cannot be decrypted".into()), partly: true }
}
