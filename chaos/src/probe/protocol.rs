//! The border between what is measured and how it travels. A protocol is two functions: one that opens a [`Sink`] to
//! publish into, one that opens a [`ReaderSession`] to read from. Everything else of it stays in its own module.

use std::io;
use std::net::UdpSocket;
use std::str::FromStr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::ProbeError;
use super::h264::Unit;
use super::hls::{self, HlsViewer};
use super::stream::Stream;
use super::trust::Trust;
use super::{aac, rtmp, rtsp, webrtc};

/// How media travels below the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Transport {
    /// In the protocol's own connection.
    #[default]
    Tcp,
    /// In datagrams beside it.
    Udp,
}

impl Transport {
    /// As the command line spells it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Tcp => "tcp",
            Self::Udp => "udp",
        }
    }
}

/// What a reader says of what it gets. Only over WebRTC there is a difference.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RtcpMode {
    /// As browsers: reports, when all packets came, and which are missing.
    #[default]
    AsBrowsers,
    /// Reports only.
    Plain,
}

/// Takes the units of one publisher to a server. Calls block; an error ends the publisher.
pub trait Sink: Send {
    /// Sends one video unit; `pts` counts 90 kHz ticks.
    fn video(&mut self, unit: &Unit<'_>, pts: u64) -> io::Result<()>;

    /// Sends one frame of [`Self::sound`]; `pts` counts samples.
    fn audio(&mut self, frame: &[u8], pts: u64) -> io::Result<()>;

    /// What it takes for sound.
    fn sound(&self) -> SilentAudio {
        SilentAudio { frame: &aac::SILENCE, samples: aac::FRAME_SAMPLES }
    }

    /// Whether the next unit should be a random access point: readers have asked for one since this was last called.
    fn wants_key(&mut self) -> bool {
        false
    }

    /// Called about once a second: reports, keepalives, and reading what the server says.
    fn maintain(&mut self, now_ns: u64) -> io::Result<()>;
}

/// Silence at 48 kHz.
#[derive(Clone, Copy, Debug)]
pub struct SilentAudio {
    /// One frame.
    pub frame: &'static [u8],
    /// Its samples.
    pub samples: u32,
}

/// What [`publish`] needs to describe a stream.
#[derive(Clone, Copy, Debug)]
pub struct StreamParams<'a> {
    /// H.264 sequence parameter set.
    pub sps: &'a [u8],
    /// H.264 picture parameter set.
    pub pps: &'a [u8],
    /// Whether there is an audio track.
    pub audio: bool,
}

/// One reader's session at a server: media flows from now on.
#[derive(Debug)]
pub struct ReaderSession {
    /// When the first request was written.
    pub asked_ns: u64,
    /// When the server had agreed to play: what was sent later is live to this reader.
    pub joined_ns: u64,
    /// The protocol's connection; datagrams may do without.
    pub control: Option<Stream>,
    /// What keeps the session open, if anything is needed.
    pub keepalive: Option<Keepalive>,
    /// Where media comes from.
    pub media: MediaTransport,
}

/// Where a reader finds its packets.
#[derive(Debug)]
pub enum MediaTransport {
    /// RTP packets behind `$` headers in the control connection.
    Interleaved {
        /// Channel of the video packets.
        video: u8,
        /// Channel of the audio packets.
        audio: Option<u8>,
        /// What arrived together with the last answer.
        early: Vec<u8>,
    },
    /// Parts of HLS segments over the control connection, each asked for.
    Parts(Box<HlsViewer>),
    /// RTP packets in datagrams.
    Datagrams {
        /// Socket of the video packets, and the one of its reports.
        video: (UdpSocket, UdpSocket),
        /// The same for audio.
        audio: Option<(UdpSocket, UdpSocket)>,
    },
    /// Encrypted packets, reports and checks in the datagrams of one socket.
    Srtp(Box<webrtc::WhepReader>),
    /// RTMP messages in the control connection.
    Messages {
        /// Where the connection stands.
        parser: Box<rtmp::ChunkParser>,
        /// What arrived together with the last answer.
        early: Vec<u8>,
        /// Bytes received before that.
        received: u64,
    },
}

/// A request to be repeated on the control connection.
#[derive(Debug)]
pub struct Keepalive {
    /// The request without its number.
    pub request: Box<str>,
    /// The next number.
    pub number: u32,
    /// How often, in nanoseconds.
    pub every_ns: u64,
}

impl Keepalive {
    /// The next request, complete.
    pub fn renew(&mut self) -> String {
        self.number += 1;
        format!("{}CSeq: {}\r\n\r\n", self.request, self.number)
    }
}

