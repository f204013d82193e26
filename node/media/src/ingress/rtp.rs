//! Depacketizes a publisher's RTP tracks into the fabric, regardless of transport.

use std::time::Duration;

use bytes::Bytes;
use tracing::debug;
use weft_base::rate::note_input;
use weft_cluster::Publication;
use weft_cluster::stream::Replaced;
use weft_proto::bitstream::DtsEstimator;
use weft_proto::media::{Kind, Track, TrackId, Unit};
use weft_proto::rtp::{PacketOutcome, PayloadFormat, ReceivedUnit, TrackAligner, TrackReceiver, rtcp};
use weft_proto::sdp::{AuHeaderLengths, MediaDescription};
use weft_proto::time::{Now, WallClock};

use crate::limits::ALIGN_UNITS_MAX;

/// How long to wait for reordered UDP packets.
pub const REORDER_WAIT: Duration = Duration::from_millis(100);

/// A track to receive.
#[derive(Clone, Debug)]
pub struct TrackSpec {
    /// The track.
    pub track: Track,
    /// The RTP payload type.
    pub payload_type: u8,
    /// Packetization parameters, for codecs that have them.
    pub format: PayloadFormat,
}

impl From<&MediaDescription> for TrackSpec {
    fn from(media: &MediaDescription) -> Self {
        let AuHeaderLengths { size, index, index_delta } = media.au_headers;
        let format = PayloadFormat { size_length: size, index_length: index, index_delta_length: index_delta };
        Self { track: media.track.clone(), payload_type: media.payload_type, format }
    }
}

/// A publisher's tracks.
#[derive(Debug)]
pub struct RtpIngress {
    publication: Publication,
    inputs: Vec<IngressTrack>,
    aligner: TrackAligner,
    held: Vec<UnalignedUnit>,
    /// After a loss, drop the track's units until the next random access point.
    skips_losses: bool,
    last_media: Now,
}

/// A unit held until the tracks are aligned.
#[derive(Debug)]
struct UnalignedUnit {
    track: TrackId,
    received: ReceivedUnit,
    arrived: Now,
    /// A loss on its track directly preceded this unit.
    lost_before: bool,
}

/// The receive state of one track.
#[derive(Debug)]
struct IngressTrack {
    kind: Kind,
    receiver: TrackReceiver,
    dts: DtsEstimator,
    report_ssrc: u32,
    /// Units are being dropped until the next random access point.
    skips: bool,
    /// Something was lost before the next unit.
    lost_next: bool,
    /// A random access point has arrived since the last check.
    random_access: bool,
    /// Bytes received since the last complete unit.
    partial_bytes: usize,
}

impl RtpIngress {
    /// Creates an ingress. `wait` and `packets` limit the reorder buffer's delay and size (see
    /// [`TrackReceiver::holding`]).
    pub fn new(publication: Publication, tracks: &[TrackSpec], (wait, packets): (Duration, usize), now: Now) -> Self {
        let input = |expected: &TrackSpec| IngressTrack {
            kind: expected.track.kind(),
            receiver: TrackReceiver::new(&expected.track, expected.payload_type, &expected.format, wait)
                .holding(packets),
            dts: DtsEstimator::new(&expected.track.codec),
            report_ssrc: uuid::Uuid::new_v4().as_u128() as u32,
            skips: false,
            lost_next: false,
            random_access: false,
            partial_bytes: 0,
        };
        let inputs: Vec<IngressTrack> = tracks.iter().map(input).collect();
        let aligner = TrackAligner::new(inputs.iter().map(|input| input.receiver.rate()));
        Self { publication, inputs, aligner, held: Vec::new(), skips_losses: false, last_media: now }
    }

    /// Drops units that depend on lost data.
    #[must_use]
    pub const fn skipping_losses(mut self) -> Self {
        self.skips_losses = true;
        self
    }

    /// Assumes that each track has its own RTCP channel (see [`TrackReceiver::alone`]).
    #[must_use]
    pub fn with_separate_rtcp(mut self) -> Self {
        self.inputs =
            self.inputs.drain(..).map(|input| IngressTrack { receiver: input.receiver.alone(), ..input }).collect();
        self
    }

