//! Forwards a stream to another server over WHIP (RFC 9725).
//!
//! The signaling and the peer connection are those of [`source`](super::source). The packets are the ones that this
//! node's own readers get. They are sent at the stream's rate, without congestion control.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use rtc::rtcp::raw_packet::RawPacket;
use rtc::rtp::Packet;
use rtc::rtp_transceiver::rtp_sender::{
    RTCPFeedback, RTCRtpCodec, RTCRtpCodecParameters, RTCRtpCodingParameters, RTCRtpEncodingParameters, RtpCodecKind,
};
use rtc::shared::marshal::Unmarshal as _;
use tokio::time::{Instant, sleep_until, timeout};
use webrtc::error::Error;
use webrtc::media_stream::MediaStreamTrack;
use webrtc::media_stream::track_local::TrackLocal;
use webrtc::media_stream::track_local::static_rtp::TrackLocalStaticRTP;
use webrtc::peer_connection::MediaEngine;
use weft_cluster::Subscription;
use weft_cluster::stream::Delivery;
use weft_media::egress::rtp_reader::{RtpReader, SequencedUnit};
use weft_proto::media::{Codec, Kind, Track, TrackId};
use weft_proto::rtp::{RtcpItem, rtcp};
use weft_proto::webrtc::description::RemoteDescription;
use weft_proto::webrtc::negotiate;
use weft_serve::forward::{ForwardClient, ForwardContext, ForwardEnd, LinkReport};
use weft_serve::pull::Dialer;
use weft_serve::session::reading::Reading;

use super::CNAME;
use super::offer::PACKET_BYTES;
use super::server::WebrtcServer;
use super::session::REPORT_INTERVAL;
use super::source::codecs::format_of;
use super::source::http::{OfferResponse, SignalingClient};
use super::source::peer::ClientPeer;
use super::source::{connect, failed, over_http};

/// How long the server may take to delete the session.
const DELETE_TIMEOUT: Duration = Duration::from_millis(300);

impl ForwardClient for WebrtcServer {
    fn accepts_audio(&self, codec: &Codec) -> bool {
        format_of(codec).is_some()
    }

    fn accepts_other(&self, codec: &Codec) -> bool {
        format_of(codec).is_some()
    }

    /// A WHIP session has one track of each kind (RFC 9725 section 4.4.2).
    fn is_multitrack(&self) -> bool {
        false
    }

    fn forward<'a>(
        &'a self,
        forward: &'a ForwardContext,
        subscription: Subscription,
    ) -> LocalBoxFuture<'a, ForwardEnd> {
        Box::pin(run(self, forward, subscription).map(|Err(end)| end))
    }
}

async fn run(
    server: &WebrtcServer,
    forward: &ForwardContext,
    subscription: Subscription,
) -> Result<Infallible, ForwardEnd> {
    let (url, dialer, settings) = (over_http(&forward.url)?, forward.dialer(), server.settings.load_full());
    let mut signaling = SignalingClient::new(dialer, &url, &forward.destination.bearer_token);
    let ice_servers = signaling.ice_servers(&url).await?;
    let (mut sender, codecs) = WhipSender::new(server, forward, subscription).map_err(failed)?;
    let tracks = sender.tracks.iter().map(|track| track.local.clone());
    let mut peer = ClientPeer::sending(signaling.local(), ice_servers, codecs, tracks).await.map_err(failed)?;
    let offer = peer.offer(settings.gather_timeout).await.map_err(failed)?;
    let OfferResponse { sdp, resource } = signaling.offer(&url, &offer).await?;
    let session = async {
        let answer = connect(Dialer { timeout: settings.handshake_timeout, ..dialer }, &mut peer, &sdp).await?;
        sender.accept(&answer)?;
        sender.send(&mut peer).await
    };
    let ended = session.await;
    // Without this, the server would refuse the next connection until the session times out.
    if let Some(resource) = &resource {
        let _ = timeout(DELETE_TIMEOUT, signaling.end(resource)).await;
    }
    ended
}

struct WhipSender<'a> {
    forward: &'a ForwardContext,
    reading: Reading,
    reader: RtpReader,
    tracks: Vec<WhipTrack>,
}

struct WhipTrack {
    id: TrackId,
    ssrc: u32,
    payload_type: u8,
    local: Arc<dyn TrackLocal>,
    /// The packets that the server last reported as lost.
    lost: u64,
}

impl<'a> WhipSender<'a> {
    /// Creates the sender, and the codecs to offer: only those of its tracks.
    fn new(
        server: &WebrtcServer,
        forward: &'a ForwardContext,
        subscription: Subscription,
    ) -> Result<(Self, MediaEngine), Error> {
        let (stream, joined) = (subscription.stream(), subscription.tracks());
        let egress = server.egresses.of(stream, joined, PACKET_BYTES);
        let setup = |id, track: &Track| {
            Some((0, format_of(&track.codec).filter(|_| forward.tracks.contains(&id))?.payload_type))
        };
        let reader = RtpReader::with_setup(egress, joined, stream.zero(), setup);
        let (mut codecs, mut tracks) = (MediaEngine::default(), Vec::new());
        for (id, sent) in reader.tracks() {
            let Some((kind, codec)) = joined.get(id).and_then(offered_codec) else { continue };
            let (ssrc, payload_type) = (sent.rtp_stream.ssrc, sent.payload_type);
            codecs.register_codec(RTCRtpCodecParameters { rtp_codec: codec.clone(), payload_type }, kind)?;
            let rtp_coding_parameters = RTCRtpCodingParameters { ssrc: Some(ssrc), ..Default::default() };
            let encodings = vec![RTCRtpEncodingParameters { rtp_coding_parameters, codec, ..Default::default() }];
            let name = format!("track{}", id.0);
            let track = MediaStreamTrack::new(CNAME.to_owned(), name.clone(), name, kind, encodings);
            tracks.push(WhipTrack {
                id,
                ssrc,
                payload_type,
                local: Arc::new(TrackLocalStaticRTP::new(track)),
                lost: 0,
            });
        }
        Ok((Self { forward, reading: Reading::for_rtp(subscription, &forward.worker), reader, tracks }, codecs))
    }

