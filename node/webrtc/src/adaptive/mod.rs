//! Moves a reader between the renditions of its path, within one session.
//!
//! `ladder` chooses the rendition, `candidate` reads it up to a keyframe, and `timeline` joins its timestamps to those
//! that the reader has. The player then replaces its subscription. SSRCs and sequence numbers continue, and each packet
//! that may be retransmitted keeps its own timestamp shift.

mod candidate;
mod ladder;
mod timeline;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use tracing::info;
use weft_cluster::path::EndReason;
use weft_cluster::stream::Delivery;
use weft_cluster::{Subscription, map_tracks};
use weft_config::renditions::VideoRendition;
use weft_media::egress::rtp_reader::{RtpReader, SequencedUnit};
use weft_media::rendition::{RenditionReader, StreamMeasure, VideoMeasure};
use weft_proto::media::{Kind, Track, TrackId, Tracks};
use weft_proto::rtp::HEADER_BYTES;
use weft_proto::rtp::rtcp::SenderInfo;
use weft_proto::time::{Now, NtpTime, WallClock};
use weft_serve::session::permit::Permit;
use weft_serve::session::reading::Reading;
use weft_serve::session::registry::SessionRecord;
use weft_serve::view::ReadTarget;

use self::candidate::{CandidateError, RenditionCandidate};
use self::ladder::{Ladder, ReaderState};
use self::timeline::TrackTimeline;
use super::offer::{JOIN, PACKET_BYTES};
use super::play::BFramePolicy;
use super::registry::Details;
use super::server::LocalServer;

/// How often the rendition is chosen.
const CHOICE_INTERVAL: Duration = Duration::from_millis(200);

/// How often a candidate is read, and a probe is topped up.
pub(super) const BUSY_INTERVAL: Duration = Duration::from_millis(20);

/// Video has stalled after three usual intervals without a frame, but not sooner than this.
const STALL_MIN: Duration = Duration::from_secs(1);

/// How long video is held back for a rendition that is later than the current one.
const CUT_MAX: Duration = Duration::from_millis(500);

/// How long a reader that has met B-frames waits for another rendition. An output may take 10 s to start.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(15);

/// A subscription with its packets.
pub(super) struct RenditionFeed {
    pub(super) reading: Reading,
    pub(super) reader: RtpReader,
}

/// The facts about a session that its switcher needs.
pub(super) struct AdaptiveSession {
    pub(super) local_server: Rc<LocalServer>,
    pub(super) permit: Permit,
    pub(super) renditions: Vec<VideoRendition>,
    /// The tracks that were negotiated, by whose ids the player sends.
    pub(super) joined: Tracks,
    pub(super) video: TrackId,
    pub(super) reordered: BFramePolicy,
}

/// One outgoing track.
struct SessionTrack {
    timeline: TrackTimeline,
    /// Its timestamp is the RTP timestamp at session time zero.
    report: SenderInfo,
}

/// Switches one reader.
pub(super) struct RenditionSwitcher {
    session: AdaptiveSession,
    record: Arc<SessionRecord<Details>>,
    listing: RenditionReader,
    ladder: Ladder,
    current: usize,
    /// The current rendition's path, as last measured.
    measure: Option<StreamMeasure>,
    /// Session time minus its path time, in microseconds.
    offset_micros: i64,
    /// When the reader got it, and the decode time of the last frame that the reader has taken from it.
    switched_at: Now,
    taken_micros: Option<i64>,
    candidate: Option<RenditionCandidate>,
    /// Since when the current video is held back, because the candidate has a keyframe.
    cut_at: Option<Now>,
    /// When the current video turned out to have B-frames. It is held back from then on.
    refused_at: Option<Now>,
    /// An earlier rendition, which supplies the audio while the current one has none that fits.
    pub(super) audio_feed: Option<RenditionFeed>,
    /// By joined track.
    tracks: Vec<Option<SessionTrack>>,
    /// The wall clock at session time zero.
    zero: Option<WallClock>,
    /// `None` until the session is established.
    choice_at: Option<Now>,
    tick_at: Option<Now>,
}

