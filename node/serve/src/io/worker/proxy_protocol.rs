//! The PROXY protocol (HAProxy's `proxy-protocol.txt`, versions 1 and 2): a trusted proxy prefixes a connection with
//! the client's address.
//!
//! Exactly the header is consumed, so TLS, RTMP or RTSP sees the bytes that the client sent. A trusted peer that sends
//! no header is treated as the client, unless the header is required.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ppp::{v1, v2};
use tokio::io::{AsyncReadExt, Interest};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tracing::warn;
use weft_config::network::{IpRange, PRIVATE_CLIENT, UNKNOWN_CLIENT};
use weft_config::section::{ProxyHeader, TrustedProxies};

use crate::limits::{HANDSHAKE_TIMEOUT, PROXY_HEADER_BYTES_MAX};

/// The longest header of version 1 (section 2.1).
const LINE_BYTES_MAX: usize = 107;

const LINE_PREFIX: &[u8] = b"PROXY ";

/// The pause while only a part of a prefix has arrived. The socket stays readable, so there is no event to wait for.
const PEEK_INTERVAL: Duration = Duration::from_millis(10);

/// A server's trusted proxies, until the next reload.
#[derive(Debug, Default)]
pub(crate) struct ProxyRules {
    pub(crate) ranges: Vec<IpRange>,
    /// The key and its value; `None` if the server has no PROXY protocol.
    header: Option<(&'static str, ProxyHeader)>,
    has_warned: AtomicBool,
}

#[derive(Clone, Copy)]
enum HeaderVersion {
    Line,
    Block,
}

impl ProxyRules {
    pub(crate) fn new(proxies: TrustedProxies) -> Self {
        Self { ranges: proxies.ranges.unwrap_or_default(), header: proxies.header, has_warned: AtomicBool::new(false) }
    }

    pub(crate) fn trusts(&self, peer: SocketAddr) -> bool {
        self.ranges.iter().any(|range| range.contains(peer.ip()))
    }

    /// Returns the client's address: the one in the PROXY header if `peer` is trusted, otherwise `peer`.
    ///
    /// # Errors
    /// If the header is missing but required, or is truncated, too slow or malformed.
    pub(crate) async fn client(&self, stream: &mut TcpStream, peer: SocketAddr) -> io::Result<SocketAddr> {
        let Some((key, header)) = self.header.filter(|_| self.trusts(peer)) else { return Ok(peer) };
        let read = async {
            match peek_version(stream).await? {
                None if header == ProxyHeader::Never => Ok(None),
                Some(_) if header == ProxyHeader::Never => {
                    if !self.has_warned.swap(true, Ordering::Relaxed) {
                        warn!(%peer, "a connection from a trusted proxy began with a PROXY header, but `{key}` is `never`");
                    }
                    Ok(None)
                }
                Some(HeaderVersion::Line) => line(stream).await,
                Some(HeaderVersion::Block) => block(stream).await,
                None => self.without_header(peer, key, header).map(|()| None),
            }
        };
        let parsed = timeout(HANDSHAKE_TIMEOUT, read).await.map_err(|_| io::ErrorKind::TimedOut)??;
        let Some(client) = parsed else { return Ok(SocketAddr::new(peer.ip().to_canonical(), peer.port())) };
        // A forwarded loopback address may belong to another machine.
        let address = Some(client.ip().to_canonical()).filter(|address| !address.is_loopback());
        Ok(SocketAddr::new(address.unwrap_or(PRIVATE_CLIENT), client.port()))
    }

