//! The WebRTC server's settings.

use std::sync::Arc;
use std::time;

use weft_config::KeySet;
use weft_config::protocols::hls;
use weft_config::protocols::webrtc::{IceServer, SECTION};
use weft_proto::webrtc::answer::Candidate;
use weft_serve::server::Sockets;
use weft_web::PortRules;

use super::host_candidates::HostCandidates;

/// The server's settings.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The pages and proxies that the port trusts.
    pub(super) rules: Arc<PortRules>,
    /// Whether the console's streams, snapshots and camera controls follow this port's rules, because HLS is off.
    pub(super) serves_console: bool,
    /// The inputs for gathering `candidates`.
    pub(super) hosts: HostCandidates,
    /// This node's host candidates, best first.
    pub(super) candidates: Vec<Candidate>,
    /// STUN and TURN servers; none while the server is off.
    pub(super) ice_servers: Vec<IceServer>,
    /// Timeout for gathering candidates from those servers.
    pub(super) gather_timeout: time::Duration,
    /// How long ICE and DTLS may take.
    pub(super) handshake_timeout: time::Duration,
    /// How long to wait for all of a publisher's tracks after the handshake.
    pub(super) track_timeout: time::Duration,
}

impl Settings {
    pub(super) fn of(keys: &KeySet, sockets: &Sockets) -> Self {
        let hosts = HostCandidates {
            udp: sockets.local_addr("webrtcLocalUDPAddress"),
            tcp: sockets.local_addr("webrtcLocalTCPAddress"),
            ips_from_interfaces: keys.bool("webrtcIPsFromInterfaces"),
            interfaces: keys.texts("webrtcIPsFromInterfacesList"),
            excluded_interfaces: keys.texts("webrtcIPsFromInterfacesExcludeList"),
            additional_hosts: keys.texts("webrtcAdditionalHosts"),
        };
        let ice_servers = if SECTION.is_enabled(keys) { keys.records("webrtcICEServers2") } else { Default::default() };
        Self {
            rules: PortRules::of(keys, "webrtcAllowOrigins", sockets),
            serves_console: !hls::SECTION.is_enabled(keys),
            candidates: hosts.gather(true),
            hosts,
            ice_servers: ice_servers.iter().map(IceServer::of).collect(),
            gather_timeout: keys.duration("webrtcSTUNGatherTimeout"),
            handshake_timeout: keys.duration("webrtcHandshakeTimeout"),
            track_timeout: keys.duration("webrtcTrackGatherTimeout"),
        }
    }
}
