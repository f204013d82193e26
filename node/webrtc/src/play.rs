//! The reading side of a session: turns deliveries from the fabric into SRTP packets.

use std::sync::Arc;
use std::task::Context;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use weft_cluster::Subscription;
use weft_cluster::stream::{Delivery, Entry};
use weft_media::egress::rtp_reader::{RtpReader, SequencedUnit};
use weft_proto::media::{Codec, TrackId};
use weft_proto::rtp::rtcp::TransportFeedback;
use weft_proto::rtp::{RtcpItem, rtcp};
use weft_proto::time::{Now, NtpTime};
use weft_proto::webrtc::negotiate::ReadTrack;
use weft_serve::data::frame_date;
use weft_serve::session::reading::Reading;
use weft_serve::session::registry::{SessionCounters, SessionRecord};

use super::CNAME;
use super::adaptive::{AdaptiveSession, BUSY_INTERVAL, RenditionFeed, RenditionSwitcher};
use super::dtls::DtlsTransport;
use super::outbound_track::OutboundTrack;
use super::pacer::Pacer;
use super::registry::Details;
use super::repair::KeyframeRepair;
use super::send_queue::{QueuedUnit, SendOutcome, SendQueue};
use super::timed_data::TimedData;
use super::transmit::Transmitter;

/// Maximum size of a metadata message; browsers accept 256 KB.
const MESSAGE_BYTES_MAX: usize = 64 << 10;

/// Delay between the handshake and the first media. Firefox recreates its receivers at that point and drops earlier
/// packets without sending a NACK for them.
const RECEIVER_READY: Duration = Duration::from_millis(20);

/// Size limit for resending a GOP without a bandwidth estimate. With one, the limit is a second of bandwidth.
const REPAIR_BYTES: usize = 1 << 20;

/// A session that reads.
pub(super) struct Player {
    /// Its `resume_at` is set while the burst is paced or video is held back.
    feed: RenditionFeed,
    /// Set if the path has renditions, and the reader has not named one.
    switcher: Option<Box<RenditionSwitcher>>,
    send_queue: SendQueue,
    /// Data channel tracks, each with its partial next message.
    data: Vec<(TrackId, BytesMut)>,
    /// Complete messages for the data channels.
    messages: Vec<(TrackId, Bytes)>,
    /// Set if the reader has asked for it.
    pub(super) timed_data: Option<Box<TimedData>>,
    started: bool,
    reordered: BFramePolicy,
    /// Audio keeps flowing before `resume_at`.
    audio_continues: bool,
    /// Some track can keep flowing while video is held back.
    has_independent: bool,
    repair: KeyframeRepair,
    /// The stream has a single video track. With several, losses would have to be tracked for each.
    can_repair: bool,
    /// A GOP is being resent. Its packets are old, so this reader keeps them; audio continues meanwhile.
    is_repairing: bool,
}

/// How to handle frames whose display order differs from their decoding order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BFramePolicy {
    /// The receiver accepts them.
    Taken,
    /// The first one ends the session, unless it can switch. Holds each video track's highest PTS so far.
    Refused(Vec<(TrackId, i64)>),
}

impl Player {
    pub(super) fn new(
        reading: Reading,
        reader: RtpReader,
        (agreed, data): (&[ReadTrack], &[TrackId]),
        reordered: BFramePolicy,
    ) -> Self {
        let mut outputs: Vec<Option<OutboundTrack>> = (0..reading.subscription.tracks().len()).map(|_| None).collect();
        for (id, track) in reader.tracks() {
            let found = agreed.iter().find(|output| output.track == id);
            outputs[usize::from(id.0)] =
                found.map(|output| OutboundTrack::new(output.format.clone(), track.rtp_stream));
        }
        let video_tracks: Vec<TrackId> = video_tracks(&reading.subscription).collect();
        let has_independent = !data.is_empty() || agreed.iter().any(|output| !video_tracks.contains(&output.track));
        let reports = agreed.iter().any(|output| output.format.transport_cc);
        Self {
            feed: RenditionFeed { reading, reader },
            switcher: None,
            send_queue: SendQueue::new(outputs, Pacer::new(reports)),
            data: data.iter().map(|track| (*track, BytesMut::new())).collect(),
            messages: Vec::new(),
            timed_data: None,
            started: false,
            reordered,
            audio_continues: false,
            has_independent,
            repair: KeyframeRepair::default(),
            can_repair: video_tracks.len() == 1,
            is_repairing: false,
        }
    }

