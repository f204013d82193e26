//! Entries for this module's tests: 25 fps, one frame every 40 ms.

use std::sync::Arc;

use bytes::Bytes;
use weft_proto::id::{Epoch, Position};
use weft_proto::media::{Codec, H264Config, OpusConfig, Payload, Track, TrackId, Tracks, Unit};
use weft_proto::time::{ClockRate, Now};
use weft_proto::wire::relay::ReceivedUnit;

use super::entry::Entry;
use super::relayed::RelayedUnit;

/// Returns the arrival time of frame `n`.
pub(crate) fn at(n: u64) -> Now {
    Now::from_micros(1_000_000 + n * 40_000)
}

/// Frame `n` of the video track.
pub(crate) fn entry(n: u64, key: bool, bytes: usize) -> Arc<Entry> {
    entry_on(0, n, key, bytes)
}

/// Unit `n` of a track; groups begin with the video track's keyframes.
pub(crate) fn entry_on(track: u8, n: u64, key: bool, bytes: usize) -> Arc<Entry> {
    let ticks = n as i64 * if track == 0 { 3600 } else { 1920 };
    Arc::new(Entry {
        position: Position { epoch: Epoch(1), seq: n },
        unit: unit(track, ticks, key, bytes),
        dts_micros: n as i64 * 40_000,
        arrived: at(n),
        marks: None,
        group_start: key && track == 0,
        group: 0,
        generation: 0,
        publication: 0,
        date: Default::default(),
        missed: false,
        omitted_bytes: 0,
        is_relayed: false,
        tracks: tracks(),
    })
}

/// Video frames from another node, with a group each second.
pub(crate) fn relayed_frames(epoch: u64, frames: std::ops::Range<u64>) -> Vec<RelayedUnit> {
    let frame = |n: u64| {
        let (key, position) = (n.is_multiple_of(25), Position { epoch: Epoch(epoch), seq: n });
        let unit = unit(0, n as i64 * 3600, key, 10);
        let (marks, after) = (None, Vec::new());
        let relayed = ReceivedUnit {
            seq: n,
            unit,
            marks,
            date: None,
            group_start: key,
            missed: false,
            omitted_bytes: 0,
            tracks: tracks(),
            after,
        };
        RelayedUnit { position, publication: 1, group: n / 25 * 25, missed: false, relayed }
    };
    frames.map(frame).collect()
}

/// A unit of zeros.
pub(crate) fn unit(track: u8, ticks: i64, key: bool, bytes: usize) -> Unit {
    Unit {
        track: TrackId(track),
        pts: ticks,
        dts: ticks,
        captured: None,
        random_access: key,
        discardable: false,
        marker: false,
        payload: Payload::single(Bytes::from(vec![0; bytes])),
    }
}

/// H.264 at 90 kHz and Opus at 48 kHz.
pub(crate) fn tracks() -> Tracks {
    let video = Track { codec: Codec::H264(H264Config::default()), clock_rate: ClockRate::VIDEO };
    let opus = Codec::Opus(OpusConfig { channels: 2 });
    let audio = Track { codec: opus, clock_rate: ClockRate::new(48_000).unwrap() };
    Tracks::new(vec![video, audio]).unwrap()
}