    /// Keeps the tracks that the server has accepted, with its payload types.
    fn accept(&mut self, answer: &RemoteDescription) -> Result<(), ForwardEnd> {
        let accepted = negotiate::reading(answer, self.reading.subscription.tracks()).negotiated;
        let is_refused = |track: &&WhipTrack| accepted.iter().all(|accepted| accepted.track != track.id);
        let refused =
            self.tracks.iter().filter(is_refused).filter_map(|it| self.reading.subscription.tracks().get(it.id));
        refused
            .filter(|track| track.kind() == Kind::Audio)
            .try_for_each(|track| self.forward.refuse_audio(&track.codec))?;
        self.tracks.retain_mut(|track| {
            let accepted = accepted.iter().find(|accepted| accepted.track == track.id);
            accepted.map(|accepted| track.payload_type = accepted.format.payload_type).is_some()
        });
        if self.tracks.is_empty() {
            return Err(ForwardEnd::Server("the server accepts none of the codecs".into()));
        }
        Ok(())
    }

    async fn send(&mut self, peer: &mut ClientPeer) -> Result<Infallible, ForwardEnd> {
        let (forward, mut report_at, mut received) = (self.forward, None, Vec::<Bytes>::new());
        loop {
            tokio::select! {
                is_open = peer.receive(&mut received) => {
                    if !is_open {
                        return Err(ForwardEnd::Server("the server closed the connection or stopped responding".into()));
                    }
                    received.drain(..).for_each(|packet| self.handle_rtcp(&packet));
                }
                () = sleep_until(report_at.unwrap_or_else(Instant::now)), if report_at.is_some() => {
                    self.send_reports().await;
                    report_at = Some(Instant::now() + REPORT_INTERVAL);
                }
                batch = forward.next_batch(&mut self.reading) => {
                    for delivery in &batch? {
                        self.send_unit(delivery, report_at.is_none()).await?;
                        report_at.get_or_insert_with(|| Instant::now() + REPORT_INTERVAL);
                    }
                }
            }
        }
    }

    async fn send_unit(&mut self, delivery: &Delivery, is_first: bool) -> Result<(), ForwardEnd> {
        let Some(SequencedUnit { track, packed, mut sequence, .. }) = self.reader.number(delivery) else {
            return Ok(());
        };
        if is_first {
            // The server needs the reports before the media to align the tracks.
            self.send_reports().await;
        }
        let Some(track) = self.tracks.iter().find(|sent| sent.id == track) else { return Ok(()) };
        for mut bytes in packed.packets() {
            self.forward.count_sent(bytes.len());
            self.reading.subscription.count_sent(bytes.len());
            let Ok(mut packet) = Packet::unmarshal(&mut bytes) else { continue };
            (packet.header.ssrc, packet.header.payload_type) = (track.ssrc, track.payload_type);
            packet.header.sequence_number = sequence;
            sequence = sequence.wrapping_add(1);
            track.local.write_rtp(packet).await.map_err(|_| ForwardEnd::Closed)?;
        }
        Ok(())
    }

    async fn send_reports(&self) {
        for track in &self.tracks {
            let sent = self.reader.tracks().find(|(id, _)| *id == track.id);
            let Some(info) = sent.and_then(|(_, sent)| self.reader.sender_info(sent)) else { continue };
            let mut packet = Vec::new();
            rtcp::write_sender_report(&mut packet, &info, &[], CNAME);
            // A closed connection is detected elsewhere.
            let _ = track.local.write_rtcp(vec![Box::new(RawPacket(packet.into()))]).await;
        }
    }

    fn handle_rtcp(&mut self, packet: &[u8]) {
        for item in rtcp::parse(packet) {
            match item {
                RtcpItem::PictureLoss { .. } | RtcpItem::FullIntraRequest { .. } => {
                    self.reading.subscription.want_keyframe();
                }
                RtcpItem::ReceiverReport { reports, .. } => {
                    for report in reports.iter() {
                        let tracks = self.tracks.iter_mut().filter(|track| track.ssrc == report.ssrc);
                        tracks.for_each(|track| track.lost = track.lost.max(u64::try_from(report.lost).unwrap_or(0)));
                    }
                    let packets_lost = self.tracks.iter().map(|track| track.lost).sum();
                    self.forward.report_link(LinkReport { packets_lost, ..LinkReport::default() });
                }
                _ => {}
            }
        }
    }
}

/// Describes a track's codec to the `webrtc` crate.
fn offered_codec(track: &Track) -> Option<(RtpCodecKind, RTCRtpCodec)> {
    let format = format_of(&track.codec)?;
    let (kind, feedback): (_, &[_]) = match track.kind() {
        Kind::Video => (RtpCodecKind::Video, &[("nack", ""), ("nack", "pli"), ("ccm", "fir")]),
        _ => (RtpCodecKind::Audio, &[]),
    };
    let feedback =
        feedback.iter().map(|&(typ, parameter)| RTCPFeedback { typ: typ.into(), parameter: parameter.into() });
    let codec = RTCRtpCodec {
        mime_type: format!("{kind}/{}", format.encoding),
        clock_rate: format.clock_rate,
        channels: format.channels.into(),
        sdp_fmtp_line: format.fmtp,
        rtcp_feedback: feedback.collect(),
    };
    Some((kind, codec))
}
