//! Checks that any parsed AMF0 value round-trips.
#![no_main]

use libfuzzer_sys::fuzz_target;
use weft_proto::rtmp::amf0::{read_all, write_all};

fuzz_target!(|bytes: &[u8]| {
    if let Ok(values) = read_all(bytes) {
        let written = write_all(&values);
        let again = write_all(&read_all(&written).expect("encoded values parse"));
        assert_eq!(again, written);
    }
});
