use proptest::prelude::*;

use super::*;

/// RFC 5769 section 2.1: a request whose username is padded with spaces.
const REQUEST: &[u8] = b"\x00\x01\x00\x58\x21\x12\xa4\x42\xb7\xe7\xa7\x01\xbc\x34\xd6\x86\xfa\x87\xdf\xae\
\x80\x22\x00\x10STUN test client\x00\x24\x00\x04\x6e\x00\x01\xff\x80\x29\x00\x08\x93\x2f\xf9\xb1\x51\x26\x3b\x36\
\x00\x06\x00\x09evtj:h6vY\x20\x20\x20\x00\x08\x00\x14\x9a\xea\xa7\x0c\xbf\xd8\xcb\x56\x78\x1e\xf2\xb5\xb2\xd3\xf2\x49\
\xc1\xb5\x71\xa2\x80\x28\x00\x04\xe5\x7a\x3b\xcf";

/// RFC 5769 section 2.2: an IPv4 response.
const RESPONSE: &[u8] = b"\x01\x01\x00\x3c\x21\x12\xa4\x42\xb7\xe7\xa7\x01\xbc\x34\xd6\x86\xfa\x87\xdf\xae\
\x80\x22\x00\x0btest vector\x20\x00\x20\x00\x08\x00\x01\xa1\x47\xe1\x12\xa6\x43\x00\x08\x00\x14\x2b\x91\xf5\x99\xfd\x9e\
\x90\xc3\x8c\x74\x89\xf9\x2a\xf9\xba\x53\xf0\x6b\xe7\xd7\x80\x28\x00\x04\xc0\x7d\x4c\x96";

/// RFC 5769 section 2.3: an IPv6 response.
const RESPONSE_V6: &[u8] = b"\x01\x01\x00\x48\x21\x12\xa4\x42\xb7\xe7\xa7\x01\xbc\x34\xd6\x86\xfa\x87\xdf\xae\
\x80\x22\x00\x0btest vector\x20\x00\x20\x00\x14\x00\x02\xa1\x47\x01\x13\xa9\xfa\xa5\xd3\xf1\x79\xbc\x25\xf4\xb5\xbe\xd2\
\xb9\xd9\x00\x08\x00\x14\xa3\x82\x95\x4e\x4b\xe6\x7b\xf1\x17\x84\xc9\x7c\x82\x92\xc2\x75\xbf\xe3\xed\x41\x80\x28\x00\x04\
\xc8\xfb\x0b\x4c";

const PASSWORD: &str = "VOkJxbRl1RmTxUk/WvJxBt";

const ID: TransactionId = *b"\xb7\xe7\xa7\x01\xbc\x34\xd6\x86\xfa\x87\xdf\xae";

#[test]
fn parses_rfc_5769_request() {
    let message = StunMessage::parse(REQUEST).unwrap();
    assert_eq!((message.class(), message.transaction()), (Class::Request, ID));
    assert_eq!(message.username(), Some(("evtj", "h6vY")));
    assert_eq!(message.priority(), Some(0x6e00_01ff));
    assert_eq!(message.role(), Some(IceRole::Controlled(0x932f_f9b1_5126_3b36)));
    assert!(!message.nominates());
    assert!(message.is_authentic(PASSWORD));
    assert!(!message.is_authentic("another"));
    assert_eq!(message.unknown().count(), 0);
}

#[test]
fn parses_rfc_5769_responses() {
    for (bytes, address) in
        [(RESPONSE, "192.0.2.1:32853"), (RESPONSE_V6, "[2001:db8:1234:5678:11:2233:4455:6677]:32853")]
    {
        let message = StunMessage::parse(bytes).unwrap();
        assert_eq!(message.class(), Class::Success);
        assert_eq!(message.mapped_address(), Some(address.parse().unwrap()));
        assert!(message.is_authentic(PASSWORD));
    }
}

