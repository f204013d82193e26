//! The RTSP server's settings.

use std::net::SocketAddr;

use weft_config::Config;
use weft_config::value::Ipv4Range;
use weft_onvif::PushReceiver;
use weft_serve::server::Sockets;

/// The server's settings.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Whether clients may use interleaved TCP.
    pub(super) tcp: bool,
    /// Whether clients may use unicast UDP.
    pub(super) udp: bool,
    /// Whether clients may use multicast.
    pub(super) multicast: bool,
    /// Whether Basic authentication is offered.
    pub(super) basic: bool,
    /// Whether Digest authentication is offered.
    pub(super) digest: bool,
    /// The address range for multicast groups.
    pub(super) multicast_groups: Ipv4Range,
    /// The multicast RTP port. RTCP uses the next port.
    pub(super) multicast_rtp_port: u16,
    /// The maximum RTP packet size in bytes, including the header.
    pub(super) packet_bytes_max: usize,
    /// Where cameras may push their events.
    pub(super) event_address: Option<SocketAddr>,
}

impl Settings {
    pub(super) fn of(config: &Config, sockets: &Sockets) -> Self {
        let keys = &config.protocol_keys;
        Self {
            tcp: keys.lists("rtspTransports", "tcp"),
            udp: keys.lists("rtspTransports", "udp"),
            multicast: keys.lists("rtspTransports", "multicast"),
            basic: keys.lists("rtspAuthMethods", "basic"),
            digest: keys.lists("rtspAuthMethods", "digest"),
            multicast_groups: keys.multicast("multicastIPRange"),
            multicast_rtp_port: keys.port("multicastRTPPort"),
            packet_bytes_max: config.udp_max_payload_size,
            event_address: sockets.local_addr(PushReceiver::KEY),
        }
    }
}
