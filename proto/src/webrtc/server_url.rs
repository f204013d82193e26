//! URLs of STUN and TURN servers (RFC 7064, RFC 7065).

/// What a server does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerKind {
    /// It says where one is seen to come from.
    Stun,
    /// It relays.
    Turn,
}

/// How a server is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerTransport {
    /// By UDP.
    Udp,
    /// By TCP.
    Tcp,
    /// By TLS, over TCP.
    Tls,
}

/// A server's URL, taken apart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerUrl {
    /// What it does.
    pub kind: ServerKind,
    /// How it is reached.
    pub transport: ServerTransport,
    /// Its name or address, without brackets.
    pub host: String,
    /// Its port.
    pub port: u16,
}

/// Why a text is no URL of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid STUN or TURN server URL: write stun:host[:port], turn:host[:port][?transport=udp|tcp] or \
     turns:host[:port]"
)]
pub struct InvalidServerUrl;

/// Letters of a name in the DNS.
const HOST_MAX: usize = 255;

impl ServerUrl {
    /// Takes a URL apart. DTLS (`turns:` with `transport=udp`, RFC 7350) is not known here.
    pub fn parse(url: &str) -> Result<Self, InvalidServerUrl> {
        let (scheme, rest) = url.split_once(':').ok_or(InvalidServerUrl)?;
        let (place, query) = rest.split_once('?').map_or((rest, None), |(place, query)| (place, Some(query)));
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
        let (host, port) = place_of(place).ok_or(InvalidServerUrl)?;
        let port = port.unwrap_or(if transport == ServerTransport::Tls { 5349 } else { 3478 });
        Ok(Self { kind, transport, host: host.to_owned(), port })
    }
}

fn place_of(place: &str) -> Option<(&str, Option<u16>)> {
    let (host, rest) = match place.strip_prefix('[') {
        Some(inside) => inside.split_once(']').filter(|(host, _)| host.contains(':'))?,
        None => place.split_at(place.find(':').unwrap_or(place.len())),
    };
    let is_host = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '.' | '-' | '_' | ':' | '%');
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
    fn urls_are_taken_apart() {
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
    fn what_is_no_url_is_refused() {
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
        fn no_text_makes_it_panic(url: String) {
            let _ = ServerUrl::parse(&url);
        }
    }
}
