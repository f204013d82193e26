//! Media that comes, from a publisher or a source: plain packets in, units into the fabric, and what is asked of the sender.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use weft_cluster::Publication;
use weft_cluster::stream::Replaced;
use weft_proto::limits::REPAIR_PACKETS_MAX;
use weft_proto::media::TrackId;
use weft_proto::rtp::extension::{extensions, transport_sequence};
use weft_proto::rtp::header::is_rtcp;
use weft_proto::rtp::{HEADER_BYTES, Header, PayloadFormat, RtcpItem, TrackReceiver, rtcp, rtx};
use weft_proto::time::Now;
use weft_proto::webrtc::nack::{NackGenerator, WAIT};
use weft_proto::webrtc::negotiate::PublishTrack;
use weft_proto::webrtc::twcc::TwccRecorder;

use super::CNAME;
use crate::ingress::rtp::{RtpIngress, TrackSpec};
use crate::session::record::SessionCounters;

/// Keyframes are asked for no more often: a round trip to the other side of the world, and the time to make one.
const KEYFRAME_EVERY_LEAST: Duration = Duration::from_millis(500);

/// A group gets no longer than that: whoever joins begins at once, and HLS has segments. Browsers make keyframes only when asked.
const KEYFRAME_EVERY_MOST: Duration = Duration::from_secs(2);

/// How often it is looked whether a keyframe is to be asked for.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Reports that are kept of sources that have sent nothing yet.
const EARLY_MAX: usize = 8;

/// A session that publishes.
pub(super) struct Publisher {
    ingress: RtpIngress,
    inputs: Vec<InboundTrack>,
    /// When packets came, where the sender wants to know.
    twcc: Option<TwccRecorder>,
    look_at: Now,
    last_media: Now,
    /// Reports of sources that have sent nothing yet: they come first, so that pictures and sound are tied together from the
    /// beginning.
    early: Vec<(u32, Bytes)>,
}

/// A track on its way in.
pub(super) struct InboundTrack {
    pub(super) agreed: PublishTrack,
    /// The source of its packets, once one was seen.
    pub(super) source: Option<u32>,
    /// The source of its repetitions, once one was seen.
    repeat: Option<u32>,
    is_video: bool,
    /// What is asked for again, where the publisher sends again.
    nacks: Option<NackGenerator>,
    keyframe_asked: Option<Now>,
    /// A reader waits for one that was not asked for yet.
    is_wanted: bool,
    keyframe_came: Option<Now>,
}

impl InboundTrack {
    /// Nothing of it has come yet.
    pub(super) fn new(agreed: PublishTrack) -> Self {
        Self {
            source: agreed.source,
            repeat: agreed.repeat,
            is_video: agreed.track.codec.has_dependent_units(),
            nacks: agreed.format.nack.then(|| NackGenerator::new(WAIT)),
            agreed,
            keyframe_asked: None,
            is_wanted: false,
            keyframe_came: None,
        }
    }
}

impl Publisher {
    pub(super) fn new(publication: Publication, agreed: Vec<PublishTrack>, now: Now) -> Self {
        let expected: Vec<TrackSpec> = agreed
            .iter()
            .map(|input| TrackSpec {
                track: input.track.clone(),
                payload_type: input.format.payload_type,
                format: PayloadFormat::default(),
            })
            .collect();
        let reports = agreed.iter().any(|input| input.format.transport_cc);
        Self {
            ingress: RtpIngress::new(publication, &expected, (WAIT, REPAIR_PACKETS_MAX), now).skipping_losses(),
            inputs: agreed.into_iter().map(InboundTrack::new).collect(),
            twcc: reports.then(TwccRecorder::new),
            look_at: now,
            last_media: now,
            early: Vec::new(),
        }
    }

    /// The handle into the fabric.
    pub(super) const fn publication(&mut self) -> &mut Publication {
        self.ingress.publication()
    }

    /// When the last packet came.
    pub(super) const fn last_media(&self) -> Now {
        self.last_media
    }

    /// Takes a plain RTP packet. Units wait for [`Self::flush`].
    pub(super) fn rtp(&mut self, packet: Bytes, now: Now, counters: &SessionCounters) {
        SessionCounters::add(&counters.inbound_packets, 1);
        let Some(head) = packet.first_chunk::<HEADER_BYTES>().map(Header::read) else { return };
        self.note_arrival(&packet, now);
        let Some((index, is_rtx)) = input_of(&self.inputs, &head, &packet) else { return };
        self.last_media = now;
        let input = &mut self.inputs[index];
        let packet = if is_rtx {
            input.repeat = Some(head.ssrc);
            let Some(source) = input.source else { return };
            let Some(original) = rtx::restore(packet, input.agreed.format.payload_type, source) else { return };
            if let (Some(nacks), Some(head)) = (&mut input.nacks, original.first_chunk::<HEADER_BYTES>()) {
                nacks.restored(Header::read(head).sequence, now);
            }
            original
        } else {
            input.source = Some(head.ssrc);
            if let Some(nacks) = &mut input.nacks {
                nacks.on_packet(head.sequence, now);
            }
            packet
        };
        let track = TrackId(index as u8);
        self.ingress.rtp(track, packet, now);
        self.take_early(track, now);
    }

