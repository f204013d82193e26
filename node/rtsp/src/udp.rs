//! Routes datagrams from the RTP and RTCP ports to sessions.

use std::net::SocketAddr;

use weft_serve::io::worker::udp::UdpRouter;

/// One of the two ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PortKind {
    Rtp,
    Rtcp,
}

/// The track and the port that a client's address was set up for.
pub(super) type TrackPort = (usize, PortKind);

/// A router for each port.
#[derive(Debug, Default)]
pub(super) struct RtspRouters {
    rtp: UdpRouter<TrackPort>,
    rtcp: UdpRouter<TrackPort>,
}

impl RtspRouters {
    pub(super) const fn of(&self, port: PortKind) -> &UdpRouter<TrackPort> {
        match port {
            PortKind::Rtp => &self.rtp,
            PortKind::Rtcp => &self.rtcp,
        }
    }

    /// Delivers a datagram to the sender's session, if there is one.
    pub(super) fn route(&self, port: PortKind, sender: SocketAddr, bytes: &[u8]) {
        let Some((inbox, tag)) = self.of(port).find(sender) else { return };
        match port {
            PortKind::Rtp => inbox.deliver_retained(tag, bytes),
            PortKind::Rtcp => inbox.deliver(tag, bytes),
        }
    }
}