    /// Tolerates a wrong payload type, given each track's listed formats (see [`TrackReceiver::accept_undeclared`]).
    #[must_use]
    pub fn accepting_undeclared<'a>(mut self, listed: impl Iterator<Item = &'a [u8]>) -> Self {
        self.inputs.iter_mut().zip(listed).for_each(|(input, listed)| input.receiver.accept_undeclared(listed));
        self
    }

    /// The handle into the fabric.
    pub const fn publication(&mut self) -> &mut Publication {
        &mut self.publication
    }

    /// When the last packet arrived.
    pub const fn last_media(&self) -> Now {
        self.last_media
    }

    /// Returns a track's receiver.
    pub fn receiver(&self, track: TrackId) -> Option<&TrackReceiver> {
        Some(&self.inputs.get(usize::from(track.0))?.receiver)
    }

    /// The SSRC used in receiver reports for a track.
    pub fn report_ssrc(&self, track: TrackId) -> u32 {
        self.inputs.get(usize::from(track.0)).map_or(0, |input| input.report_ssrc)
    }

    /// Handles an RTP packet. Complete units are held until [`Self::flush`].
    pub fn rtp(&mut self, track: TrackId, bytes: Bytes, now: Now) -> PacketOutcome {
        let Some(input) = self.inputs.get_mut(usize::from(track.0)) else { return PacketOutcome::Foreign };
        self.last_media = now;
        input.partial_bytes += bytes.len();
        if self.publication.has_arrival_window() {
            input.receiver.skip_jitter();
        }
        let (first, held) = (self.held.len(), &mut self.held);
        let hold = &mut |received| held.push(UnalignedUnit { track, received, arrived: now, lost_before: false });
        let (in_error, unexpected) = (input.receiver.in_error(), input.receiver.unexpected_payload_type());
        let verdict = input.receiver.rtp(bytes, now, hold);
        let (receiver, now_unexpected) = (&input.receiver, input.receiver.unexpected_payload_type());
        match input.kind {
            Kind::Video if receiver.in_error() > in_error || now_unexpected.is_some() => {
                self.publication.note_unreadable_video();
            }
            Kind::Audio if now_unexpected != unexpected => self.publication.set_dropped_audio(now_unexpected),
            _ => {}
        }
        self.settle(track, first);
        verdict
    }

    /// An upper bound on the bytes buffered for incomplete units.
    pub fn partial_unit_bytes(&self) -> usize {
        self.inputs.iter().map(|input| input.partial_bytes).sum()
    }

    /// Handles a track's RTCP and returns whether the sender has left.
    pub fn rtcp(&mut self, track: TrackId, datagram: &[u8], now: Now) -> bool {
        self.last_media = now;
        self.inputs.get_mut(usize::from(track.0)).is_some_and(|input| input.receiver.rtcp(datagram, now))
    }

    /// Whether a track's units are being dropped.
    pub fn skips(&self, track: TrackId) -> bool {
        self.inputs.get(usize::from(track.0)).is_some_and(|input| input.skips)
    }

    /// Whether the track has had a random access point since the last call.
    pub fn take_random_access(&mut self, track: TrackId) -> bool {
        self.inputs.get_mut(usize::from(track.0)).is_some_and(|input| core::mem::take(&mut input.random_access))
    }

    /// Publishes the units that are ready.
    pub fn flush(&mut self, now: Now) -> Result<(), Replaced> {
        if self.held.is_empty() {
            return Ok(());
        }
        note_input();
        if !self.aligner.is_ready(now, self.publication.is_read()) && self.held.len() < ALIGN_UNITS_MAX {
            return self.publish_parameters();
        }
        // A wrong clock also spoils its sender reports.
        self.aligner.slews = !self.publication.has_wrong_clock();
        let mut held = core::mem::take(&mut self.held);
        let mut before = now;
        for UnalignedUnit { track, received, arrived, lost_before } in held.drain(..) {
            if arrived != before {
                self.publication.flush_arrived(before)?;
                before = arrived;
            }
            self.push(track, received, lost_before)?;
        }
        self.held = held;
        self.publication.flush_arrived(before)
    }

    /// Publishes codec parameters without waiting for alignment, because readers need them first.
    fn publish_parameters(&mut self) -> Result<(), Replaced> {
        for UnalignedUnit { track, received, .. } in &mut self.held {
            if core::mem::take(&mut received.codec_changed) {
                self.publication.set_codec(*track, self.inputs[usize::from(track.0)].receiver.codec().clone())?;
            }
        }
        Ok(())
    }

    /// When [`Self::handle_timeout`] is due.
    pub fn next_timeout(&self) -> Option<Now> {
        let reorder = self.inputs.iter().filter_map(|input| input.receiver.next_timeout()).min();
        let waiting = !self.held.is_empty() && !self.aligner.is_settled();
        let align = waiting.then(|| self.aligner.deadline(self.publication.is_read())).flatten();
        reorder.into_iter().chain(align).min()
    }

    /// Stops waiting for missing packets.
    pub fn handle_timeout(&mut self, now: Now) -> Result<(), Replaced> {
        self.release_overdue(now, now);
        self.flush(now)
    }

    fn release_overdue(&mut self, now: Now, arrived: Now) {
        for index in 0..self.inputs.len() {
            let (track, first, held) = (TrackId(index as u8), self.held.len(), &mut self.held);
            let hold = &mut |received| held.push(UnalignedUnit { track, received, arrived, lost_before: false });
            self.inputs[index].receiver.handle_timeout(now, hold);
            self.settle(track, first);
        }
    }

    /// Receiver reports for the publisher: track and packet.
    pub fn reports(&mut self, now: Now, cname: &str) -> Vec<(TrackId, Bytes)> {
        let report = |(index, input): (usize, &mut IngressTrack)| {
            let block = input.receiver.report(now)?;
            let mut packet = Vec::new();
            rtcp::write_receiver_report(&mut packet, input.report_ssrc, &[block], cname);
            Some((TrackId(index as u8), packet.into()))
        };
        self.inputs.iter_mut().enumerate().filter_map(report).collect()
    }

    /// Returns an RTCP `BYE` for each track (RFC 3550 section 6.6).
    pub fn byes(&self) -> impl Iterator<Item = Bytes> {
        self.inputs.iter().map(|input| {
            let mut packet = Vec::new();
            rtcp::write_bye(&mut packet, input.report_ssrc);
            packet.into()
        })
    }

    /// The mean jitter across tracks, in ticks.
    pub fn jitter(&self) -> f64 {
        let sum: f64 = self.inputs.iter().map(|input| f64::from(input.receiver.stats().jitter())).sum();
        sum / self.inputs.len().max(1) as f64
    }

    /// The number of packets lost across all tracks.
    pub fn lost(&self) -> u64 {
        self.inputs.iter().map(|input| input.receiver.stats().lost().max(0)).sum::<i64>() as u64
    }

    /// Feeds new units' timestamps to the aligner and records losses. `first` is the index of the first new unit.
    fn settle(&mut self, id: TrackId, first: usize) {
        let input = &mut self.inputs[usize::from(id.0)];
        let receiver = &mut input.receiver;
        let tied = self.aligner.is_tied();
        for UnalignedUnit { received, arrived, .. } in self.held.iter().filter(|held| held.track == id) {
            input.random_access |= received.random_access;
            self.aligner.saw(id, received.ticks, *arrived, receiver.captured(received.ticks));
        }
        if !tied && self.aligner.is_tied() {
            debug!(path = %self.publication.path(), "tracks synchronized by RTCP sender reports");
        }
        if let Some(next) = self.held.get_mut(first)
            && core::mem::take(&mut input.lost_next)
        {
            next.lost_before = true;
        }
        let dropped = receiver.take_dropped();
        if dropped > 0 || self.held.len() > first {
            input.partial_bytes = 0;
        }
        if dropped > 0 {
            self.publication.lose(dropped);
        }
        // Units that were lost entirely show up only as lost packets.
        if receiver.take_lost() > 0 || dropped > 0 {
            // In-order units were emitted earlier, so all new units follow the loss.
            match self.held.get_mut(first) {
                Some(next) => next.lost_before = true,
                None => input.lost_next = true,
            }
        }
    }

    fn push(&mut self, id: TrackId, received: ReceivedUnit, lost_before: bool) -> Result<(), Replaced> {
        let skips_losses = self.skips_losses;
        let input = &mut self.inputs[usize::from(id.0)];
        if received.codec_changed {
            self.publication.set_codec(id, input.receiver.codec().clone())?;
        }
        if lost_before && skips_losses {
            input.skips = input.receiver.codec().has_dependent_units();
        }
        if input.skips && !received.random_access {
            self.publication.lose(1);
            return Ok(());
        }
        input.skips = false;
        let captured: Option<WallClock> = input.receiver.captured(received.ticks);
        let pts = self.aligner.align(id, received.ticks);
        let dts = input.dts.dts(pts, received.random_access, input.receiver.codec());
        self.publication.push(Unit {
            track: id,
            pts,
            dts,
            captured,
            random_access: received.random_access,
            discardable: received.discardable,
            marker: received.marker,
            payload: received.payload,
        });
        Ok(())
    }
}