/// Begins to publish at `url`.
pub fn publish(url: &Url, transport: Transport, offer: StreamParams<'_>) -> Result<Box<dyn Sink>, ProbeError> {
    let transport = url.transport.unwrap_or(transport);
    match url.scheme {
        Scheme::Rtsp => Ok(Box::new(rtsp::record(&url.plain(), transport, offer)?)),
        Scheme::Http => Err(ProbeError::Url { url: url.to_string(), reason: "cannot publish to an HLS URL" }),
        Scheme::Rtmp => Ok(Box::new(rtmp::record(url, offer)?)),
        Scheme::Webrtc => Ok(Box::new(webrtc::record(url, offer)?)),
    }
}

/// Begins to read from `url`.
pub fn read(url: &Url, transport: Transport, rtcp: RtcpMode) -> Result<ReaderSession, ProbeError> {
    let transport = url.transport.unwrap_or(transport);
    match url.scheme {
        Scheme::Rtsp => rtsp::play(&url.plain(), transport),
        Scheme::Http => hls::watch(url),
        Scheme::Rtmp => rtmp::play(url),
        Scheme::Webrtc => webrtc::play(url, rtcp),
    }
}

/// The protocols we speak.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// RTSP 1.0 (RFC 2326).
    Rtsp,
    /// RTMP 1.0, over TCP only.
    Rtmp,
    /// HLS with parts (RFC 8216bis), read only.
    Http,
    /// WebRTC by WHEP and WHIP (RFC 9725), over HTTP.
    Webrtc,
}

impl Scheme {
    const ALL: [Self; 4] = [Self::Rtsp, Self::Rtmp, Self::Http, Self::Webrtc];

    /// As it stands in a URL.
    const fn prefix(self) -> &'static str {
        match self {
            Self::Rtsp => "rtsp://",
            Self::Rtmp => "rtmp://",
            Self::Http => "http://",
            Self::Webrtc => "whep://",
        }
    }

    /// The port of URLs without one.
    const fn port(self, is_encrypted: bool) -> u16 {
        match self {
            Self::Rtsp if is_encrypted => 322,
            _ if is_encrypted => 443,
            Self::Rtsp => 554,
            Self::Rtmp => 1935,
            Self::Http | Self::Webrtc => 80,
        }
    }
}

/// Where a stream is: `rtsp://user:password@host:port/path?query`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Url {
    /// The protocol.
    pub scheme: Scheme,
    /// How its media travels, where the URL says it.
    pub transport: Option<Transport>,
    /// `user:password`, as given.
    pub user: Option<String>,
    /// Sent where there is no user.
    pub token: Option<String>,
    /// Whom to trust, if the scheme ends in `s`.
    pub tls: Option<Trust>,
    /// Host and port, ready to dial.
    pub authority: String,
    /// The path without its leading slash.
    pub path: String,
    /// With its question mark; empty if there is none.
    pub query: String,
}

impl Url {
    /// As it stands in requests: how media travels is said elsewhere in them.
    fn plain(&self) -> Self {
        Self { transport: None, ..self.clone() }
    }

    /// The header lines that every HTTP request has.
    pub(crate) fn http_headers(&self) -> String {
        let authorization = match (&self.user, &self.token) {
            (Some(user), _) => format!("Authorization: Basic {}\r\n", rtsp::base64(user.as_bytes())),
            (None, Some(token)) => format!("Authorization: Bearer {token}\r\n"),
            (None, None) => String::new(),
        };
        format!("Host: {}\r\nUser-Agent: weft-chaos\r\n{authorization}", self.authority)
    }

    /// The query with the credentials for which RTSP or RTMP has no other place.
    pub(super) fn query_with_credentials(&self) -> String {
        const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
        let escape = |text| utf8_percent_encode(text, RESERVED);
        let added = match (self.user.as_ref().and_then(|user| user.split_once(':')), &self.token) {
            (Some((name, password)), _) if self.scheme == Scheme::Rtmp => {
                format!("user={}&pass={}", escape(name), escape(password))
            }
            (None, Some(token)) => format!("jwt={}", escape(token)),
            _ => return self.query.clone(),
        };
        format!("{}{}{added}", self.query, if self.query.is_empty() { '?' } else { '&' })
    }

    /// The URL of stream number `index` out of `count`: itself when it is the only one.
    #[must_use]
    pub fn numbered(&self, index: u32, count: u32) -> Self {
        match count {
            0 | 1 => self.clone(),
            _ => Self { path: format!("{}-{index}", self.path), ..self.clone() },
        }
    }
}

