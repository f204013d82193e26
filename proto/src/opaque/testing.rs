//! Test helpers for packet captures from real senders.

use bytes::Bytes;

use crate::bitstream::testdata::hex;
use crate::media::{Payload, TrackId, Unit};

/// The received packets, and the access units in the sender's source file.
pub(super) struct Capture {
    pub(super) payloads: Vec<Unit>,
    pub(super) units: Vec<Bytes>,
}

impl Capture {
    pub(super) fn parse(text: &str) -> Self {
        let lines = |prefix: &'static str| text.lines().filter_map(move |line| line.strip_prefix(prefix)).map(hex);
        let payload = |packet: Bytes| {
            let time = u32::from_be_bytes(*packet[4..].first_chunk().unwrap());
            unit(time.into(), packet[1] & 0x80 != 0, &packet[12..])
        };
        Self { payloads: lines("p ").map(payload).collect(), units: lines("u ").collect() }
    }
}

/// Wraps an RTP payload in a unit, as the unpacker does.
pub(super) fn unit(time: i64, marker: bool, payload: &[u8]) -> Unit {
    Unit {
        track: TrackId(0),
        pts: time,
        dts: time,
        captured: None,
        random_access: true,
        discardable: false,
        marker,
        payload: Payload::single(Bytes::copy_from_slice(payload)),
    }
}