fn is_stalled(video: Option<VideoMeasure>, since: Now, now: Now) -> bool {
    let (arrived, interval) = video.map_or((since, Duration::ZERO), |video| (video.arrived, video.interval));
    now.since(arrived.max(since)) > STALL_MIN.max(interval * 3)
}

impl RenditionSwitcher {
    /// Starts with the rendition at `current`, which `reader` sends.
    pub(super) fn new(
        session: AdaptiveSession,
        record: Arc<SessionRecord<Details>>,
        current: usize,
        (reader, zero): (&RtpReader, Option<WallClock>),
    ) -> Self {
        let mut tracks: Vec<Option<SessionTrack>> = session.joined.iter().map(|_| None).collect();
        for (id, track) in reader.tracks() {
            let (ssrc, rtp_timestamp) = (track.rtp_stream.ssrc, track.rtp_stream.offset);
            let report = SenderInfo { ssrc, ntp: NtpTime(0), rtp_timestamp, packets: 0, octets: 0 };
            let timeline = TrackTimeline::new(track.rate, id == session.video);
            tracks[usize::from(id.0)] = Some(SessionTrack { timeline, report });
        }
        let mut ladder = Ladder::new(session.renditions.len());
        let services = &session.local_server.server.services;
        for (rung, entry) in ladder.rungs.iter_mut().zip(services.catalog(&session.permit.path).entries) {
            rung.size = entry.cost.size;
            rung.bitrate = entry.cost.bitrate;
        }
        let (renditions, name) = (&session.local_server.server.services.renditions, &session.renditions[current].name);
        Self {
            listing: renditions.add_reader(&session.permit.path, name, record.id.to_string()),
            session,
            record,
            ladder,
            current,
            measure: None,
            offset_micros: 0,
            switched_at: Now::default(),
            taken_micros: None,
            candidate: None,
            cut_at: None,
            refused_at: None,
            audio_feed: None,
            tracks,
            zero,
            choice_at: None,
            tick_at: None,
        }
    }

    /// Starts choosing, once the session is established.
    pub(super) const fn begin(&mut self, now: Now) {
        (self.switched_at, self.choice_at, self.tick_at) = (now, Some(now), Some(now));
    }

    /// When [`Self::tick`] is due.
    pub(super) const fn next_timeout(&self) -> Option<Now> {
        self.tick_at
    }

    /// The video track, and the rate up to which it is padded during a probe.
    pub(super) fn probe(&self) -> Option<(TrackId, u64)> {
        Some((self.session.video, self.ladder.probe_rate()?))
    }

    /// Whether the session goes on although its subscription has ended, because another rendition may replace it.
    pub(super) fn outlasts(&self, end: EndReason) -> bool {
        let is_replaceable = matches!(end, EndReason::PublisherGone | EndReason::TracksChanged);
        is_replaceable && (self.candidate.is_some() || !self.ladder.rungs[self.current].is_silent)
    }

    /// Gives up the current video, which the receiver cannot play. Returns whether another rendition may replace it.
    pub(super) fn refuse_current(&mut self, now: Now) -> bool {
        self.ladder.rungs[self.current].is_refused = true;
        let mut all = self.session.renditions.iter().zip(&self.ladder.rungs);
        let has_other = all.any(|(rendition, rung)| rendition.is_fallback() || !rung.is_refused);
        has_other && now.since(*self.refused_at.get_or_insert(now)) < REPLACEMENT_TIMEOUT
    }

