//! Stream URLs, which select a protocol and its transport.

use std::str::FromStr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::trust::Trust;
use super::{ProbeError, rtsp};

/// The transport that carries the media.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Transport {
    /// Media is sent over the protocol's TCP connection.
    #[default]
    Tcp,
    /// Media is sent in separate UDP datagrams.
    Udp,
}

impl Transport {
    /// Returns the name used on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Tcp => "tcp",
            Self::Udp => "udp",
        }
    }
}

/// The supported protocols.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// RTSP 1.0 (RFC 2326).
    Rtsp,
    /// RTMP 1.0, over TCP only.
    Rtmp,
    /// Low-latency HLS (RFC 8216bis), for reading only.
    Http,
    /// WebRTC with WHEP or WHIP (RFC 9725) signalling over HTTP.
    Webrtc,
    /// SRT in live mode, as a caller.
    Srt,
    /// Media over QUIC without WebTransport, for reading only.
    Moq,
}

impl Scheme {
    const ALL: [Self; 6] = [Self::Rtsp, Self::Rtmp, Self::Http, Self::Webrtc, Self::Srt, Self::Moq];

    /// Returns the scheme's URL prefix.
    const fn prefix(self) -> &'static str {
        match self {
            Self::Rtsp => "rtsp://",
            Self::Rtmp => "rtmp://",
            Self::Http => "http://",
            Self::Webrtc => "whep://",
            Self::Srt => "srt://",
            Self::Moq => "moqt://",
        }
    }

    /// Returns the default port.
    const fn port(self, is_encrypted: bool) -> u16 {
        match self {
            Self::Rtsp if is_encrypted => 322,
            _ if is_encrypted => 443,
            Self::Rtsp => 554,
            Self::Rtmp => 1935,
            Self::Srt => 8890,
            Self::Moq => 443,
            Self::Http | Self::Webrtc => 80,
        }
    }
}

/// A stream URL, such as `rtsp://user:password@host:port/path?query`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Url {
    /// The protocol.
    pub scheme: Scheme,
    /// The media transport, if the scheme specifies one.
    pub transport: Option<Transport>,
    /// `user:password`, as given.
    pub user: Option<String>,
    /// An access token, sent only if there is no user.
    pub token: Option<String>,
    /// The certificates to trust, if the scheme uses TLS.
    pub tls: Option<Trust>,
    /// Host and port, ready to dial.
    pub authority: String,
    /// The path without its leading slash.
    pub path: String,
    /// The query including its leading `?`, or an empty string.
    pub query: String,
}

impl Url {
    /// Returns the URL as used in requests, without the transport, which is negotiated in headers.
    pub(super) fn plain(&self) -> Self {
        Self { transport: None, ..self.clone() }
    }

    /// Returns the header lines common to all HTTP requests.
    pub(crate) fn http_headers(&self) -> String {
        let authorization = match (&self.user, &self.token) {
            (Some(user), _) => format!("Authorization: Basic {}\r\n", rtsp::base64(user.as_bytes())),
            (None, Some(token)) => format!("Authorization: Bearer {token}\r\n"),
            (None, None) => String::new(),
        };
        format!("Host: {}\r\nUser-Agent: weft-chaos\r\n{authorization}", self.authority)
    }

    /// Returns the query with the credentials that RTSP, RTMP or MoQ cannot send any other way.
    pub(super) fn query_with_credentials(&self) -> String {
        const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
        let escape = |text| utf8_percent_encode(text, RESERVED);
        let added = match (self.user.as_ref().and_then(|user| user.split_once(':')), &self.token) {
            (Some((name, password)), _) if matches!(self.scheme, Scheme::Rtmp | Scheme::Moq) => {
                format!("user={}&pass={}", escape(name), escape(password))
            }
            (None, Some(token)) => format!("jwt={}", escape(token)),
            _ => return self.query.clone(),
        };
        format!("{}{}{added}", self.query, if self.query.is_empty() { '?' } else { '&' })
    }

    /// Returns the URL of stream `index` out of `count`. A single stream keeps the URL unchanged.
    #[must_use]
    pub fn numbered(&self, index: u32, count: u32) -> Self {
        match count {
            0 | 1 => self.clone(),
            _ => Self { path: format!("{}-{index}", self.path), ..self.clone() },
        }
    }
}

/// Formats the URL without the user and password.
impl std::fmt::Display for Url {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let prefix = match self.transport {
            Some(Transport::Tcp) => "rtspt://",
            Some(Transport::Udp) => "rtspu://",
            None => self.scheme.prefix(),
        };
        let has_suffix = self.tls.is_some() && self.scheme != Scheme::Moq;
        let prefix = if has_suffix { &prefix.replace("://", "s://") } else { prefix };
        write!(f, "{prefix}{}/{}{}", self.authority, self.path, self.query)
    }
}

impl FromStr for Url {
    type Err = ProbeError;

    fn from_str(url: &str) -> Result<Self, ProbeError> {
        let wrong = |reason| ProbeError::Url { url: url.to_owned(), reason };
        let encrypted =
            url.split_once("s://").filter(|(name, _)| ["rtsp", "rtmp", "http", "whip", "whep"].contains(name));
        let tls = (encrypted.is_some() || url.starts_with(Scheme::Moq.prefix())).then(Trust::default);
        let url = encrypted.map_or_else(|| url.to_owned(), |(name, rest)| format!("{name}://{rest}"));
        // These schemes follow GStreamer's convention.
        let explicit = [("rtspt://", Transport::Tcp), ("rtspu://", Transport::Udp)];
        let explicit = explicit.into_iter().map(|(prefix, transport)| (prefix, Scheme::Rtsp, Some(transport)));
        // whip:// and whep:// are interchangeable: the operation determines the endpoint.
        let whip = std::iter::once(("whip://", Scheme::Webrtc, None));
        let mut known =
            Scheme::ALL.into_iter().map(|scheme| (scheme.prefix(), scheme, None)).chain(explicit).chain(whip);
        let found = known.find_map(|(prefix, scheme, transport)| Some((scheme, transport, url.strip_prefix(prefix)?)));
        let (scheme, transport, rest) = found.ok_or_else(|| {
            wrong(
                "the URL must start with rtsp(s)://, rtmp(s)://, srt://, moqt://, whip(s)://, whep(s):// or http(s)://",
            )
        })?;
        let (authority, path) = rest.split_once('/').ok_or_else(|| wrong("a path is missing"))?;
        let (user, host) = match authority.rsplit_once('@') {
            Some((user, host)) => (Some(user.to_owned()), host),
            None => (None, authority),
        };
        let (path, query) = path.split_at(path.find('?').unwrap_or(path.len()));
        // Strip the suffix, because stream numbers are appended to the path.
        let path = match scheme {
            Scheme::Http => path.strip_suffix("/index.m3u8").unwrap_or(path),
            Scheme::Webrtc => path.strip_suffix("/whep").or(path.strip_suffix("/whip")).unwrap_or(path),
            Scheme::Rtsp | Scheme::Rtmp | Scheme::Srt | Scheme::Moq => path,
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
    fn parses_url_and_hides_credentials() {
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
    fn validates_and_normalizes_urls() {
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
        let url: Url = "moqt://a/b".parse().unwrap();
        assert_eq!((url.tls.is_some(), url.to_string().as_str()), (true, "moqt://a:443/b"));
    }
}
