//! One module per protocol. None of them imports another.

pub mod hls;
pub mod rtmp;
pub mod rtsp;
pub mod socket_source;
pub mod srt;
pub mod webrtc;