    /// Schedules the first media after the handshake.
    pub(super) fn begin(&mut self, now: Now) {
        self.feed.reading.resume_at = Some(now.after(RECEIVER_READY));
        self.switcher.iter_mut().for_each(|switcher| switcher.begin(now));
    }

    /// Lets the reader move between renditions, starting with the one at `current`.
    pub(super) fn make_adaptive(
        &mut self,
        session: AdaptiveSession,
        record: Arc<SessionRecord<Details>>,
        current: usize,
    ) {
        let start = (&self.feed.reader, self.feed.reading.subscription.stream().zero());
        self.switcher = Some(Box::new(RenditionSwitcher::new(session, record, current, start)));
    }

    /// The cursor; `None` while another rendition is sought for one that has ended.
    pub(super) fn reading(&mut self) -> Option<&mut Reading> {
        let ended =
            self.switcher.as_ref().and_then(|switcher| Some((switcher, self.feed.reading.subscription.ended()?)));
        ended.is_none_or(|(switcher, end)| !switcher.outlasts(end)).then_some(&mut self.feed.reading)
    }

    /// Lets audio wait for the next frame, and share its send. A browser's jitter buffer grows by that delay.
    pub(super) fn save_sends(&mut self, merge_write: Duration) {
        self.feed.reading.allow_audio_delay(merge_write);
        self.send_queue.saves_sends = true;
    }

    /// When [`Self::adapt`] is due.
    pub(super) fn next_timeout(&self) -> Option<Now> {
        self.switcher.as_ref()?.next_timeout()
    }

    /// Changes the rendition if that is due, and probes unless the socket `is_blocked`. Returns `None` like [`Self::pump`].
    pub(super) fn adapt(
        &mut self,
        (dtls, out): (&mut DtlsTransport, &mut Transmitter),
        is_blocked: bool,
        counters: &SessionCounters,
        now: Now,
    ) -> Option<()> {
        let due = self.switcher.as_mut().filter(|switcher| switcher.next_timeout().is_some_and(|at| at <= now));
        let Some(switcher) = due else { return Some(()) };
        let estimate = self.send_queue.pacer.bytes_per_second().map_or(u64::MAX, |bytes| bytes as u64 * 8);
        let backlog = switcher.tick(&mut self.feed, estimate, now);
        if let Some((track, rate_max)) = switcher.probe().filter(|_| !is_blocked) {
            let bytes = self.send_queue.pacer.spare(BUSY_INTERVAL, rate_max, now);
            self.send_queue.pad(track, bytes, (dtls, out), now);
        }
        let Some(backlog) = backlog else { return Some(()) };
        self.send_queue.discard_held();
        (self.repair, self.is_repairing) = (KeyframeRepair::default(), false);
        self.data.iter_mut().for_each(|(_, message)| message.clear());
        self.deliver_all(&backlog, (dtls, out), counters, now)
    }

    /// Whether to [`pump`](Self::pump) now. If not, `cx` is woken for new units.
    pub(super) fn poll_ready(&self, cx: &Context<'_>) -> bool {
        self.may_read() && self.feed.reading.poll_woken(cx)
    }

    /// Sends the audio that comes from another rendition than the video. Returns whether any was read.
    pub(super) fn poll_audio_feed(
        &mut self,
        cx: &Context<'_>,
        (dtls, out): (&mut DtlsTransport, &mut Transmitter),
        counters: &SessionCounters,
        now: impl FnOnce() -> Now,
    ) -> bool {
        let audio = self.switcher.as_mut().and_then(|switcher| switcher.audio_feed.as_mut());
        let Some(audio) = audio.filter(|audio| audio.reading.poll_woken(cx)) else { return false };
        let (mut batch, now) = (Vec::new(), now());
        if audio.reading.subscription.read_independent(&mut batch).more {
            audio.reading.wake();
        }
        let numbered: Vec<_> = batch.iter().filter_map(|unit| Some((audio.reader.number(unit)?, unit))).collect();
        numbered.into_iter().for_each(|(numbered, unit)| self.send(numbered, unit, (dtls, out), counters, now));
        self.end_batch((dtls, out), counters, now);
        true
    }