    /// Takes what has come before there was a path, with the times at which it came.
    pub(super) fn take_held(&mut self, held: Vec<(Now, Bytes)>, counters: &SessionCounters) -> Result<(), Replaced> {
        for (at, packet) in held {
            if is_rtcp(&packet) {
                self.rtcp(&packet, at);
            } else {
                self.rtp(packet, at, counters);
            }
            self.flush(at)?;
        }
        Ok(())
    }

    /// Takes the report of a source that has just begun.
    fn take_early(&mut self, track: TrackId, now: Now) {
        let source = self.ingress.receiver(track).and_then(TrackReceiver::ssrc);
        if let Some(at) = self.early.iter().position(|(early, _)| Some(*early) == source) {
            let (_, report) = self.early.swap_remove(at);
            self.ingress.rtcp(track, &report, now);
        }
    }

    /// Notes when a packet came, for the publisher's estimate of the link.
    fn note_arrival(&mut self, packet: &[u8], now: Now) {
        let Some(twcc) = &mut self.twcc else { return };
        // All sections of a bundle have the same numbers.
        let id = self.inputs.iter().find_map(|input| input.agreed.format.extensions.transport_sequence);
        let number = extensions(packet).find(|(known, _)| Some(*known) == id);
        if let Some(number) = number.and_then(|(_, value)| transport_sequence(value)) {
            twcc.on_packet(number, now);
        }
    }

    /// Takes plain RTCP; says whether a track's source left.
    pub(super) fn rtcp(&mut self, datagram: &Bytes, now: Now) -> bool {
        let mut left = false;
        let mut known: Vec<u32> = Vec::new();
        for track in self.tracks() {
            // A track whose source is not known yet would take another one's report for its own.
            if let Some(source) = self.ingress.receiver(track).and_then(TrackReceiver::ssrc) {
                known.push(source);
                left |= self.ingress.rtcp(track, datagram, now);
            }
        }
        for item in rtcp::parse(datagram) {
            if let RtcpItem::SenderReport { info, .. } = item
                && !known.contains(&info.ssrc)
            {
                self.early.retain(|(source, _)| *source != info.ssrc);
                if self.early.len() < EARLY_MAX {
                    self.early.push((info.ssrc, datagram.clone()));
                }
            }
        }
        left
    }

    /// Hands what is ready to the readers.
    pub(super) fn flush(&mut self, now: Now) -> Result<(), Replaced> {
        self.note_keyframes(now);
        // Readers that can show nothing are not to wait for the next look.
        if self.ingress.publication().is_keyframe_wanted() {
            self.look_at = now;
        }
        self.ingress.flush(now)
    }

    fn note_keyframes(&mut self, now: Now) {
        for (index, input) in self.inputs.iter_mut().enumerate() {
            if self.ingress.take_random_access(TrackId(index as u8)) {
                (input.keyframe_came, input.is_wanted) = (Some(now), false);
            }
        }
    }

    /// When [`Self::handle_timeout`] is due.
    pub(super) fn next_timeout(&self) -> Option<Now> {
        let nacks = self.inputs.iter().filter_map(|input| input.nacks.as_ref()?.next_timeout());
        let twcc = self.twcc.as_ref().and_then(TwccRecorder::next_timeout);
        self.ingress.next_timeout().into_iter().chain(nacks).chain(twcc).chain([self.look_at]).min()
    }

    /// Gives up waiting for what did not come, and says what is to be said of what did: plain RTCP, to be protected and
    /// sent.
    pub(super) fn handle_timeout(&mut self, now: Now, send: &mut dyn FnMut(&[u8])) -> Result<(), Replaced> {
        if self.ingress.next_timeout().is_some_and(|at| at <= now) {
            self.ingress.handle_timeout(now)?;
            self.note_keyframes(now);
        }
        let mut packet = Vec::new();
        self.ask_again(now, &mut packet);
        if self.look_at <= now {
            self.look_at = now.after(LOOK_EVERY);
            self.ask_for_keyframes(now, &mut packet);
        }
        if !packet.is_empty() {
            send(&packet);
        }
        self.report_arrivals(now, send);
        Ok(())
    }

