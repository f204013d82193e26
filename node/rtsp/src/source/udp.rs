//! A source's UDP sockets: one unicast or multicast pair per track, with a sender filter.

use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::task::{Context, Poll};

use bytes::BytesMut;
use socket2::SockRef;
use tokio::io::ReadBuf;
use tokio::net::UdpSocket;
use weft_base::sys::socket::{ignore_icmp_errors, request_receive_buffer};
use weft_proto::rtsp::Ports;
use weft_serve::pull::SourceEnd;

use super::super::srtp::SrtpTracks;
use super::ingest::InboundPacket;
use super::multicast::{self, MulticastTarget};

/// Large enough for jumbo frames, like the server's own sockets.
const DATAGRAM_BYTES_MAX: usize = 9216;

/// The size of each chunk that datagrams are read into.
const CHUNK_BYTES: usize = 64 << 10;

/// The receive buffer size without `udpReadBufferSize`, large enough for a keyframe.
const RECEIVE_BUFFER_BYTES: usize = 1 << 20;

/// The maximum packets per batch, so that the RTSP connection is not starved.
const BATCH_MAX: usize = 256;

/// The number of port pairs to try.
const ATTEMPTS: u16 = 200;

/// An empty RTP packet and an empty report, for NAT hole punching.
const EMPTY_PACKET: [u8; 12] = [0x80, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
const EMPTY_REPORT: [u8; 8] = [0x80, 201, 0, 1, 0, 0, 0, 0];

/// The ports of all tracks.
pub(super) struct UdpReceiver {
    any_port: bool,
    receive_buffer_bytes: usize,
    pairs: Vec<TrackSockets>,
    buffer: BytesMut,
}

struct TrackSockets {
    section: usize,
    rtp: UdpSocket,
    rtcp: UdpSocket,
    from: Option<SenderFilter>,
    /// The multicast group, if any.
    group: Option<MulticastTarget>,
}

/// The allowed senders of a track.
#[derive(Clone, Copy)]
struct SenderFilter {
    /// The announced source and the server's address. Cameras behind NAT or with several interfaces may announce the
    /// wrong one.
    addresses: [IpAddr; 2],
    /// `None` if the server did not announce its ports.
    ports: Option<Ports>,
}

impl UdpReceiver {
    /// `any_port`: whether packets may come from any port of the server.
    pub(super) fn new(any_port: bool, receive_buffer_bytes: Option<usize>) -> Self {
        let receive_buffer_bytes = receive_buffer_bytes.unwrap_or(RECEIVE_BUFFER_BYTES);
        Self { any_port, receive_buffer_bytes, pairs: Vec::new(), buffer: BytesMut::new() }
    }

    /// Binds a pair for a section: an even port and the next (RFC 3550 section 11).
    pub(super) fn bind(
        &mut self,
        section: usize,
        address: IpAddr,
        (first, last): (u16, u16),
    ) -> Result<Ports, SourceEnd> {
        let pairs = (last.saturating_sub(first) / 2).max(1);
        let start = super::super::session::random_u32() as u16 % pairs;
        for attempt in 0..ATTEMPTS.min(pairs) {
            let port = (first + first % 2).saturating_add((start + attempt) % pairs * 2);
            if port >= last {
                continue;
            }
            if let (Ok(rtp), Ok(rtcp)) = (socket(address, port), socket(address, port + 1)) {
                self.add(TrackSockets { section, rtp, rtcp, from: None, group: None });
                return Ok(Ports { rtp: port, rtcp: port + 1 });
            }
        }
        Err(SourceEnd::Server(format!("no pair of UDP ports is free between {first} and {last}")))
    }

    /// Joins a group for a section and accepts packets from `from`. Source ports are not announced for multicast.
    pub(super) fn join(&mut self, section: usize, group: MulticastTarget, from: [IpAddr; 2]) -> Result<(), SourceEnd> {
        let (rtp, rtcp) = group.join().map_err(|error| multicast::failed(&group, &error))?;
        let from = Some(SenderFilter { addresses: from.map(|address| address.to_canonical()), ports: None });
        self.add(TrackSockets { section, rtp, rtcp, from, group: Some(group) });
        Ok(())
    }

    fn add(&mut self, pair: TrackSockets) {
        // The system may grant a smaller buffer.
        let _ = request_receive_buffer(&SockRef::from(&pair.rtp), self.receive_buffer_bytes);
        self.pairs.push(pair);
    }

    /// Sets the allowed senders for the most recently bound pair.
    pub(super) fn expect(&mut self, from: [IpAddr; 2], ports: Option<Ports>) -> Result<(), SourceEnd> {
        if ports.is_none() && !self.any_port {
            let why =
                "the server did not announce its UDP ports; set `rtspAnyPort: yes` to accept packets from any port";
            return Err(SourceEnd::Server(why.into()));
        }
        if let Some(pair) = self.pairs.last_mut() {
            pair.from = Some(SenderFilter { addresses: from.map(|address| address.to_canonical()), ports });
        }
        Ok(())
    }

    /// Opens NAT bindings to the server.
    pub(super) async fn punch_holes(&self, srtp: &mut SrtpTracks) {
        for TrackSockets { section, rtp, rtcp, from, .. } in &self.pairs {
            if let Some(SenderFilter { addresses: [address, _], ports: Some(ports) }) = from {
                let mut packet = Vec::new();
                match srtp.sender(*section) {
                    Some(sender) => _ = sender.protect_rtp(&EMPTY_PACKET, &mut packet),
                    None => packet.extend(EMPTY_PACKET),
                }
                let report = srtp.protect_rtcp(*section, EMPTY_REPORT.into()).unwrap_or_default();
                // Hole punching is best effort.
                let _ = rtp.send_to(&packet, (*address, ports.rtp)).await;
                let _ = rtcp.send_to(&report, (*address, ports.rtcp)).await;
            }
        }
    }

    /// Sends a report about a section.
    pub(super) fn report(&self, section: usize, packet: &[u8]) {
        let pair = self.pairs.iter().find(|pair| pair.section == section);
        let to = |TrackSockets { from, group, .. }: &TrackSockets| match (group, from) {
            // Reports go to the whole group (RFC 3550 section 6.2).
            (Some(group), _) => Some(SocketAddr::new(group.address, group.ports.rtcp)),
            (None, Some(SenderFilter { addresses: [address, _], ports: Some(ports) })) => {
                Some(SocketAddr::new(*address, ports.rtcp))
            }
            _ => None,
        };
        if let Some((pair, to)) = pair.and_then(|pair| Some((pair, to(pair)?))) {
            // Reports may be lost.
            let _ = pair.rtcp.try_send_to(packet, to);
        }
    }

    /// Waits for packets and appends all available ones.
    pub(super) async fn receive(&mut self, inbound: &mut Vec<InboundPacket>) {
        poll_fn(|cx| self.poll_receive(cx, inbound)).await;
    }

    fn poll_receive(&mut self, cx: &mut Context<'_>, inbound: &mut Vec<InboundPacket>) -> Poll<()> {
        for TrackSockets { section, rtp, rtcp, from, .. } in &self.pairs {
            for (socket, is_rtcp) in [(rtp, false), (rtcp, true)] {
                while inbound.len() < BATCH_MAX {
                    let received = poll_datagram(socket, &mut self.buffer, cx);
                    let Poll::Ready(received) = received else { break };
                    // Errors stem from earlier sends, when the server's port was briefly closed.
                    let Ok((sender, bytes)) = received else { continue };
                    if from.is_some_and(|from| from.is(sender, is_rtcp, self.any_port)) {
                        inbound.push(InboundPacket { section: *section, is_rtcp, bytes });
                    }
                }
            }
        }
        if inbound.is_empty() { Poll::Pending } else { Poll::Ready(()) }
    }
}

impl SenderFilter {
    fn is(self, sender: SocketAddr, is_rtcp: bool, any_port: bool) -> bool {
        let port = self.ports.map(|ports| if is_rtcp { ports.rtcp } else { ports.rtp });
        self.addresses.contains(&sender.ip().to_canonical())
            && (any_port || port.is_none_or(|port| port == sender.port()))
    }
}

/// Reads one datagram into the rest of the current chunk.
fn poll_datagram(
    socket: &UdpSocket,
    buffer: &mut BytesMut,
    cx: &mut Context<'_>,
) -> Poll<io::Result<(SocketAddr, bytes::Bytes)>> {
    if buffer.len() < DATAGRAM_BYTES_MAX {
        *buffer = BytesMut::zeroed(CHUNK_BYTES);
    }
    let mut target = ReadBuf::new(&mut buffer[..DATAGRAM_BYTES_MAX]);
    let received = std::task::ready!(socket.poll_recv_from(cx, &mut target));
    let count = target.filled().len();
    Poll::Ready(received.map(|sender| (sender, buffer.split_to(count).freeze())))
}

fn socket(address: IpAddr, port: u16) -> io::Result<UdpSocket> {
    adopt(std::net::UdpSocket::bind((address, port))?)
}

/// Configures a socket for receiving media.
pub(super) fn adopt(socket: std::net::UdpSocket) -> io::Result<UdpSocket> {
    ignore_icmp_errors(&socket)?;
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn receive_buffer_has_the_configured_size() {
        let mut receiver = UdpReceiver::new(false, Some(30_000));
        receiver.bind(0, [127, 0, 0, 1].into(), (32768, 60999)).unwrap();
        let granted = SockRef::from(&receiver.pairs[0].rtp).recv_buffer_size().unwrap();
        // Linux doubles the size.
        assert!((30_000..=60_000).contains(&granted), "{granted}");
    }

    #[tokio::test]
    async fn unknown_senders_are_ignored() {
        let home: IpAddr = [127, 0, 0, 1].into();
        let mut datagrams = UdpReceiver::new(false, None);
        let ports = datagrams.bind(3, home, (32768, 60999)).unwrap();
        assert!(ports.rtp.is_multiple_of(2) && ports.rtcp == ports.rtp + 1);
        let (server, stranger) = (UdpSocket::bind((home, 0)).await.unwrap(), UdpSocket::bind((home, 0)).await.unwrap());
        let port = server.local_addr().unwrap().port();
        assert!(datagrams.expect([home; 2], None).is_err());
        datagrams.expect([home; 2], Some(Ports { rtp: port, rtcp: port })).unwrap();
        stranger.send_to(b"no", (home, ports.rtp)).await.unwrap();
        server.send_to(b"yes", (home, ports.rtp)).await.unwrap();
        let mut inbound = Vec::new();
        datagrams.receive(&mut inbound).await;
        let inbound: Vec<_> =
            inbound.iter().map(|inbound| (inbound.section, inbound.is_rtcp, &inbound.bytes[..])).collect();
        assert_eq!(inbound, [(3, false, &b"yes"[..])]);
    }
}