    /// Moves a unit to the session's timeline. Returns `None` if it must not be sent.
    pub(super) fn place(&mut self, mut unit: SequencedUnit, delivery: &Delivery) -> Option<SequencedUnit> {
        if unit.track == self.session.video {
            if self.cut_at.is_some() || self.refused_at.is_some() {
                return None;
            }
            self.taken_micros = Some(delivery.entry.dts_micros);
            let zero_micros = delivery.entry.date.zero.unix_micros().saturating_sub(self.offset_micros);
            self.zero = Some(WallClock::from_unix_micros(zero_micros));
        }
        let SessionTrack { timeline, report } = self.tracks.get_mut(usize::from(unit.track.0))?.as_mut()?;
        let ticks = timeline.place(delivery.pts(timeline.rate))?;
        let written = (delivery.entry.unit.pts as u32).wrapping_add(unit.packed.shared.offset);
        unit.shift = (ticks as u32).wrapping_add(report.rtp_timestamp).wrapping_sub(written);
        for packet in unit.packed.packets() {
            report.packets = report.packets.wrapping_add(1);
            report.octets = report.octets.wrapping_add((packet.len() - HEADER_BYTES) as u32);
        }
        Some(unit)
    }

    /// The sender reports. They follow the session's timeline, so a switch does not disturb lip sync.
    pub(super) fn reports(&self) -> Vec<SenderInfo> {
        let tracks = || self.tracks.iter().flatten();
        let latest = tracks().filter_map(|track| track.timeline.last_micros()).max();
        let Some((micros, zero)) = latest.zip(self.zero) else { return Vec::new() };
        let ntp = NtpTime::from_wall(WallClock::from_unix_micros(zero.unix_micros().saturating_add(micros)));
        let report = |SessionTrack { timeline, report }: &SessionTrack| {
            let rtp_timestamp = report.rtp_timestamp.wrapping_add(timeline.rate.from_micros(micros) as u32);
            SenderInfo { ntp, rtp_timestamp, ..*report }
        };
        tracks().map(report).collect()
    }

    /// Chooses the rendition and prepares it. When it is ready, it replaces `feed`, and the result is its backlog.
    pub(super) fn tick(&mut self, feed: &mut RenditionFeed, estimate: u64, now: Now) -> Option<Vec<Delivery>> {
        if self.choice_at <= Some(now) && self.cut_at.is_none() {
            self.choice_at = Some(now.after(CHOICE_INTERVAL));
            self.audio_feed.take_if(|audio| audio.reading.subscription.ended().is_some());
            self.measure(&feed.reading.subscription, now);
            self.choose(&feed.reading.subscription, estimate, now);
        }
        let backlog = match self.advance(estimate, now) {
            Ok(offset) => offset.and_then(|offset| self.switch(feed, offset, now)),
            Err(error) => {
                self.abandon(&feed.reading.subscription, error, now);
                // Trying the next one at once keeps a session whose rendition has ended.
                self.choose(&feed.reading.subscription, estimate, now);
                None
            }
        };
        let is_busy = self.candidate.is_some() || self.ladder.probe_rate().is_some();
        self.tick_at = if is_busy { Some(now.after(BUSY_INTERVAL)) } else { self.choice_at };
        backlog
    }

    /// Updates the ladder from the paths that are on this node anyway.
    fn measure(&mut self, subscription: &Subscription, now: Now) {
        self.measure = StreamMeasure::of(subscription.handle().stream(), now).or(self.measure.take());
        let (fabric, path) = (&self.session.local_server.server.services.fabric, subscription.stream().path());
        let is_original_refused = self.ladder.rungs[0].is_refused;
        for (index, (rendition, rung)) in self.session.renditions.iter().zip(&mut self.ladder.rungs).enumerate() {
            if rendition.is_fallback() {
                // A reader that can take the original starts no process for it.
                rung.is_refused = !is_original_refused && index != self.current;
            }
            let is_same_path = rendition.path == *path;
            let video = match is_same_path {
                true => self.measure.as_ref().and_then(|measure| measure.video(rendition.track)),
                false => {
                    fabric.stream(&rendition.path).and_then(|it| StreamMeasure::of(&it, now)?.video(rendition.track))
                }
            };
            rung.bitrate = video.and_then(|video| video.bitrate).or(rung.bitrate);
            rung.size = video.and_then(|video| video.size).or(rung.size);
            // Another path may be silent only because nobody reads it here.
            let since = if index == self.current { self.switched_at } else { Now::default() };
            let is_missing = video.is_none() && index != self.current;
            rung.is_silent =
                is_same_path && (is_missing || subscription.ended().is_some() || is_stalled(video, since, now));
        }
    }