impl Drop for RtpIngress {
    /// Publishes the units that still wait for a packet or a sender report.
    fn drop(&mut self) {
        const AFTER_ALL_WAITS: Duration = Duration::from_secs(60);
        if !std::thread::panicking() {
            let end = self.last_media.after(AFTER_ALL_WAITS);
            self.release_overdue(end, self.last_media);
            // If the publisher has been replaced, nobody needs them.
            let _ = self.flush(end);
        }
    }
}

#[cfg(test)]
mod tests {
    use weft_proto::media::{Kind, Tracks};
    use weft_proto::sdp::track_of;

    use super::*;
    use crate::testing::{TestFabric, cam, session_info};

    /// A VP8 frame in one RTP packet.
    fn packet(layer: u8, number: u16, is_keyframe: bool) -> Bytes {
        let (sequence, timestamp) = (number.to_be_bytes(), (u32::from(number) * 3_600).to_be_bytes());
        let frame = [0x10, 0x10 | u8::from(!is_keyframe), 0x02, 0, 0x9d, 0x01, 0x2a, 64, 0, 48, 0];
        [&[0x80, 0x80 | 96][..], &sequence, &timestamp, &[0, 0, 0, layer + 1], &frame].concat().into()
    }

    /// OBS retransmits only its highest simulcast layer.
    #[actix::test]
    async fn loss_in_a_low_layer_does_not_stall_the_others() {
        let (TestFabric { fabric, .. }, track) = (TestFabric::start(""), track_of(Kind::Video, 96, "VP8/90000", None));
        let tracks = Tracks::new(vec![track.clone(); 2]).unwrap();
        let publication = fabric.publish_source(cam(), session_info(), tracks).await.unwrap();
        let (stream, clock) = (fabric.stream(&cam()).unwrap(), fabric.clock());
        let specs = vec![TrackSpec { track, payload_type: 96, format: PayloadFormat::default() }; 2];
        let mut ingress = RtpIngress::new(publication, &specs, (REORDER_WAIT, 64), clock.now()).skipping_losses();
        let mut published = Vec::new();
        for number in 0..120 {
            ingress.rtp(TrackId(0), packet(0, number, number == 0), clock.now());
            if number != 110 {
                ingress.rtp(TrackId(1), packet(1, number, number % 118 == 0), clock.now());
            }
            ingress.handle_timeout(clock.now()).unwrap();
            published.push([0, 1].map(|layer| stream.retained(TrackId(layer)).len()));
            tokio::time::advance(Duration::from_millis(40)).await;
        }
        let expected = (109..120_usize).map(|number| [number + 1, 110 + number.saturating_sub(117)]);
        assert_eq!(published[109..], Vec::from_iter(expected), "the low layer resumes at its keyframe");
    }
}
