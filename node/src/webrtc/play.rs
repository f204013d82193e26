//! The reading half of a session: deliveries of the fabric to protected packets.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use weft_cluster::Subscription;
use weft_cluster::stream::Delivery;
use weft_proto::media::{Codec, TrackId};
use weft_proto::rtp::rtcp::TransportFeedback;
use weft_proto::rtp::{RtcpItem, rtcp};
use weft_proto::time::Now;
use weft_proto::webrtc::negotiate::ReadTrack;

use super::CNAME;
use super::dtls::DtlsTransport;
use super::outbound_track::OutboundTrack;
use super::pacer::Pacer;
use super::repair::KeyframeRepair;
use super::send_queue::{QueuedUnit, SendOutcome, SendQueue};
use super::transmit::Transmitter;
use crate::egress::rtp_reader::{RtpReader, SequencedUnit};
use crate::session::reading::Reading;
use crate::session::record::SessionCounters;

/// Bytes of a message of metadata; browsers take 256 KB.
const MESSAGE_BYTES_MAX: usize = 64 << 10;

/// How soon after keys are agreed a reader takes media. Firefox makes its receivers anew then, and loses what comes before that: the
/// first packets of a picture, of which it knows nothing and for which it does not ask.
const RECEIVER_READY: Duration = Duration::from_millis(20);

/// Bytes of a group that is given again: what the link carries in a second, and that where it is not known.
const REPAIR_BYTES: usize = 1 << 20;

/// A session that reads.
pub(super) struct Player {
    /// Its `resume_at` is set while the burst is paced, or pictures wait.
    pub(super) reading: Reading,
    reader: RtpReader,
    send_queue: SendQueue,
    /// Tracks that go over data channels, each with what has come of its next message.
    data: Vec<(TrackId, BytesMut)>,
    /// Messages that are to go there.
    messages: Vec<(TrackId, Bytes)>,
    started: bool,
    reordered: BFramePolicy,
    /// Sound goes on, as it comes, before `resume_at`.
    sound_goes_on: bool,
    /// There is something that goes on while pictures wait.
    has_independent: bool,
    repair: KeyframeRepair,
    /// The stream has one picture: which of several a lost packet is of would have to be known.
    can_repair: bool,
    /// A group is given again: its packets are kept, for they were given long ago, and sound goes on beside it.
    is_repairing: bool,
}

