//! Parses arbitrary STUN messages: no panic, and none authenticates without the password.
#![no_main]

use libfuzzer_sys::fuzz_target;
use weft_proto::webrtc::stun::StunMessage;

fuzz_target!(|datagram: &[u8]| {
    let Some(message) = StunMessage::parse(datagram) else { return };
    let _ = (message.class(), message.transaction(), message.username(), message.nominates());
    let _ = (message.priority(), message.role(), message.error(), message.mapped_address());
    assert!(message.unknown().count() * 4 <= datagram.len());
    assert!(!message.is_authentic("a password that nobody guesses"));
});
