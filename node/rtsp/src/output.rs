//! Describes a reader's tracks, and builds its sender from what it has set up. Live streams and replays share this.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use weft_media::egress::rtp::{RtpEgress, RtpStream};
use weft_media::egress::rtp_reader::{ReaderTrack, RtpReader};
use weft_proto::media::{TrackId, Tracks};
use weft_proto::rtp::mikey::TAG_BYTES;
use weft_proto::rtsp::machine::Outcome;
use weft_proto::sdp::{self, WriteDelivery, WriteParams, payload_type};
use weft_proto::time::WallClock;
use weft_serve::data::asks_for_data;
use weft_serve::pull::labels;
use weft_serve::session::permit::{Permit, Refusal};

use super::data_track;
use super::send::{MediaTransport, PacketSender, UdpTarget};
use super::session::Session;
use super::udp_outbox::UdpOutbox;

impl Session {
    /// The reply to a DESCRIBE of these tracks.
    pub(super) fn description(&self, permit: &Permit, tracks: &Tracks) -> Result<Outcome, Refusal> {
        if !tracks.iter().any(|(_, track)| sdp::is_described(&track.codec)) {
            return Err(Refusal::Unsupported(format!("RTSP supports none of the tracks ({})", labels(tracks))));
        }
        let listed = data_track::added_to(tracks, asks_for_data(&permit.query));
        let delivery = WriteDelivery::Unicast(unspecified(self.record.peer.ip()));
        let srtp = self.offers_srtp().then_some(&self.srtp);
        let clock = self.connection.services.fabric.clock();
        let params = WriteParams { title: permit.path.as_str(), tracks: &listed, delivery };
        let sdp = sdp::write_secure(&params, |track| srtp?.borrow_mut().offer(track.0.into(), clock.wall()).ok());
        Ok(Outcome::Described { sdp })
    }

    /// Whether its packets need space for the tag of SRTP.
    pub(super) fn is_secure(&self) -> bool {
        self.record.details.is_secure.load(Ordering::Relaxed)
    }

    pub(super) fn packet_bytes_max(&self) -> usize {
        self.local.server.settings.load().packet_bytes_max - if self.is_secure() { TAG_BYTES } else { 0 }
    }

    /// A reader of those among the tracks that are set up, and of the track for messages.
    pub(super) fn new_reader(&self, egress: Arc<RtpEgress>, tracks: &Tracks, zero: Option<WallClock>) -> RtpReader {
        let reader_tracks = self.reader_tracks(tracks, &egress);
        let mut reader = RtpReader::new(egress, tracks.clone(), reader_tracks, zero);
        if asks_for_data(&self.record.status().query)
            && let Some(channel) = self.channel_of(data_track::id_after(tracks))
        {
            reader.add_own_track(channel, data_track::payload_type_after(tracks));
        }
        reader
    }

    /// Returns `None` if the client has chosen UDP, and that is off now.
    pub(super) fn new_sender(&self, reader: RtpReader, tracks: &Tracks) -> Option<PacketSender> {
        let media_transport = self.media_transport(tracks.len() + 1, self.uses_udp())?;
        Some(PacketSender::new(reader, media_transport, self.srtp.clone()))
    }

    fn reader_tracks(&self, tracks: &Tracks, egress: &Arc<RtpEgress>) -> Vec<Option<ReaderTrack>> {
        let rtp_streams = egress.rtp_streams_of(tracks);
        tracks
            .iter()
            .zip(rtp_streams)
            .map(|((id, track), rtp_stream)| {
                Some(ReaderTrack {
                    channel: self.channel_of(id)?,
                    payload_type: payload_type(id, track),
                    rate: track.clock_rate,
                    rtp_stream: rtp_stream.unwrap_or(RtpStream { ssrc: 0, payload_type: 0, offset: 0 }),
                    next_sequence: None,
                    packets: 0,
                    octets: 0,
                })
            })
            .collect()
    }

    /// The interleaved channel of a track, if it is set up. Over UDP it is 0.
    fn channel_of(&self, id: TrackId) -> Option<u8> {
        let set_up = self.machine.tracks().iter().find(|set_up| set_up.track == usize::from(id.0))?;
        Some(set_up.transport.interleaved.map_or(0, |channels| channels.rtp))
    }

    fn media_transport(&self, tracks: usize, udp: bool) -> Option<MediaTransport> {
        if !udp {
            return Some(MediaTransport::Interleaved);
        }
        let target = |track: usize| {
            let set_up = self.machine.tracks().iter().find(|set_up| set_up.track == track)?;
            let ports = set_up.transport.client_port?;
            let at = |port| SocketAddr::new(self.record.peer.ip(), port);
            Some(UdpTarget { rtp: at(ports.rtp), rtcp: at(ports.rtcp) })
        };
        let sockets = self.local.sockets(self.connection.accepted.is_encrypted)?.clone();
        Some(MediaTransport::Udp { targets: (0..tracks).map(target).collect(), outbox: UdpOutbox::new(sockets) })
    }

    pub(super) fn uses_udp(&self) -> bool {
        self.machine.tracks().iter().any(|track| track.transport.interleaved.is_none())
    }

    pub(super) fn transport(&self) -> &'static str {
        self.record.details.transport.lock().unwrap_or("none")
    }
}

/// Returns the unspecified address of the client's address family, for use in SDP.
fn unspecified(peer: IpAddr) -> IpAddr {
    if peer.to_canonical().is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() }
}