#[test]
fn messages_round_trip() {
    for from in ["192.0.2.1:5000", "[2001:db8::1]:6000"] {
        let from: SocketAddr = from.parse().unwrap();
        let bytes = StunWriter::success(&ID, from).signed(PASSWORD);
        let message = StunMessage::parse(&bytes).unwrap();
        assert_eq!((message.class(), message.mapped_address()), (Class::Success, Some(from)));
        assert!(message.is_authentic(PASSWORD));
    }
    let mapped: SocketAddr = "[::ffff:192.0.2.1]:5000".parse().unwrap();
    let bytes = StunWriter::success(&ID, mapped).signed(PASSWORD);
    assert_eq!(StunMessage::parse(&bytes).unwrap().mapped_address(), Some("192.0.2.1:5000".parse().unwrap()));

    let bytes =
        StunWriter::request(&ID, ("server", "browser"), 7, IceRole::Controlling(9)).nominating().signed(PASSWORD);
    let message = StunMessage::parse(&bytes).unwrap();
    assert_eq!((message.username(), message.priority()), (Some(("server", "browser")), Some(7)));
    assert_eq!(message.role(), Some(IceRole::Controlling(9)));
    assert!(message.nominates() && message.is_authentic(PASSWORD));

    let bytes = StunWriter::error(&ID, 420, &[0x0077]).unsigned();
    let message = StunMessage::parse(&bytes).unwrap();
    assert_eq!((message.class(), message.error()), (Class::Error, Some(420)));
    assert!(!message.is_authentic(PASSWORD));
}

#[test]
fn tampered_message_is_rejected() {
    // Skip the fingerprint: a flipped type turns it into an optional attribute, which is ignored.
    for at in 0..REQUEST.len() - 8 {
        let mut bytes = REQUEST.to_vec();
        bytes[at] ^= 1;
        assert!(StunMessage::parse(&bytes).is_none_or(|message| !message.is_authentic(PASSWORD)), "byte {at}");
    }
    for length in 0..REQUEST.len() {
        assert!(StunMessage::parse(&REQUEST[..length]).is_none(), "cut off after {length} bytes");
    }
}

#[test]
fn attributes_after_integrity_are_ignored() {
    let mut writer = StunWriter::binding(&ID);
    writer.attribute(Attribute::USERNAME, b"server:browser");
    let mac = integrity(&writer.bytes, PASSWORD.as_bytes()).finalize().into_bytes();
    writer.attribute(Attribute::MESSAGE_INTEGRITY, &mac);
    writer.attribute(Attribute::USE_CANDIDATE, &[]);
    let bytes = writer.unsigned();
    let message = StunMessage::parse(&bytes).unwrap();
    assert!(message.is_authentic(PASSWORD) && !message.nominates());
}

#[test]
fn reports_unknown_required_attributes() {
    let mut writer = StunWriter::binding(&ID);
    writer.attribute(Attribute(0x0077), b"what");
    writer.attribute(Attribute(0x8077), b"ever");
    let bytes = writer.signed(PASSWORD);
    assert_eq!(StunMessage::parse(&bytes).unwrap().unknown().collect::<Vec<_>>(), [0x0077]);
}

#[test]
fn other_protocols_are_rejected() {
    assert!(!is_stun(&[0x16; 100]), "DTLS");
    assert!(!is_stun(&[0x80; 100]), "RTP");
    assert!(!is_stun(&REQUEST[..19]));
    let mut allocate = REQUEST.to_vec();
    allocate[1] = 3;
    assert!(is_stun(&allocate) && StunMessage::parse(&allocate).is_none(), "TURN");
}

proptest! {
    #[test]
    fn arbitrary_input_does_not_panic(mut bytes in prop::collection::vec(any::<u8>(), 0..200), valid in any::<bool>()) {
        if valid && bytes.len() >= HEADER {
            let length = (bytes.len() - HEADER) as u16;
            bytes[..2].copy_from_slice(&[0, 1]);
            bytes[2..4].copy_from_slice(&length.to_be_bytes());
            bytes[4..8].copy_from_slice(&COOKIE.to_be_bytes());
        }
        if let Some(message) = StunMessage::parse(&bytes) {
            let _ = (message.username(), message.priority(), message.role(), message.error(), message.mapped_address());
            prop_assert!(!message.is_authentic(PASSWORD));
            prop_assert!(message.unknown().count() <= ATTRIBUTES_MAX);
        }
    }
}
