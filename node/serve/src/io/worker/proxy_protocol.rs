//! The PROXY protocol (HAProxy's `proxy-protocol.txt`, versions 1 and 2): a trusted proxy prefixes a connection with
//! the client's address.
//!
//! Exactly the header is consumed, so TLS, RTMP or RTSP sees the bytes that the client sent. A trusted peer that sends
//! no header is treated as the client.

use std::io;
use std::net::SocketAddr;

use ppp::{v1, v2};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::timeout;
use weft_config::network::{IpRange, UNKNOWN_CLIENT};

use crate::limits::{HANDSHAKE_TIMEOUT, PROXY_HEADER_BYTES_MAX};

/// The longest header of version 1 (section 2.1).
const LINE_BYTES_MAX: usize = 107;

/// Returns the client's address: the one in the PROXY header if `peer` is trusted, otherwise `peer`.
///
/// # Errors
/// If the header is truncated, too slow or malformed, because the rest of the connection cannot be trusted.
pub(crate) async fn client(stream: &mut TcpStream, peer: SocketAddr, trusted: &[IpRange]) -> io::Result<SocketAddr> {
    if !trusted.iter().any(|range| range.contains(peer.ip())) {
        return Ok(peer);
    }
    let parsed = timeout(HANDSHAKE_TIMEOUT, read(stream)).await.map_err(|_| io::ErrorKind::TimedOut)??;
    let Some(client) = parsed else { return Ok(SocketAddr::new(peer.ip().to_canonical(), peer.port())) };
    // A forwarded loopback address may belong to another machine.
    let address = Some(client.ip().to_canonical()).filter(|address| !address.is_loopback());
    Ok(SocketAddr::new(address.unwrap_or(UNKNOWN_CLIENT), client.port()))
}

async fn read(stream: &mut TcpStream) -> io::Result<Option<SocketAddr>> {
    let mut first = [0];
    stream.peek(&mut first).await?;
    match first {
        // No handshake or first request starts with these bytes: RTSP's PLAY and PAUSE only come later.
        [b'P'] => line(stream).await,
        [b'\r'] => block(stream).await,
        _ => Ok(None),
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
    if !block.starts_with(v2::PROTOCOL_PREFIX) || length > PROXY_HEADER_BYTES_MAX {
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
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut proxy = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut stream, peer) = listener.accept().await.unwrap();
        proxy.write_all(bytes).await.unwrap();
        drop(proxy);
        let trusted = [IpRange::parse(trusted).unwrap()];
        let client = client(&mut stream, peer, &trusted).await;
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
    async fn malformed_header_is_an_error() {
        let long = [&b"PROXY TCP4 "[..], &[b'1'; 200]].concat();
        let much = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\xff\xff";
        for bytes in [&b"PROXY TCP4 x y 1 2\r\n"[..], b"PROXY", &long, much, b"\r\n\r\n\0\r\nQUIX\n\x21\x11\0\0"] {
            assert!(parsed(bytes, LOCALHOST).await.0.is_err(), "{bytes:?}");
        }
    }

    #[tokio::test]
    async fn unnamed_and_loopback_clients_are_unknown() {
        let unspecified = b"\r\n\r\n\0\r\nQUIT\n\x21\x00\x00\x00rest";
        for bytes in [&b"PROXY UNKNOWN\r\nrest"[..], b"PROXY TCP4 127.0.0.1 127.0.0.1 1 1935\r\nrest", unspecified] {
            let (client, rest) = parsed(bytes, LOCALHOST).await;
            assert!(client.unwrap().starts_with("0.0.0.0:") && rest == b"rest", "{bytes:?}");
        }
    }
}
