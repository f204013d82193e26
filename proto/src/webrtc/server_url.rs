//! URLs of STUN and TURN servers (RFC 7064, RFC 7065).

/// The type of an ICE server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerKind {
    /// A STUN server, which reports a client's mapped address.
    Stun,
    /// A TURN server, which relays traffic.
    Turn,
}

/// The transport used to reach a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerTransport {
    /// Plain UDP.
    Udp,
    /// Plain TCP.
    Tcp,
    /// TLS over TCP.
    Tls,
}

/// A parsed STUN or TURN URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerUrl {
    /// The server type.
    pub kind: ServerKind,
    /// The transport to connect with.
    pub transport: ServerTransport,
    /// The host name or IP address, without brackets.
    pub host: String,
    /// The port from the URL, or the scheme's default.
    pub port: u16,
}

/// An error from parsing a STUN or TURN URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid STUN or TURN server URL: write stun:host[:port], turn:host[:port][?transport=udp|tcp] or \
     turns:host[:port]"
)]
pub struct InvalidServerUrl;

/// Maximum length of a DNS name.
const HOST_MAX: usize = 255;

impl ServerUrl {
    /// Parses a URL. DTLS (`turns:` with `transport=udp`, RFC 7350) is not supported.
    pub fn parse(url: &str) -> Result<Self, InvalidServerUrl> {
        let (scheme, rest) = url.split_once(':').ok_or(InvalidServerUrl)?;
        let (authority, query) =
            rest.split_once('?').map_or((rest, None), |(authority, query)| (authority, Some(query)));
        let transport = match query.map(|query| query.strip_prefix("transport=").ok_or(InvalidServerUrl)).transpose()? {
            None => None,
            Some("udp") => Some(ServerTransport::Udp),
            Some("tcp") => Some(ServerTransport::Tcp),
            Some(_) => return Err(InvalidServerUrl),
        };
        let (kind, transport) = match (scheme.to_ascii_lowercase().as_str(), transport) {
            ("stun", None) => (ServerKind::Stun, ServerTransport::Udp),
            ("stuns", None) => (ServerKind::Stun, ServerTransport::Tls),
            ("turn", transport) => (ServerKind::Turn, transport.unwrap_or(ServerTransport::Udp)),
            ("turns", None | Some(ServerTransport::Tcp)) => (ServerKind::Turn, ServerTransport::Tls),
            _ => return Err(InvalidServerUrl),
        };
        let (host, port) = split_host_port(authority).ok_or(InvalidServerUrl)?;
        let port = port.unwrap_or(if transport == ServerTransport::Tls { 5349 } else { 3478 });
        Ok(Self { kind, transport, host: host.to_owned(), port })
    }
}

fn split_host_port(authority: &str) -> Option<(&str, Option<u16>)> {
    let (host, rest) = match authority.strip_prefix('[') {
        Some(inside) => inside.split_once(']').filter(|(host, _)| host.contains(':'))?,
        None => authority.split_at(authority.find(':').unwrap_or(authority.len())),
    };
    let is_host = |ch: char| ch.is_ascii_alphanumeric() || matches!(ch, '.' | '-' | '_' | ':' | '%');
    let port = match rest {
        "" => None,
        rest => Some(rest.strip_prefix(':')?.parse().ok().filter(|port| *port > 0)?),
    };
    ((1..=HOST_MAX).contains(&host.len()) && host.chars().all(is_host)).then_some((host, port))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::ServerKind::{Stun, Turn};
    use super::ServerTransport::{Tcp, Tls, Udp};
    use super::*;

    #[test]
    fn parses_valid_urls() {
        for (url, kind, transport, host, port) in [
            ("stun:stun.example", Stun, Udp, "stun.example", 3478),
            ("stun:192.0.2.1:19302", Stun, Udp, "192.0.2.1", 19302),
            ("STUN:[2001:db8::1]:3479", Stun, Udp, "2001:db8::1", 3479),
            ("turn:t.example", Turn, Udp, "t.example", 3478),
            ("turn:t.example:80?transport=tcp", Turn, Tcp, "t.example", 80),
            ("turn:[::1]?transport=udp", Turn, Udp, "::1", 3478),
            ("turns:t.example", Turn, Tls, "t.example", 5349),
            ("turns:t.example:443?transport=tcp", Turn, Tls, "t.example", 443),
        ] {
            let expected = ServerUrl { kind, transport, host: host.into(), port };
            assert_eq!(ServerUrl::parse(url), Ok(expected), "{url}");
        }
    }

    #[test]
    fn rejects_invalid_urls() {
        for url in [
            "",
            "stun",
            "stun:",
            "http://x",
            "stun://x",
            "stun:x:0",
            "stun:x:65536",
            "stun:x:",
            "stun:x?transport=udp",
            "turn:x?transport=sctp",
            "turn:x?udp",
            "turns:x?transport=udp",
            "stun:[x]",
            "stun:[::1",
            "stun:a b",
            "stun:::1",
        ] {
            assert!(ServerUrl::parse(url).is_err(), "{url}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_input_does_not_panic(url: String) {
            let _ = ServerUrl::parse(&url);
        }
    }
}
