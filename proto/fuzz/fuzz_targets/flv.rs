//! Splits an arbitrary FLV stream: no panic, and the chunking does not matter.
#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use weft_proto::flv::{FlvReader, MediaMessage};

fuzz_target!(|stream: &[u8]| {
    assert_eq!(split(stream, stream.len().max(1)), split(stream, 3));
});

fn split(stream: &[u8], chunk_bytes: usize) -> Vec<(u32, Bytes)> {
    let mut reader = FlvReader::default();
    let mut tags = Vec::new();
    for chunk in stream.chunks(chunk_bytes) {
        reader.push(chunk);
        while let Ok(Some(message)) = reader.next_message() {
            let (MediaMessage::Audio(timestamp, body)
            | MediaMessage::Video(timestamp, body)
            | MediaMessage::Data(timestamp, body)
            | MediaMessage::Aggregate(timestamp, body)) = message;
            tags.push((timestamp, body.to_bytes()));
        }
    }
    tags
}