    fn without_header(&self, peer: SocketAddr, key: &str, header: ProxyHeader) -> io::Result<()> {
        let is_first = !self.has_warned.swap(true, Ordering::Relaxed);
        if header == ProxyHeader::Required {
            if is_first {
                warn!(%peer, "a trusted proxy sent no PROXY header, which `{key}` requires: connection closed");
            }
            return Err(invalid("it is missing"));
        }
        if is_first {
            warn!(
                %peer,
                "a trusted proxy sent no PROXY header, so its clients could send their own and claim any address: set \
                 `{key}` to `required` or `never`"
            );
        }
        Ok(())
    }
}

/// Compares the first bytes with the whole prefix of each version, without consuming them.
async fn peek_version(stream: &TcpStream) -> io::Result<Option<HeaderVersion>> {
    let versions = [(LINE_PREFIX, HeaderVersion::Line), (v2::PROTOCOL_PREFIX, HeaderVersion::Block)];
    let mut buffer = [0; v2::PROTOCOL_PREFIX.len()];
    loop {
        let is_closed = stream.ready(Interest::READABLE).await?.is_read_closed();
        let count = stream.peek(&mut buffer).await?;
        let first = &buffer[..count];
        if let Some((_, version)) = versions.iter().find(|(prefix, _)| first.starts_with(prefix)) {
            return Ok(Some(*version));
        }
        if !versions.iter().any(|(prefix, _)| prefix.starts_with(first)) {
            return Ok(None);
        }
        // A health check connects and hangs up.
        if is_closed || first.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        tokio::time::sleep(PEEK_INTERVAL).await;
    }
}

/// Version 1: a text line, read byte by byte because it has no length prefix.
async fn line(stream: &mut TcpStream) -> io::Result<Option<SocketAddr>> {
    let mut line = Vec::with_capacity(LINE_BYTES_MAX);
    while !line.ends_with(b"\r\n") {
        if line.len() == LINE_BYTES_MAX {
            return Err(io::ErrorKind::InvalidData.into());
        }
        line.push(stream.read_u8().await?);
    }
    let header = v1::Header::try_from(&line[..]).map_err(invalid)?;
    Ok(match header.addresses {
        v1::Addresses::Tcp4(both) => Some((both.source_address, both.source_port).into()),
        v1::Addresses::Tcp6(both) => Some((both.source_address, both.source_port).into()),
        v1::Addresses::Unknown => Some((UNKNOWN_CLIENT, 0).into()),
    })
}

/// Version 2: a fixed header that gives the length of the rest.
async fn block(stream: &mut TcpStream) -> io::Result<Option<SocketAddr>> {
    const HEAD_BYTES: usize = 16;
    let mut block = vec![0; HEAD_BYTES];
    stream.read_exact(&mut block).await?;
    let length = usize::from(u16::from_be_bytes([block[14], block[15]]));
    if length > PROXY_HEADER_BYTES_MAX {
        return Err(io::ErrorKind::InvalidData.into());
    }
    block.resize(HEAD_BYTES + length, 0);
    stream.read_exact(&mut block[HEAD_BYTES..]).await?;
    let header = v2::Header::try_from(&block[..]).map_err(invalid)?;
    // LOCAL marks the proxy's own connections, such as health checks.
    Ok(match header.addresses {
        _ if header.command == v2::Command::Local => None,
        v2::Addresses::IPv4(both) => Some((both.source_address, both.source_port).into()),
        v2::Addresses::IPv6(both) => Some((both.source_address, both.source_port).into()),
        v2::Addresses::Unspecified | v2::Addresses::Unix(_) => Some((UNKNOWN_CLIENT, 0).into()),
    })
}

fn invalid(error: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.to_string())
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    use super::*;

    /// Returns the client address parsed from these bytes, and the unread rest.
    async fn parsed(bytes: &[u8], trusted: &str) -> (io::Result<String>, Vec<u8>) {
        parsed_by(&rules(trusted, ProxyHeader::Optional), &[bytes]).await
    }

    fn rules(trusted: &str, header: ProxyHeader) -> ProxyRules {
        let ranges = Some(vec![IpRange::parse(trusted).unwrap()]);
        ProxyRules::new(TrustedProxies { key: "proxies", ranges, header: Some(("header", header)) })
    }

