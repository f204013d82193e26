//! Receives media from a publisher or a source: turns decrypted packets into units for the fabric, and generates
//! feedback.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use weft_cluster::Publication;
use weft_cluster::stream::Replaced;
use weft_media::ingress::rtp::{RtpIngress, TrackSpec};
use weft_proto::limits::REPAIR_PACKETS_MAX;
use weft_proto::media::TrackId;
use weft_proto::rtp::extension::{extensions, transport_sequence};
use weft_proto::rtp::header::is_rtcp;
use weft_proto::rtp::{HEADER_BYTES, Header, PayloadFormat, RtcpItem, TrackReceiver, rtcp, rtx};
use weft_proto::time::Now;
use weft_proto::webrtc::nack::{NackGenerator, WAIT};
use weft_proto::webrtc::negotiate::PublishTrack;
use weft_proto::webrtc::twcc::TwccRecorder;
use weft_serve::session::registry::SessionCounters;

use super::CNAME;

/// Minimum interval between keyframe requests: a worst-case round trip plus encoding time.
const KEYFRAME_INTERVAL_MIN: Duration = Duration::from_millis(500);

/// Maximum GOP duration, so that readers start quickly and HLS can cut segments. Browsers send keyframes only on
/// request.
const KEYFRAME_INTERVAL_MAX: Duration = Duration::from_secs(2);

/// How often to check whether a keyframe request is due.
const KEYFRAME_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Sender reports kept for SSRCs that have sent no media yet.
const EARLY_MAX: usize = 8;

/// A session that publishes.
pub(super) struct Publisher {
    ingress: RtpIngress,
    inputs: Vec<InboundTrack>,
    /// Packet arrival times, if the sender wants transport-wide feedback.
    twcc: Option<TwccRecorder>,
    keyframe_check_at: Now,
    /// When keyframes of all simulcast layers were last requested.
    layers_requested_at: Now,
    last_media: Now,
    /// Sender reports that arrived before their SSRC's first packet. They keep audio and video in sync from the start.
    early: Vec<(u32, Bytes)>,
}

/// An incoming track.
pub(super) struct InboundTrack {
    pub(super) agreed: PublishTrack,
    /// The media SSRC, once known.
    pub(super) source: Option<u32>,
    /// The RTX SSRC, once known.
    repeat: Option<u32>,
    is_video: bool,
    /// NACK state, if the publisher retransmits.
    nacks: Option<NackGenerator>,
    keyframe_requested_at: Option<Now>,
    /// A reader needs a keyframe that has not been requested yet.
    is_wanted: bool,
    keyframe_received_at: Option<Now>,
}

impl InboundTrack {
    /// Creates a track that has received nothing yet.
    pub(super) fn new(agreed: PublishTrack) -> Self {
        Self {
            source: agreed.source,
            repeat: agreed.repeat,
            is_video: agreed.track.codec.has_dependent_units(),
            nacks: agreed.format.nack.then(|| NackGenerator::new(WAIT)),
            agreed,
            keyframe_requested_at: None,
            is_wanted: false,
            keyframe_received_at: None,
        }
    }
}