    /// Sends the next batch from the log. Returns `None` if the receiver cannot play the stream.
    pub(super) fn pump(
        &mut self,
        dtls: &mut DtlsTransport,
        out: &mut Transmitter,
        counters: &SessionCounters,
        now: Now,
    ) -> Option<()> {
        let mut batch = self.feed.reading.empty_batch();
        let left = self.send_queue.send_held((dtls, out), now);
        self.count(left, counters, now);
        self.pass_latency_sample(out);
        let (waiting, data_is_ahead) = (self.video_held_until(now), self.audio_continues);
        let mut state = match waiting {
            Some(_) => self.feed.reading.subscription.read_independent(&mut batch),
            None => self.feed.reading.subscription.read_within(self.send_queue.pacer.room(now), &mut batch),
        };
        let is_paced = state.resume_at.is_some();
        if is_paced && self.is_repairing {
            state.more = self.feed.reading.subscription.read_independent(&mut batch).more;
        }
        if self.feed.reading.note_skips() {
            // A skip invalidates partial messages.
            self.data.iter_mut().filter(|_| !data_is_ahead).for_each(|(_, message)| message.clear());
        }
        self.deliver_all(&batch, (dtls, out), counters, now)?;
        self.feed.reading.recycle(batch);
        self.pass_latency_sample(out);
        let full = self.send_queue.pacer.full_until(now);
        self.audio_continues = self.has_independent && (!is_paced || self.is_repairing);
        self.feed.reading.resume_at = state.resume_at.max(waiting).max(full);
        if state.more {
            self.feed.reading.wake();
        }
        Some(())
    }

    /// Sends a batch of the current rendition. Returns `None` like [`Self::pump`].
    fn deliver_all(
        &mut self,
        batch: &[Delivery],
        (dtls, out): (&mut DtlsTransport, &mut Transmitter),
        counters: &SessionCounters,
        now: Now,
    ) -> Option<()> {
        batch.iter().try_for_each(|delivery| self.deliver(delivery, (dtls, out), counters, now))?;
        self.end_batch((dtls, out), counters, now);
        Some(())
    }

    fn end_batch(&mut self, transport: (&mut DtlsTransport, &mut Transmitter), counters: &SessionCounters, now: Now) {
        let sent = self.send_queue.end_batch(transport, now);
        self.count(sent, counters, now);
    }

    /// Sends one unit of the current rendition. Returns `None` like [`Self::pump`].
    fn deliver(
        &mut self,
        delivery: &Delivery,
        transport: (&mut DtlsTransport, &mut Transmitter),
        counters: &SessionCounters,
        now: Now,
    ) -> Option<()> {
        if !self.data.is_empty() && self.take_data(delivery) {
            return Some(());
        }
        if let Some(numbered) = self.feed.reader.number(delivery) {
            if self.reordered.note(&delivery.entry).is_none() {
                return self.switcher.as_mut()?.refuse_current(now).then_some(());
            }
            self.send(numbered, delivery, transport, counters, now);
        }
        Some(())
    }

    /// Passes the latency sample to the transmitter once the pacer has released its whole batch.
    fn pass_latency_sample(&mut self, out: &mut Transmitter) {
        if !self.send_queue.is_holding() && out.latency_sample.is_none() {
            out.latency_sample = self.feed.reading.subscription.take_latency_sample();
        }
    }

    /// Whether to read the log now: nothing is held back, audio keeps flowing, or a new keyframe may end the wait.
    const fn may_read(&self) -> bool {
        self.feed.reading.resume_at.is_none() || self.audio_continues || self.repair.is_waiting()
    }

