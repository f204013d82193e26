//! An established reader session, as each protocol hands it to a reader.

use std::net::UdpSocket;

use super::hls::HlsViewer;
use super::stream::Stream;
use super::{moq, rtmp, srt, webrtc};

/// An established reader session, ready to receive media.
#[derive(Debug)]
pub struct ReaderSession {
    /// When the first request was written.
    pub requested_ns: u64,
    /// When the server accepted the play request. Frames sent after this count as live.
    pub joined_ns: u64,
    /// The protocol's TCP connection, if it has one.
    pub control: Option<Stream>,
    /// The request that keeps the session alive, if one is needed.
    pub keepalive: Option<Keepalive>,
    /// The transport on which media arrives.
    pub media: MediaTransport,
}

/// The way in which a reader receives its media.
#[derive(Debug)]
pub enum MediaTransport {
    /// RTP packets interleaved in the control connection with `$` framing.
    Interleaved {
        /// Channel of the video packets.
        video: u8,
        /// Channel of the audio packets.
        audio: Option<u8>,
        /// Bytes that arrived together with the last response.
        early: Vec<u8>,
    },
    /// HLS parts, each requested over the control connection.
    Parts(Box<HlsViewer>),
    /// RTP packets in datagrams.
    Datagrams {
        /// The RTP and RTCP sockets for video.
        video: (UdpSocket, UdpSocket),
        /// The RTP and RTCP sockets for audio.
        audio: Option<(UdpSocket, UdpSocket)>,
    },
    /// SRTP, SRTCP and ICE checks, multiplexed on one UDP socket.
    Srtp(Box<webrtc::WhepReader>),
    /// MPEG-TS over SRT.
    Srt(Box<srt::SrtReader>),
    /// MP4 fragments over MoQ, which another thread receives.
    Moq(moq::MoqReader),
    /// RTMP messages in the control connection.
    Messages {
        /// The connection's chunk parser.
        parser: Box<rtmp::ChunkParser>,
        /// Bytes that arrived together with the last response.
        early: Vec<u8>,
        /// Number of bytes received before `early`.
        received: u64,
    },
}

/// A request to be repeated on the control connection.
#[derive(Debug)]
pub struct Keepalive {
    /// The request without its CSeq header.
    pub request: Box<str>,
    /// The most recently used CSeq.
    pub number: u32,
    /// Interval between keepalives in nanoseconds.
    pub every_ns: u64,
}

impl Keepalive {
    /// Returns the next request, including its CSeq header.
    pub fn renew(&mut self) -> String {
        self.number += 1;
        format!("{}CSeq: {}\r\n\r\n", self.request, self.number)
    }
}