    fn choose(&mut self, subscription: &Subscription, estimate: u64, now: Now) {
        let video = self.measure.as_ref().and_then(|it| it.video(self.session.renditions[self.current].track));
        let lag = video.zip(self.taken_micros).map_or(0, |(video, taken)| video.newest_micros.saturating_sub(taken));
        let (lag, screen) = (Duration::from_micros(lag.max(0).cast_unsigned()), *self.record.details.screen.lock());
        let target = self.ladder.choose(&ReaderState { current: self.current, estimate, lag, screen }, now);
        if target == self.current {
            self.candidate = None;
        } else if self.candidate.as_ref().is_none_or(|candidate| candidate.index != target) {
            self.candidate = Some(self.open(target, subscription, now));
        }
    }

    fn open(&self, index: usize, current: &Subscription, now: Now) -> RenditionCandidate {
        let AdaptiveSession { local_server, permit, renditions, joined, reordered, .. } = &self.session;
        let target = ReadTarget { requested: permit.path.clone(), rendition: Some(renditions[index].clone()) };
        // A path that is open already needs no second registration.
        let open = [current].into_iter().chain(self.audio_feed.as_ref().map(|audio| &audio.reading.subscription));
        let handle =
            open.map(Subscription::handle).find(|it| it.stream().path() == target.path() && it.ended().is_none());
        let sent: Vec<Track> = joined.iter().filter(|(id, _)| self.is_sent(*id)).map(|(_, it)| it.clone()).collect();
        let (handle, local_server) = (handle.cloned(), local_server.clone());
        let (permit, info) = (permit.clone(), self.record.info());
        let opening = async move {
            let viewer = local_server.server.services.viewer(&permit, info);
            let handle = match handle {
                Some(handle) => handle,
                None => viewer.attend(&target).await?,
            };
            let accepts = |track: &Track| sent.iter().any(|known| track.continues(known));
            viewer.read(handle, &target, (JOIN, local_server.worker.gate()), accepts).await
        };
        RenditionCandidate::new(index, opening.boxed_local(), reordered.clone(), now)
    }

    fn is_sent(&self, track: TrackId) -> bool {
        self.tracks.get(usize::from(track.0)).is_some_and(Option::is_some)
    }

