//! Parses trickle ICE fragments (`application/trickle-ice-sdpfrag`, RFC 8840), as sent by WHIP and WHEP clients
//! (RFC 9725 section 4.3).
//!
//! Only the IP addresses of candidates are kept, for TURN permissions. As an ICE lite agent, we learn the peer's
//! transport addresses from its connectivity checks.

use core::net::IpAddr;

use super::description::{CANDIDATES_MAX, IceCredentials, UFRAG_MAX, candidate_address};

/// Maximum size of a fragment. A browser with ten addresses sends 2 KB at once.
pub const FRAGMENT_BYTES_MAX: usize = 16 << 10;

/// A parsed SDP fragment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SdpFragment {
    /// The sender's ICE credentials. New credentials indicate an ICE restart (RFC 9725 section 4.3.3).
    pub credentials: Option<IceCredentials>,
    /// The number of candidates.
    pub candidates: usize,
    /// The IP addresses of the UDP candidates, up to a limit. Host names are skipped.
    pub addresses: Vec<IpAddr>,
    /// Whether the fragment contains `a=end-of-candidates`.
    pub is_last: bool,
}

/// Parses a fragment, ignoring unknown lines. Returns `None` if it is too long or not UTF-8.
pub fn parse(fragment: &[u8]) -> Option<SdpFragment> {
    let text = core::str::from_utf8(fragment).ok().filter(|text| text.len() <= FRAGMENT_BYTES_MAX)?;
    let (mut ufrag, mut password) = (None, None);
    let mut read = SdpFragment::default();
    for line in text.lines().filter_map(|line| line.trim().strip_prefix("a=")) {
        match line.split_once(':').unwrap_or((line, "")) {
            ("ice-ufrag", value) => ufrag = ufrag.or(Some(value)),
            ("ice-pwd", value) => password = password.or(Some(value)),
            ("candidate", value) => {
                read.candidates += 1;
                read.addresses.extend(candidate_address(value).filter(|_| read.addresses.len() < CANDIDATES_MAX));
            }
            ("end-of-candidates", _) => read.is_last = true,
            _ => {}
        }
    }
    let is_name = |value: &&str| (1..=UFRAG_MAX).contains(&value.len());
    if let (Some(ufrag), Some(password)) = (ufrag.filter(is_name), password.filter(is_name)) {
        read.credentials = Some(IceCredentials { ufrag: ufrag.to_owned(), password: password.to_owned() });
    }
    Some(read)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example from RFC 9725 section 4.3.2, with one CRLF replaced by a bare LF.
    const TRICKLED: &str = "a=ice-ufrag:EsAw\r\na=ice-pwd:P2uYro0UCOQ4zxjKXaWCBui1\r\nm=audio 9 UDP/TLS/RTP/SAVPF 0\na=mid:0\r\n\
a=candidate:1387637174 1 udp 2122260223 192.0.2.1 61764 typ host generation 0 ufrag EsAw network-id 1\r\n\
a=candidate:3471623853 1 udp 2122194687 198.51.100.2 61765 typ host generation 0 ufrag EsAw network-id 2\r\n\
a=end-of-candidates\r\n";

    #[test]
    fn parses_trickled_candidates() {
        let read = parse(TRICKLED.as_bytes()).unwrap();
        let credentials = read.credentials.unwrap();
        assert_eq!((credentials.ufrag.as_str(), credentials.password.as_str()), ("EsAw", "P2uYro0UCOQ4zxjKXaWCBui1"));
        assert_eq!((read.candidates, read.is_last), (2, true));
        assert_eq!(read.addresses, [IpAddr::from([192, 0, 2, 1]), IpAddr::from([198, 51, 100, 2])]);
    }

    #[test]
    fn malformed_fragment_is_ignored() {
        assert_eq!(parse(b""), Some(SdpFragment::default()));
        assert_eq!(parse(b"a=ice-ufrag:x"), Some(SdpFragment::default()), "the password is missing");
        assert_eq!(parse(&[0xff; 10]), None);
        assert_eq!(parse(&vec![b'a'; FRAGMENT_BYTES_MAX + 1]), None);
    }
}