    /// How long video is held back, because the link is full or the reader has lost a reference frame.
    fn video_held_until(&mut self, now: Now) -> Option<Now> {
        if self.send_queue.is_holding() {
            return Some(self.send_queue.pacer.full_until(now).unwrap_or(now));
        }
        if let Some(due) = self.repair.due_at() {
            let bytes = self.send_queue.pacer.bytes_per_second().unwrap_or(REPAIR_BYTES);
            if self.feed.reading.subscription.repair(false, bytes) {
                self.repair.over(now);
            } else if now >= due {
                self.is_repairing = self.feed.reading.subscription.repair(true, bytes);
                self.repair.over(now);
            } else {
                return Some(due);
            }
        }
        self.send_queue.pacer.full_until(now)
    }

    /// Appends a metadata unit to its message, which ends at the marker (RFC 6597 section 4.2). False for other units.
    fn take_data(&mut self, delivery: &Delivery) -> bool {
        let unit = &delivery.entry.unit;
        let current = self.feed.reading.subscription.map_tracks(&delivery.entry.tracks);
        let joined = current.get(usize::from(unit.track.0)).copied().flatten();
        let Some((track, message)) = self.data.iter_mut().find(|(track, _)| Some(*track) == joined) else {
            return false;
        };
        for frame in unit.payload.frames() {
            frame.slices().iter().for_each(|slice| message.extend_from_slice(slice));
        }
        if unit.marker || message.len() > MESSAGE_BYTES_MAX {
            self.messages.push((*track, message.split().freeze()));
        }
        true
    }

    /// Messages for data channels, since the last call.
    pub(super) fn take_messages(&mut self) -> Vec<(TrackId, Bytes)> {
        core::mem::take(&mut self.messages)
    }

    fn send(
        &mut self,
        numbered: SequencedUnit,
        delivery: &Delivery,
        (dtls, out): (&mut DtlsTransport, &mut Transmitter),
        counters: &SessionCounters,
        now: Now,
    ) {
        let placed = match &mut self.switcher {
            Some(switcher) => switcher.place(numbered, delivery),
            None => Some(numbered),
        };
        let Some(SequencedUnit { track, packed, shift, .. }) = placed else { return };
        if !core::mem::replace(&mut self.started, true) {
            // Players need both sender reports before the first packet, or lip sync is off.
            self.send_reports(dtls, out, counters);
        }
        let is_video = delivery.is_dependent();
        if is_video {
            self.is_repairing &= delivery.squeeze.is_some();
            if let Some(timed_data) = &mut self.timed_data
                && let Some(timestamp) = packed.packets().next().and_then(|packet| packet.get(4..)?.first_chunk())
            {
                timed_data.note_frame(delivery, u32::from_be_bytes(*timestamp).wrapping_add(shift));
            }
        }
        let (random_access, only_here) = (delivery.entry.unit.random_access, is_video && self.is_repairing);
        let wants_date = self.send_queue.output(track).is_some_and(OutboundTrack::has_capture_time);
        let capture_time = if wants_date { frame_date(&delivery.entry).map(NtpTime::from_wall) } else { None };
        let unit = QueuedUnit { track, packed, shift, random_access, is_video, only_here, capture_time };
        let left = self.send_queue.send(unit, (dtls, out), now);
        self.count(left, counters, now);
    }

    /// Records sent packets.
    fn count(&mut self, left: SendOutcome, counters: &SessionCounters, now: Now) {
        if left.packets == 0 {
            return;
        }
        if left.keyframe_starts {
            self.repair.sent(now);
        }
        if left.keyframe_continues {
            self.repair.sent_more(now);
        }
        self.feed.reading.subscription.count_sent(left.bytes);
        SessionCounters::add(&counters.outbound_packets, left.packets);
    }

