//! The protocols of publishers and readers.

use serde::{Deserialize, Serialize};

/// The protocol that a client uses to connect to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Protocol {
    Rtsp,
    RtspUdp,
    Rtmp,
    Hls,
    Webrtc,
    Srt,
}

impl Protocol {
    pub(crate) const ALL: [Self; 6] = [Self::Rtsp, Self::RtspUdp, Self::Rtmp, Self::Hls, Self::Webrtc, Self::Srt];

    pub(crate) const fn title(self) -> &'static str {
        match self {
            Self::Rtsp => "RTSP",
            Self::RtspUdp => "RTSP/UDP",
            Self::Rtmp => "RTMP",
            Self::Hls => "HLS",
            Self::Webrtc => "WebRTC",
            Self::Srt => "SRT",
        }
    }
}