    /// Like [`parsed`], for bytes that arrive in pieces.
    async fn parsed_by(rules: &ProxyRules, pieces: &[&[u8]]) -> (io::Result<String>, Vec<u8>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut proxy = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut stream, peer) = listener.accept().await.unwrap();
        let send = async move {
            for piece in pieces {
                proxy.write_all(piece).await.unwrap();
                tokio::time::sleep(PEEK_INTERVAL * 2).await;
            }
        };
        let ((), client) = tokio::join!(send, rules.client(&mut stream, peer));
        let client = client.map(|client| if client == peer { "itself".to_owned() } else { client.to_string() });
        let mut rest = Vec::new();
        let _ = stream.read_to_end(&mut rest).await;
        (client, rest)
    }

    const LOCALHOST: &str = "127.0.0.0/8";

    #[tokio::test]
    async fn both_versions_consume_only_the_header() {
        let line = b"PROXY TCP4 203.0.113.7 192.0.2.1 56324 1935\r\n\x03rest";
        let (client, rest) = parsed(line, LOCALHOST).await;
        assert_eq!((client.unwrap().as_str(), &rest[..]), ("203.0.113.7:56324", &b"\x03rest"[..]));
        let head = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\x00\x0c";
        let addresses = [203, 0, 113, 7, 192, 0, 2, 1, 0xdc, 0x04, 0x07, 0x8f];
        let (client, rest) = parsed(&[&head[..], &addresses, b"\x03rest"].concat(), LOCALHOST).await;
        assert_eq!((client.unwrap().as_str(), &rest[..]), ("203.0.113.7:56324", &b"\x03rest"[..]));
    }

    #[tokio::test]
    async fn untrusted_or_missing_header_keeps_peer() {
        let line = b"PROXY TCP4 203.0.113.7 192.0.2.1 56324 1935\r\n";
        let (client, rest) = parsed(line, "10.0.0.0/8").await;
        assert_eq!((client.unwrap().as_str(), &rest[..]), ("itself", &line[..]));
        let (client, rest) = parsed(b"\x03handshake", LOCALHOST).await;
        assert_eq!((client.unwrap().as_str(), rest.len()), ("itself", 10));
        let local = b"\r\n\r\n\0\r\nQUIT\n\x20\x00\x00\x00";
        assert_eq!(parsed(local, LOCALHOST).await.0.unwrap(), "itself");
    }

    #[tokio::test]
    async fn only_the_whole_prefix_is_a_header() {
        let rules = rules(LOCALHOST, ProxyHeader::Optional);
        for pieces in [[&b"P"[..], b"OST /cam HTTP/1.0\r\n"], [b"PROXY", b"LESS"], [b"\r\n", b"OPTIONS * RTSP/1.0\r\n"]]
        {
            let (client, rest) = parsed_by(&rules, &pieces).await;
            assert_eq!((client.unwrap().as_str(), rest), ("itself", pieces.concat()));
        }
        let (client, _) = parsed_by(&rules, &[b"PRO", b"XY TCP4 203.0.113.7 192.0.2.1 5 1935\r\n"]).await;
        assert_eq!(client.unwrap(), "203.0.113.7:5");
    }

    #[tokio::test]
    async fn header_can_be_required_or_ruled_out() {
        let line = b"PROXY TCP4 203.0.113.7 192.0.2.1 5 1935\r\n";
        let required = rules(LOCALHOST, ProxyHeader::Required);
        assert!(parsed_by(&required, &[]).await.0.is_err() && !required.has_warned.load(Ordering::Relaxed));
        assert!(parsed_by(&required, &[b"\x03handshake"]).await.0.is_err());
        assert_eq!(parsed_by(&required, &[line]).await.0.unwrap(), "203.0.113.7:5");
        let never = rules(LOCALHOST, ProxyHeader::Never);
        assert!(parsed_by(&never, &[b"\x03handshake"]).await.0.is_ok() && !never.has_warned.load(Ordering::Relaxed));
        let (client, rest) = parsed_by(&never, &[line]).await;
        assert!(never.has_warned.load(Ordering::Relaxed));
        assert_eq!((client.unwrap().as_str(), &rest[..]), ("itself", &line[..]));
    }

    #[tokio::test]
    async fn malformed_header_is_an_error() {
        let long = [&b"PROXY TCP4 "[..], &[b'1'; 200]].concat();
        let much = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\xff\xff";
        for bytes in [&b"PROXY TCP4 x y 1 2\r\n"[..], b"PROXY", &long, much] {
            assert!(parsed(bytes, LOCALHOST).await.0.is_err(), "{bytes:?}");
        }
    }

    #[tokio::test]
    async fn unnamed_and_loopback_clients_are_not_local() {
        let unspecified = b"\r\n\r\n\0\r\nQUIT\n\x21\x00\x00\x00rest";
        for (bytes, expected) in [
            (&b"PROXY UNKNOWN\r\nrest"[..], "0.0.0.0:"),
            (unspecified, "0.0.0.0:"),
            (b"PROXY TCP4 127.0.0.1 127.0.0.1 1 1935\r\nrest", "169.254.0.0:"),
        ] {
            let (client, rest) = parsed(bytes, LOCALHOST).await;
            assert!(client.unwrap().starts_with(expected) && rest == b"rest", "{bytes:?}");
        }
    }
}