    /// Handles RTCP from the reader.
    pub(super) fn handle_input(
        &mut self,
        datagram: &[u8],
        dtls: &mut DtlsTransport,
        out: &mut Transmitter,
        counters: &SessionCounters,
        now: Now,
    ) {
        for item in rtcp::parse(datagram) {
            match item {
                RtcpItem::Nack { media, lost } => {
                    for sequence in lost.iter() {
                        let is_sent = self.send_queue.retransmit(media, sequence, (dtls, out), now).is_some();
                        SessionCounters::add(&counters.outbound_packets, usize::from(is_sent));
                        SessionCounters::add(&counters.outbound_repeated, usize::from(is_sent));
                        if self.is_video(media) {
                            self.repair.asked(sequence, is_sent);
                        }
                    }
                }
                RtcpItem::TransportFeedback(feedback) => self.handle_feedback(&feedback, now),
                RtcpItem::ReceiverEstimate { bits, .. } => self.send_queue.pacer.limit(bits),
                RtcpItem::ReceiverReport { reports, .. } => {
                    let mut lossy = reports.iter().filter(|one| one.fraction_lost > 0 && self.is_video(one.ssrc));
                    if lossy.any(|one| self.send_queue.lacks_nack(one.ssrc)) {
                        self.repair.note_loss();
                    }
                }
                RtcpItem::PictureLoss { .. } | RtcpItem::FullIntraRequest { .. } => self.request(now),
                _ => {}
            }
        }
    }

    /// Handles transport-wide feedback.
    fn handle_feedback(&mut self, feedback: &TransportFeedback<'_>, now: Now) {
        let is_back = self.send_queue.pacer.handle_input(feedback, now);
        if is_back {
            self.feed.reading.resume_at = None;
            self.feed.reading.wake();
        }
    }

    /// Handles a keyframe request.
    fn request(&mut self, now: Now) {
        if self.repair.request(now) {
            self.feed.reading.subscription.want_keyframe();
        }
        if !self.can_repair {
            self.repair.over(now);
        } else if self.repair.is_waiting() {
            self.feed.reading.wake();
        }
    }

    /// Whether an SSRC belongs to a video track.
    fn is_video(&self, ssrc: u32) -> bool {
        let mut video_tracks =
            video_tracks(&self.feed.reading.subscription).filter_map(|id| self.send_queue.output(id));
        video_tracks.any(|output| output.ssrc() == ssrc)
    }

    /// Sends a sender report for each track.
    pub(super) fn send_reports(&mut self, dtls: &mut DtlsTransport, out: &mut Transmitter, counters: &SessionCounters) {
        let reader = &self.feed.reader;
        let own = || reader.tracks().filter_map(|(_, track)| reader.sender_info(track)).collect();
        for info in self.switcher.as_ref().map_or_else(own, |switcher| switcher.reports()) {
            let mut packet = Vec::with_capacity(64);
            rtcp::write_sender_report(&mut packet, &info, &[], CNAME);
            out.push_rtcp(&packet, dtls, counters);
        }
    }

    /// Sends an RTCP BYE for each track.
    pub(super) fn send_byes(&self, dtls: &mut DtlsTransport, out: &mut Transmitter) {
        self.send_queue.send_byes(dtls, out);
    }
}

/// The joined tracks whose units depend on earlier ones.
fn video_tracks(subscription: &Subscription) -> impl Iterator<Item = TrackId> + '_ {
    subscription.tracks().iter().filter(|(_, track)| track.codec.has_dependent_units()).map(|(id, _)| id)
}

impl BFramePolicy {
    /// Checks a unit; `None` if it is out of display order.
    pub(super) fn note(&mut self, entry: &Entry) -> Option<()> {
        let Self::Refused(newest) = self else { return Some(()) };
        let unit = &entry.unit;
        let codec = entry.tracks.get(unit.track).map(|track| &track.codec);
        if !matches!(codec, Some(Codec::H264(_) | Codec::H265(_))) {
            return Some(());
        }
        let Some((_, last)) = newest.iter_mut().find(|(track, _)| *track == unit.track) else {
            newest.push((unit.track, unit.pts));
            return Some(());
        };
        if !unit.random_access && unit.pts < *last {
            return None;
        }
        *last = if unit.random_access { unit.pts } else { unit.pts.max(*last) };
        Some(())
    }
}