/// Without user and password.
impl std::fmt::Display for Url {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let prefix = match self.transport {
            Some(Transport::Tcp) => "rtspt://",
            Some(Transport::Udp) => "rtspu://",
            None => self.scheme.prefix(),
        };
        let prefix = if self.tls.is_some() { &prefix.replace("://", "s://") } else { prefix };
        write!(f, "{prefix}{}/{}{}", self.authority, self.path, self.query)
    }
}

impl FromStr for Url {
    type Err = ProbeError;

    fn from_str(url: &str) -> Result<Self, ProbeError> {
        let wrong = |reason| ProbeError::Url { url: url.to_owned(), reason };
        let encrypted =
            url.split_once("s://").filter(|(name, _)| ["rtsp", "rtmp", "http", "whip", "whep"].contains(name));
        let tls = encrypted.map(|_| Trust::default());
        let url = encrypted.map_or_else(|| url.to_owned(), |(name, rest)| format!("{name}://{rest}"));
        // As GStreamer writes them.
        let told = [("rtspt://", Transport::Tcp), ("rtspu://", Transport::Udp)];
        let told = told.into_iter().map(|(prefix, transport)| (prefix, Scheme::Rtsp, Some(transport)));
        // Which of both is a matter of what is done with it.
        let whip = std::iter::once(("whip://", Scheme::Webrtc, None));
        let mut known = Scheme::ALL.into_iter().map(|scheme| (scheme.prefix(), scheme, None)).chain(told).chain(whip);
        let found = known.find_map(|(prefix, scheme, transport)| Some((scheme, transport, url.strip_prefix(prefix)?)));
        let (scheme, transport, rest) = found.ok_or_else(|| {
            wrong("the URL must start with rtsp(s)://, rtmp(s)://, whip(s)://, whep(s):// or http(s)://")
        })?;
        let (authority, path) = rest.split_once('/').ok_or_else(|| wrong("a path is missing"))?;
        let (user, host) = match authority.rsplit_once('@') {
            Some((user, host)) => (Some(user.to_owned()), host),
            None => (None, authority),
        };
        let (path, query) = path.split_at(path.find('?').unwrap_or(path.len()));
        // Streams are numbered by their paths.
        let path = match scheme {
            Scheme::Http => path.strip_suffix("/index.m3u8").unwrap_or(path),
            Scheme::Webrtc => path.strip_suffix("/whep").or(path.strip_suffix("/whip")).unwrap_or(path),
            Scheme::Rtsp | Scheme::Rtmp => path,
        };
        if host.is_empty() || path.is_empty() {
            return Err(wrong("host or path is missing"));
        }
        let has_port = host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        let authority = if has_port { host.to_owned() } else { format!("{host}:{}", scheme.port(tls.is_some())) };
        Ok(Self {
            scheme,
            transport,
            user,
            token: None,
            tls,
            authority,
            path: path.to_owned(),
            query: query.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_come_apart_and_hide_secrets() {
        let url: Url = "rtsp://me:se@cret@[::1]:8554/cam/front?x=1".parse().unwrap();
        assert_eq!(url.user.as_deref(), Some("me:se@cret"));
        assert_eq!(
            (url.authority.as_str(), url.path.as_str(), url.query.as_str()),
            ("[::1]:8554", "cam/front", "?x=1")
        );
        assert_eq!(url.numbered(2, 3).to_string(), "rtsp://[::1]:8554/cam/front-2?x=1");
        assert_eq!(url.numbered(0, 1), url);
    }

    #[test]
    fn urls_that_name_nothing_are_refused() {
        for url in ["ftp://a/b", "rtsp://a", "rtsp:///b", "rtsp://a/"] {
            assert!(url.parse::<Url>().is_err(), "{url}");
        }
        assert_eq!("rtsp://a/b".parse::<Url>().unwrap().authority, "a:554");
        let url: Url = "http://a:8888/cam/front/index.m3u8".parse().unwrap();
        assert_eq!((url.authority.as_str(), url.numbered(1, 2).path.as_str()), ("a:8888", "cam/front-1"));
        let url: Url = "rtspu://a/b".parse().unwrap();
        assert_eq!((url.transport, url.to_string().as_str()), (Some(Transport::Udp), "rtspu://a:554/b"));
        for url in ["whep://a:8889/cam/front", "whip://a:8889/cam/front/whip", "whep://a:8889/cam/front/whep"] {
            assert_eq!(url.parse::<Url>().unwrap().to_string(), "whep://a:8889/cam/front");
        }
        assert_eq!("rtmp://a/b/c".parse::<Url>().unwrap().to_string(), "rtmp://a:1935/b/c");
    }
}
