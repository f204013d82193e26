//! Ports for the protocols that cluster tests enable on demand.

use crate::ports;

/// Ports for HLS, WebRTC and RTSP over UDP.
#[derive(Clone, Copy, Debug)]
pub(super) struct OptionalPorts {
    pub(super) hls: u16,
    /// WebRTC signalling.
    pub(super) webrtc: u16,
    /// WebRTC media.
    pub(super) ice: u16,
    /// RTP. RTCP uses the next port.
    rtp: u16,
}

impl OptionalPorts {
    /// Allocates free ports.
    pub(super) fn free() -> Self {
        Self { hls: ports::tcp(), webrtc: ports::tcp(), ice: ports::udp(), rtp: ports::udp_pair() }
    }

    /// Environment variables that enable these protocols, overriding the file.
    pub(super) fn variables(self) -> [(&'static str, String); 10] {
        let at = |port: u16| format!("127.0.0.1:{port}");
        [
            ("WEFT_HLS", "yes".to_owned()),
            ("WEFT_HLSADDRESS", at(self.hls)),
            ("WEFT_WEBRTC", "yes".to_owned()),
            ("WEFT_WEBRTCADDRESS", at(self.webrtc)),
            ("WEFT_WEBRTCLOCALUDPADDRESS", at(self.ice)),
            ("WEFT_WEBRTCIPSFROMINTERFACES", "no".to_owned()),
            ("WEFT_WEBRTCADDITIONALHOSTS", "127.0.0.1".to_owned()),
            ("WEFT_RTSPTRANSPORTS", "tcp,udp".to_owned()),
            ("WEFT_RTPADDRESS", at(self.rtp)),
            ("WEFT_RTCPADDRESS", at(self.rtp + 1)),
        ]
    }
}