    /// Reads the candidate. Once the reader can continue with it, returns its offset from the session's time.
    fn advance(&mut self, estimate: u64, now: Now) -> Result<Option<i64>, CandidateError> {
        let video = self.session.video;
        let Some((candidate, track)) = self.candidate.as_mut().zip(self.session.joined.get(video)) else {
            return Ok(None);
        };
        candidate.poll(track, now)?;
        let Some((feed, measure)) = candidate.feed.as_ref().and_then(|feed| Some((feed, feed.measure.as_ref()?)))
        else {
            return Ok(None);
        };
        // The next choice gives up a rendition that turns out to need too much.
        let (rung, seen) = (&mut self.ladder.rungs[candidate.index], measure.video(0));
        rung.bitrate = rung.bitrate.or(seen.and_then(|video| video.bitrate));
        let is_same_path = *feed.subscription.stream().path() == self.session.renditions[self.current].path;
        let has_own_time = |index: usize| self.session.renditions[index].has_time_of(&self.session.permit.path);
        let shares_time = has_own_time(self.current) && has_own_time(candidate.index);
        let step =
            self.measure.as_ref().filter(|_| !is_same_path).map_or(0, |old| old.offset_from(measure, shares_time));
        let offset = self.offset_micros.saturating_add(step);
        let sent = self.tracks[usize::from(video.0)].as_ref().and_then(|track| track.timeline.last_micros());
        let is_new = |frame: &Delivery| Some(frame.entry.dts_micros.saturating_add(offset)) > sent;

        let is_stalled = self.ladder.rungs[self.current].is_silent || self.refused_at.is_some();
        let bits = || feed.frames().map(|frame| frame.entry.unit.payload.len() as u64 * 8).sum::<u64>();
        // An old keyframe shows the past once more, which is better than a picture that stays frozen.
        let is_usable = |keyframe| feed.has_live_keyframe || is_new(keyframe) || is_stalled && bits() <= estimate;
        if self.cut_at.is_none() && !feed.frames().next().is_some_and(is_usable) {
            if is_stalled || candidate.index > self.current {
                feed.subscription.want_keyframe();
            }
            return Ok(None);
        }
        let is_overdue = now.since(*self.cut_at.get_or_insert(now)) > CUT_MAX;
        Ok((is_overdue || feed.frames().next_back().is_some_and(is_new)).then_some(offset))
    }

    fn abandon(&mut self, current: &Subscription, error: CandidateError, now: Now) {
        let Some(RenditionCandidate { index, .. }) = self.candidate.take() else { return };
        self.ladder.failed(index, now);
        self.ladder.rungs[index].is_refused = error == CandidateError::Incompatible;
        if self.cut_at.take().is_some() {
            // Frames were left out.
            current.want_keyframe();
        }
    }

    fn switch(&mut self, feed: &mut RenditionFeed, offset_micros: i64, now: Now) -> Option<Vec<Delivery>> {
        let RenditionCandidate { index, feed: new, .. } = self.candidate.take()?;
        let (new, AdaptiveSession { local_server, joined, video, .. }) = (new?, &self.session);
        let (stream, own) = (new.subscription.stream(), new.subscription.tracks());
        let is_audio = |id: &TrackId| self.is_sent(*id) && joined.get(*id).is_some_and(|it| it.kind() == Kind::Audio);
        let audio: Vec<TrackId> = map_tracks(joined, own).into_iter().flatten().filter(is_audio).collect();
        let old_tracks = feed.reading.subscription.stream().tracks();
        let had_audio = old_tracks.is_some_and(|old| map_tracks(joined, &old).iter().flatten().any(is_audio));
        let needs_audio = audio.is_empty();
        let spliced: Vec<TrackId> = audio.into_iter().chain([*video]).collect();

        let egress = local_server.server.egresses.of(stream, own, PACKET_BYTES);
        let setup = |id, _: &Track| spliced.contains(&id).then_some((0, 0));
        let reader = RtpReader::with_setup(egress, joined, stream.zero(), setup);
        let subscription = new.subscription.described_as(joined.clone()).relying_on([*video]);
        let reading = Reading::for_rtp(subscription, &local_server.worker);
        let old = std::mem::replace(feed, RenditionFeed { reading, reader });
        self.audio_feed = self.audio_feed.take().or(had_audio.then_some(old)).filter(|_| needs_audio);
        for id in spliced {
            self.tracks[usize::from(id.0)].iter_mut().for_each(|track| track.timeline.splice(offset_micros));
        }

        let [from, to] = [self.current, index].map(|index| self.session.renditions[index].name.as_str());
        info!(path = %self.session.permit.path, session = %self.record.id, from, to, "reader changed its rendition");
        self.listing.switch_to(to);
        self.ladder.switched(self.current, index, now);
        (self.current, self.offset_micros, self.switched_at) = (index, offset_micros, now);
        (self.measure, self.taken_micros, self.cut_at) = (new.measure, None, None);
        self.refused_at = None;
        Some(new.backlog)
    }
}
