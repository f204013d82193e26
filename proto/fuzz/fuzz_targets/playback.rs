//! Parses what clients of the playback server send.
#![no_main]

use libfuzzer_sys::fuzz_target;
use weft_proto::recording::RequestedRange;

fuzz_target!(|input: (u64, &str)| {
    let (length, text) = input;
    if let RequestedRange::Part(range) = RequestedRange::parse(text, length) {
        assert!(range.start < range.end && range.end <= length);
    }
});
