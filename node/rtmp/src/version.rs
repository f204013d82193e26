//! Handles the first byte of a connection, the RTMP version that the client requests.

/// The only version in general use (RTMP 1.0 section 5.2.2).
const SUPPORTED: u8 = 3;

/// Values from 32 up are printable characters, which indicate a text protocol.
const VERSIONS: std::ops::Range<u8> = 0..32;

/// The first byte of a TLS handshake. A TLS client would hang waiting for a response.
const TLS: u8 = 0x16;

/// Rewrites a request for another version to 3; the client may then continue or disconnect (RTMP 1.0 section 5.2.2).
/// Encoders that prefer encryption request 6 or 8. `first` is the connection's first byte.
pub(super) fn normalize(first: &mut u8) {
    if VERSIONS.contains(first) && *first != TLS {
        *first = SUPPORTED;
    }
}

#[cfg(test)]
mod tests {
    use rml_rtmp::handshake::{Handshake, HandshakeProcessResult, PeerType};

    use super::*;

    #[test]
    fn other_versions_fall_back_to_3() {
        for version in [0, 3, 6, 8, 31] {
            let mut hello = vec![0; 1537];
            hello[0] = version;
            normalize(&mut hello[0]);
            let answer = Handshake::new(PeerType::Server).process_bytes(&hello).unwrap();
            let HandshakeProcessResult::InProgress { response_bytes } = answer else { panic!("{version}: {answer:?}") };
            assert_eq!(response_bytes[0], SUPPORTED);
        }
    }

    #[test]
    fn other_protocols_are_unchanged() {
        for first in [b'G', b'D', TLS, 0xff] {
            let mut normalized = first;
            normalize(&mut normalized);
            assert_eq!(normalized, first);
        }
    }
}
