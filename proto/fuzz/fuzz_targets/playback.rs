//! Parses what clients send to get recordings.
#![no_main]

use libfuzzer_sys::fuzz_target;
use weft_proto::recording::{Chunk, RequestedRange};
use weft_proto::rtsp::ClockRange;

fuzz_target!(|input: (u64, &str)| {
    let (length, text) = input;
    if let RequestedRange::Part(range) = RequestedRange::parse(text, length) {
        assert!(range.start < range.end && range.end <= length);
    }
    let _ = ClockRange::parse(text).map(|range| range.map(|range| range.to_string()));
    if let Some(chunk) = Chunk::parse(text) {
        assert_eq!(Chunk::parse(&chunk.to_string()), Some(chunk));
    }
});
