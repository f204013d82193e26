//! The boundary between measurement and transport. Each protocol provides two functions: one opens a [`Sink`] for
//! publishing, the other a [`ReaderSession`] for reading. Everything else stays in the protocol's own module.

pub use super::session::{Keepalive, MediaTransport, ReaderSession};
pub use super::sink::{SilentAudio, Sink, StreamParams};
pub use super::url::{Scheme, Transport, Url};
pub use super::webrtc::RtcpMode;
use super::{ProbeError, hls, moq, rtmp, rtsp, srt, webrtc};

/// Starts publishing to `url`.
pub fn publish(url: &Url, transport: Transport, offer: StreamParams<'_>) -> Result<Box<dyn Sink>, ProbeError> {
    let transport = url.transport.unwrap_or(transport);
    match url.scheme {
        Scheme::Rtsp => Ok(Box::new(rtsp::record(&url.plain(), transport, offer)?)),
        Scheme::Http => Err(ProbeError::Url { url: url.to_string(), reason: "cannot publish to an HLS URL" }),
        Scheme::Rtmp => Ok(Box::new(rtmp::record(url, offer)?)),
        Scheme::Srt => Ok(Box::new(srt::record(url, offer)?)),
        Scheme::Webrtc => Ok(Box::new(webrtc::record(url, offer)?)),
        Scheme::Moq => Err(ProbeError::Url {
            url: url.to_string(),
            reason: "this tool only reads over MoQ; publish over RTSP, RTMP, SRT or WHIP, and give this URL to --read",
        }),
    }
}

/// Starts reading from `url`.
pub fn read(url: &Url, transport: Transport, rtcp: RtcpMode) -> Result<ReaderSession, ProbeError> {
    let transport = url.transport.unwrap_or(transport);
    match url.scheme {
        Scheme::Rtsp => rtsp::play(&url.plain(), transport),
        Scheme::Http => hls::watch(url),
        Scheme::Rtmp => rtmp::play(url),
        Scheme::Srt => srt::play(url),
        Scheme::Webrtc => webrtc::play(url, rtcp),
        Scheme::Moq => moq::play(url),
    }
}