    /// Writes what is asked for again.
    fn ask_again(&mut self, now: Now, out: &mut Vec<u8>) {
        for (index, input) in self.inputs.iter_mut().enumerate() {
            let (Some(nacks), Some(source)) = (&mut input.nacks, input.source) else { continue };
            let track = TrackId(index as u8);
            let lost = nacks.due(now);
            if !lost.is_empty() {
                rtcp::write_nack(out, self.ingress.report_ssrc(track), source, &lost);
            }
            // What it was needed for is found to be lost by who puts packets in order.
            nacks.take_given_up();
        }
    }

    /// Says when packets came.
    fn report_arrivals(&mut self, now: Now, send: &mut dyn FnMut(&[u8])) {
        let Some(twcc) = &mut self.twcc else { return };
        let source = self.inputs.iter().find_map(|input| input.source.or(input.repeat)).unwrap_or_default();
        for packet in twcc.feedback(now, source, self.ingress.report_ssrc(TrackId(0))) {
            send(&packet);
        }
    }

    fn tracks(&self) -> impl Iterator<Item = TrackId> + use<> {
        (0..self.inputs.len()).map(|index| TrackId(index as u8))
    }

    /// Writes a request for a keyframe of each track that needs one.
    fn ask_for_keyframes(&mut self, now: Now, out: &mut Vec<u8>) {
        let wanted = self.ingress.publication().take_keyframe_wanted();
        for (index, input) in self.inputs.iter_mut().enumerate().filter(|(_, input)| input.is_video) {
            let track = TrackId(index as u8);
            let since = |at: Option<Now>| at.is_none_or(|at| now.since(at) >= KEYFRAME_EVERY_MOST);
            // Whoever asks too early is not forgotten.
            input.is_wanted |= wanted;
            let is_needed = input.is_wanted || self.ingress.skips(track) || since(input.keyframe_came);
            let may = input.keyframe_asked.is_none_or(|at| now.since(at) >= KEYFRAME_EVERY_LEAST);
            if let (true, true, Some(source)) = (is_needed, may, input.source) {
                (input.keyframe_asked, input.is_wanted) = (Some(now), false);
                rtcp::write_picture_loss(out, self.ingress.report_ssrc(track), source);
            }
        }
    }

    /// Sends receiver reports.
    pub(super) fn send_reports(&mut self, now: Now, send: &mut dyn FnMut(&[u8])) {
        for (_, packet) in self.ingress.reports(now, CNAME) {
            send(&packet);
        }
    }

    /// Brings the API's figures of reception up to date.
    pub(super) fn count(&self, counters: &SessionCounters) {
        counters.inbound_jitter.store(self.ingress.jitter().to_bits(), Ordering::Relaxed);
        counters.inbound_lost.store(self.ingress.lost(), Ordering::Relaxed);
    }
}

/// Whose a packet is, and whether it repeats another one.
pub(super) fn input_of(inputs: &[InboundTrack], head: &Header, packet: &[u8]) -> Option<(usize, bool)> {
    let known = inputs.iter().position(|input| input.source == Some(head.ssrc));
    if let Some(index) = known.filter(|index| inputs[*index].agreed.format.payload_type == head.payload_type) {
        return Some((index, false));
    }
    if let Some(index) = inputs.iter().position(|input| input.repeat == Some(head.ssrc)) {
        return Some((index, true));
    }
    let carried = |id: Option<u8>| extensions(packet).find(|(known, _)| Some(*known) == id).map(|(_, value)| value);
    // Sections may share payload types; then packets say which one they are of.
    let is_elsewhere = |input: &InboundTrack| {
        let format = &input.agreed.format;
        carried(format.extensions.mid).is_some_and(|mid| mid != format.mid.as_bytes())
    };
    let is_of = |input: &InboundTrack| match &input.agreed.layer {
        Some(layer) => carried(input.agreed.format.extensions.rid) == Some(layer.as_bytes()),
        None => true,
    };
    let is_rtx = |input: &InboundTrack| match &input.agreed.layer {
        Some(layer) => carried(input.agreed.format.extensions.repaired_rid) == Some(layer.as_bytes()),
        None => input.source.is_some(),
    };
    let mut own = inputs.iter().enumerate().filter(|(_, input)| !is_elsewhere(input));
    own.find_map(|(index, input)| {
        let format = &input.agreed.format;
        if format.payload_type == head.payload_type && is_of(input) {
            Some((index, false))
        } else if format.rtx_payload_type == Some(head.payload_type) && is_rtx(input) {
            Some((index, true))
        } else {
            None
        }
    })
}