impl Publisher {
    pub(super) fn new(mut publication: Publication, agreed: Vec<PublishTrack>, now: Now) -> Self {
        publication.allow_video_pauses();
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
            keyframe_check_at: now,
            layers_requested_at: now,
            last_media: now,
            early: Vec::new(),
        }
    }

    /// The handle into the fabric.
    pub(super) const fn publication(&mut self) -> &mut Publication {
        self.ingress.publication()
    }

    /// When the last packet arrived.
    pub(super) const fn last_media(&self) -> Now {
        self.last_media
    }

    /// Handles a decrypted RTP packet. Units are buffered until [`Self::flush`].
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

    /// Replays the packets buffered before the path was claimed, with their arrival times.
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

    /// Applies the early sender report of an SSRC that has just started.
    fn take_early(&mut self, track: TrackId, now: Now) {
        let source = self.ingress.receiver(track).and_then(TrackReceiver::ssrc);
        if let Some(at) = self.early.iter().position(|(early, _)| Some(*early) == source) {
            let (_, report) = self.early.swap_remove(at);
            self.ingress.rtcp(track, &report, now);
        }
    }

    /// Records a packet's arrival time for the publisher's bandwidth estimate.
    fn note_arrival(&mut self, packet: &[u8], now: Now) {
        let Some(twcc) = &mut self.twcc else { return };
        // All sections of a bundle use the same extension ids.
        let id = self.inputs.iter().find_map(|input| input.agreed.format.extensions.transport_sequence);
        let number = extensions(packet).find(|(known, _)| Some(*known) == id);
        if let Some(number) = number.and_then(|(_, value)| transport_sequence(value)) {
            twcc.on_packet(number, now);
        }
    }

    /// Handles decrypted RTCP. Returns whether a track's sender has left.
    pub(super) fn rtcp(&mut self, datagram: &Bytes, now: Now) -> bool {
        let mut left = false;
        let mut known: Vec<u32> = Vec::new();
        for track in self.tracks() {
            // A track with an unknown SSRC would mistake another track's report for its own.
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

    /// Publishes the complete units.
    pub(super) fn flush(&mut self, now: Now) -> Result<(), Replaced> {
        self.note_keyframes(now);
        // Readers that need a keyframe should not wait for the next check.
        if self.ingress.publication().is_keyframe_wanted() {
            self.keyframe_check_at = now;
        }
        self.ingress.flush(now)
    }

    fn note_keyframes(&mut self, now: Now) {
        for (index, input) in self.inputs.iter_mut().enumerate() {
            if self.ingress.take_random_access(TrackId(index as u8)) {
                (input.keyframe_received_at, input.is_wanted) = (Some(now), false);
            }
        }
    }

    /// When [`Self::handle_timeout`] is due.
    pub(super) fn next_timeout(&self) -> Option<Now> {
        let nacks = self.inputs.iter().filter_map(|input| input.nacks.as_ref()?.next_timeout());
        let twcc = self.twcc.as_ref().and_then(TwccRecorder::next_timeout);
        self.ingress.next_timeout().into_iter().chain(nacks).chain(twcc).chain([self.keyframe_check_at]).min()
    }

    /// Gives up on overdue packets, and passes any due feedback to `send` as unencrypted RTCP.
    pub(super) fn handle_timeout(&mut self, now: Now, send: &mut dyn FnMut(&[u8])) -> Result<(), Replaced> {
        if self.ingress.next_timeout().is_some_and(|at| at <= now) {
            self.ingress.handle_timeout(now)?;
            self.note_keyframes(now);
        }
        let mut packet = Vec::new();
        self.write_nacks(now, &mut packet);
        if self.keyframe_check_at <= now {
            self.keyframe_check_at = now.after(KEYFRAME_CHECK_INTERVAL);
            self.request_keyframes(now, &mut packet);
        }
        if !packet.is_empty() {
            send(&packet);
        }
        self.report_arrivals(now, send);
        Ok(())
    }

    /// Writes the NACKs that are due.
    fn write_nacks(&mut self, now: Now, out: &mut Vec<u8>) {
        for (index, input) in self.inputs.iter_mut().enumerate() {
            let (Some(nacks), Some(source)) = (&mut input.nacks, input.source) else { continue };
            let track = TrackId(index as u8);
            let lost = nacks.due(now);
            if !lost.is_empty() {
                rtcp::write_nack(out, self.ingress.report_ssrc(track), source, &lost);
            }
            // The reorder buffer detects these losses by itself.
            nacks.take_given_up();
        }
    }

    /// Sends transport-wide feedback.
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
    fn request_keyframes(&mut self, now: Now, out: &mut Vec<u8>) {
        let wanted = self.ingress.publication().take_keyframe_wanted();
        // Simulcast layers get their keyframes together, because segments are cut at those of the first.
        let first_layer = self.inputs.iter().position(|input| input.agreed.layer.is_some());
        let are_layers_due = first_layer.is_some_and(|index| {
            let passed = now.since(self.layers_requested_at);
            let is_needed = wanted || self.ingress.skips(TrackId(index as u8)) && passed >= KEYFRAME_INTERVAL_MIN;
            is_needed || passed >= KEYFRAME_INTERVAL_MAX
        });
        if are_layers_due {
            self.layers_requested_at = now;
        }
        for (index, input) in self.inputs.iter_mut().enumerate().filter(|(_, input)| input.is_video) {
            let track = TrackId(index as u8);
            let since = |at: Option<Now>| at.is_none_or(|at| now.since(at) >= KEYFRAME_INTERVAL_MAX);
            // Remember a request that is rate limited.
            let is_layer = input.agreed.layer.is_some();
            input.is_wanted |= wanted || is_layer && are_layers_due;
            let is_due =
                if is_layer { input.keyframe_received_at.is_none() } else { since(input.keyframe_received_at) };
            let is_needed = input.is_wanted || self.ingress.skips(track) || is_due;
            let may = input.keyframe_requested_at.is_none_or(|at| now.since(at) >= KEYFRAME_INTERVAL_MIN);
            if let (true, true, Some(source)) = (is_needed, may, input.source) {
                (input.keyframe_requested_at, input.is_wanted) = (Some(now), false);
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

    /// Updates the reception statistics for the API.
    pub(super) fn count(&self, counters: &SessionCounters) {
        counters.inbound_jitter.store(self.ingress.jitter().to_bits(), Ordering::Relaxed);
        counters.inbound_lost.store(self.ingress.lost(), Ordering::Relaxed);
    }
}

/// Finds a packet's track, and whether the packet is a retransmission.
pub(super) fn input_of(inputs: &[InboundTrack], head: &Header, packet: &[u8]) -> Option<(usize, bool)> {
    let known = inputs.iter().position(|input| input.source == Some(head.ssrc));
    if let Some(index) = known.filter(|index| inputs[*index].agreed.format.payload_type == head.payload_type) {
        return Some((index, false));
    }
    if let Some(index) = inputs.iter().position(|input| input.repeat == Some(head.ssrc)) {
        return Some((index, true));
    }
    let carried = |id: Option<u8>| extensions(packet).find(|(known, _)| Some(*known) == id).map(|(_, value)| value);
    // Sections may share payload types; the MID extension then tells them apart.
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
