//! Weft's formats and protocols: the media model, bitstreams, RTP, RTSP, RTMP, SDP, MPEG-TS, fragmented MP4, HLS and
//! recordings.
//!
//! The crate is sans-IO: it opens no sockets, reads no files or clocks, and generates no random numbers. The caller
//! passes in [`time::Now`] and the received bytes. No network input can make it panic, loop forever or exceed
//! [`limits`].
//!
//! Modules, lowest layer first: [`time`], [`id`], [`limits`], [`bits`]; [`media`]; [`bitstream`]; [`opaque`]; [`rtp`];
//! [`sdp`]; [`rtsp`], [`rtmp`], [`srt`], [`ts`], [`mp4`], [`webrtc`]; [`hls`]; [`recording`], [`challenge`]; [`wire`], [`query`],
//! [`credentials`], [`id3`], [`misb`], [`onvif`] and [`websocket`], which depend only on the lowest layers.
#![forbid(unsafe_code)]

pub mod bits;
pub mod bitstream;
pub mod challenge;
pub mod credentials;
pub mod flv;
pub mod forwarded;
mod hex;
pub mod hls;
pub mod id;
pub mod id3;
pub mod limits;
pub mod media;
pub mod misb;
pub mod mp4;
pub mod onvif;
pub mod opaque;
pub mod query;
pub mod recording;
pub mod rtmp;
pub mod rtp;
pub mod rtsp;
pub mod sdp;
pub mod srt;
pub mod time;
pub mod ts;
pub mod webrtc;
pub mod websocket;
pub mod wire;
