//! Reads arbitrary bytes as a drone's KLV, as SCTE-35, as an `emsg` box and as a recording's block of messages: no panic, and
//! messages round-trip.
#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use weft_proto::hls::{CaptionCues, DateRange};
use weft_proto::misb::UasPosition;
use weft_proto::mp4;
use weft_proto::time::WallClock;
use weft_proto::ts::{MessageStreams, MessageWriter, Splice};

const UAS_KEY: &[u8] = b"\x06\x0e\x2b\x34\x02\x0b\x01\x01\x0e\x01\x03\x01\x01\0\0\0";

fuzz_target!(|bytes: &[u8]| {
    UasPosition::parse(&[UAS_KEY, bytes].concat());
    write_splice(bytes);
    let event = [&(8 + bytes.len() as u32).to_be_bytes(), &b"emsg"[..], bytes].concat();
    assert!(mp4::Mp4Demuxer::new().push(&event).is_ok(), "a damaged event costs no media");
    let mut captions = CaptionCues::default();
    let read = |block: Vec<u8>| Vec::from_iter(mp4::read_message_block(&Bytes::from(block), WallClock::default()));
    let messages = read([b"weftdata", bytes].concat());
    for message in &messages {
        mp4::event_boxes(&message.content, "", 0, message.date.unix_micros());
        captions.push(&message.content, message.date.unix_micros(), 0..1);
    }
    assert!(captions.segment(0..i64::MAX).matches("-->").count() <= messages.len());
    assert_eq!(read(mp4::message_block(messages.clone(), WallClock::default())), messages);
});

/// Gives the bytes a valid length and checksum, which the fuzzer would not find.
fn write_splice(body: &[u8]) {
    let length = (body.len() + 4) as u16 & 0xfff;
    let mut section = [&[0xfc][..], &length.to_be_bytes(), body].concat();
    let checksum = section.iter().fold(u32::MAX, |crc, byte| {
        (0..8).fold(crc ^ u32::from(*byte) << 24, |crc, _| (crc << 1) ^ ((crc >> 31) * 0x04c1_1db7))
    });
    section.extend(checksum.to_be_bytes());
    let Some((_, content)) = Splice::message(section.into()) else { return };
    let mut packets = Vec::new();
    MessageWriter::new(MessageStreams { scte35: true, id3: true }).write(&content, 0, &mut packets);
    assert!(!packets.is_empty() && packets.len().is_multiple_of(188));
    assert!(DateRange::new(&content.payload, WallClock::default(), &[]).is_some_and(|it| !it.line().contains('\n')));
}