/// Pictures that are shown in another order than they are decoded in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BFramePolicy {
    /// The receiver takes them.
    Taken,
    /// The session ends when one comes; the newest time of a picture of each track so far.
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
        let pictures: Vec<TrackId> = pictures(&reading.subscription).collect();
        let has_independent = !data.is_empty() || agreed.iter().any(|output| !pictures.contains(&output.track));
        let reports = agreed.iter().any(|output| output.format.transport_cc);
        Self {
            reading,
            reader,
            send_queue: SendQueue::new(outputs, Pacer::new(reports)),
            data: data.iter().map(|track| (*track, BytesMut::new())).collect(),
            messages: Vec::new(),
            started: false,
            reordered,
            sound_goes_on: false,
            has_independent,
            repair: KeyframeRepair::default(),
            can_repair: pictures.len() == 1,
            is_repairing: false,
        }
    }

    /// Keys are agreed: media goes, once the reader is ready for it.
    pub(super) fn begin(&mut self, now: Now) {
        self.reading.resume_at = Some(now.after(RECEIVER_READY));
    }

    /// Takes the next batch from the log. Whether there is more at once; `None` when this receiver cannot show what comes.
    pub(super) fn pump(
        &mut self,
        dtls: &mut DtlsTransport,
        out: &mut Transmitter,
        counters: &SessionCounters,
        now: Now,
    ) -> Option<bool> {
        let mut batch = self.reading.empty_batch();
        let left = self.send_queue.send_held((dtls, out), now);
        self.count(left, counters, now);
        self.pass_latency_sample(out);
        let (waiting, data_is_ahead) = (self.pictures_wait_until(now), self.sound_goes_on);
        let mut state = match waiting {
            Some(_) => self.reading.subscription.read_independent(&mut batch),
            None => self.reading.subscription.read_within(self.send_queue.pacer.room(now), &mut batch),
        };
        let is_paced = state.resume_at.is_some();
        if is_paced && self.is_repairing {
            state.more = self.reading.subscription.read_independent(&mut batch).more;
        }
        if self.reading.note_skips() {
            // Half of a message is none.
            self.data.iter_mut().filter(|_| !data_is_ahead).for_each(|(_, message)| message.clear());
        }
        for delivery in batch.drain(..) {
            if !self.data.is_empty() && self.take_data(&delivery) {
                continue;
            }
            let Some(numbered) = self.reader.number(&delivery) else { continue };
            self.reordered.note(&delivery)?;
            if !core::mem::replace(&mut self.started, true) {
                // Players need both clocks before the first packet, or lips go out of sync.
                self.send_reports(dtls, out, counters);
            }
            let left = self.send(numbered, &delivery, (dtls, out), now);
            self.count(left, counters, now);
        }
        self.reading.recycle(batch);
        self.pass_latency_sample(out);
        let full = self.send_queue.pacer.full_until(now);
        self.sound_goes_on = self.has_independent && (!is_paced || self.is_repairing);
        self.reading.resume_at = state.resume_at.max(waiting).max(full);
        Some(state.more)
    }

    /// A sample follows its batch once the pacer holds nothing of that back.
    fn pass_latency_sample(&mut self, out: &mut Transmitter) {
        if !self.send_queue.is_holding() && out.latency_sample.is_none() {
            out.latency_sample = self.reading.subscription.take_latency_sample();
        }
    }

    /// Whether it may be read now: nothing has to wait, or sound goes on, or a new random access point ends the waiting.
    pub(super) const fn may_read(&self) -> bool {
        self.reading.resume_at.is_none() || self.sound_goes_on || self.repair.is_waiting()
    }

    /// Until when pictures wait, sound going on: the link is full, or the reader has lost what they refer to.
    fn pictures_wait_until(&mut self, now: Now) -> Option<Now> {
        if self.send_queue.is_holding() {
            return Some(self.send_queue.pacer.full_until(now).unwrap_or(now));
        }
        if let Some(due) = self.repair.due_at() {
            let bytes = self.send_queue.pacer.bytes_per_second().unwrap_or(REPAIR_BYTES);
            if self.reading.subscription.repair(false, bytes) {
                self.repair.over(now);
            } else if now >= due {
                self.is_repairing = self.reading.subscription.repair(true, bytes);
                self.repair.over(now);
            } else {
                return Some(due);
            }
        }
        self.send_queue.pacer.full_until(now)
    }

    /// Puts a unit of metadata into its message, which ends with the marker (RFC 6597 section 4.2). Whether it is one.
    fn take_data(&mut self, delivery: &Delivery) -> bool {
        let unit = &delivery.entry.unit;
        let current = self.reading.subscription.map_tracks(&delivery.entry.tracks);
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
        transport: (&mut DtlsTransport, &mut Transmitter),
        now: Now,
    ) -> SendOutcome {
        let SequencedUnit { track, packed, shift, .. } = numbered;
        let is_picture = delivery.is_dependent();
        if is_picture {
            self.is_repairing &= delivery.squeeze.is_some();
        }
        let (random_access, only_here) = (delivery.entry.unit.random_access, is_picture && self.is_repairing);
        self.send_queue.send(QueuedUnit { track, packed, shift, random_access, is_picture, only_here }, transport, now)
    }

    /// Counts what has left.
    fn count(&mut self, left: SendOutcome, counters: &SessionCounters, now: Now) {
        if left.packets == 0 {
            return;
        }
        if left.group_begins {
            self.repair.sent(now);
        }
        if left.group_goes_on {
            self.repair.goes_on(now);
        }
        self.reading.subscription.count_sent(left.bytes);
        SessionCounters::add(&counters.outbound_packets, left.packets);
    }

    /// Takes RTCP of the reader.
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
                        if self.is_picture(media) {
                            self.repair.asked(sequence, is_sent);
                        }
                    }
                }
                RtcpItem::TransportFeedback(feedback) => self.handle_feedback(&feedback, now),
                RtcpItem::ReceiverEstimate { bits, .. } => self.send_queue.pacer.limit(bits),
                RtcpItem::ReceiverReport { reports, .. } => {
                    let mut lossy = reports.iter().filter(|one| one.fraction_lost > 0 && self.is_picture(one.ssrc));
                    if lossy.any(|one| self.send_queue.is_never_asked(one.ssrc)) {
                        self.repair.hurt();
                    }
                }
                RtcpItem::PictureLoss { .. } | RtcpItem::FullIntraRequest { .. } => self.request(now),
                _ => {}
            }
        }
    }

    /// The reader has told which packets came.
    fn handle_feedback(&mut self, feedback: &TransportFeedback<'_>, now: Now) {
        let is_back = self.send_queue.pacer.handle_input(feedback, now);
        if is_back {
            self.reading.resume_at = None;
            self.reading.wake();
        }
    }

    /// The reader wants a random access point.
    fn request(&mut self, now: Now) {
        if self.repair.request(now) {
            self.reading.subscription.want_keyframe();
        }
        if !self.can_repair {
            self.repair.over(now);
        } else if self.repair.is_waiting() {
            self.reading.wake();
        }
    }

    /// Whether a source is a picture's.
    fn is_picture(&self, ssrc: u32) -> bool {
        let mut pictures = pictures(&self.reading.subscription).filter_map(|id| self.send_queue.output(id));
        pictures.any(|output| output.ssrc() == ssrc)
    }

    /// Sends a sender report for each track.
    pub(super) fn send_reports(&mut self, dtls: &mut DtlsTransport, out: &mut Transmitter, counters: &SessionCounters) {
        for (_, track) in self.reader.tracks() {
            let Some(info) = self.reader.sender_info(track) else { continue };
            let mut packet = Vec::with_capacity(64);
            rtcp::write_sender_report(&mut packet, &info, &[], CNAME);
            out.push_rtcp(&packet, dtls, counters);
        }
    }

    /// Says that the stream is over.
    pub(super) fn send_byes(&self, dtls: &mut DtlsTransport, out: &mut Transmitter) {
        self.send_queue.send_byes(dtls, out);
    }
}

/// The joined tracks whose units depend on earlier ones.
fn pictures(subscription: &Subscription) -> impl Iterator<Item = TrackId> + '_ {
    subscription.tracks().iter().filter(|(_, track)| track.codec.has_dependent_units()).map(|(id, _)| id)
}

impl BFramePolicy {
    /// Notes a unit; `None` when it comes after one that is shown later.
    pub(super) fn note(&mut self, delivery: &Delivery) -> Option<()> {
        let Self::Refused(newest) = self else { return Some(()) };
        let unit = &delivery.entry.unit;
        let codec = delivery.entry.tracks.get(unit.track).map(|track| &track.codec);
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
