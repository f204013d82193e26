//! Reads arbitrary bytes as a drone's KLV and as a recording's block of messages: no panic, and messages round-trip.
#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use weft_proto::misb::UasPosition;
use weft_proto::mp4;
use weft_proto::time::WallClock;

const UAS_KEY: &[u8] = b"\x06\x0e\x2b\x34\x02\x0b\x01\x01\x0e\x01\x03\x01\x01\0\0\0";

fuzz_target!(|bytes: &[u8]| {
    UasPosition::parse(&[UAS_KEY, bytes].concat());
    let read = |block: Vec<u8>| Vec::from_iter(mp4::read_message_block(&Bytes::from(block), WallClock::default()));
    let messages = read([b"weftdata", bytes].concat());
    for message in &messages {
        mp4::event_boxes(&message.content, "", 0, message.date.unix_micros());
    }
    assert_eq!(read(mp4::message_block(messages.clone(), WallClock::default())), messages);
});
