//! A fragment: `moof` with a run of samples for each track, and the `mdat` that holds them.

use bytes::{BufMut, Bytes};

use super::boxes::{put_box, put_full};
use super::sample;
use crate::media::{Kind, Track, Unit};

/// Samples of one track.
#[derive(Clone, Debug)]
pub struct TrackRun<'a> {
    /// The track's number in the initialisation segment, from 1.
    pub number: u32,
    /// The track.
    pub track: &'a Track,
    /// Its units in decoding order.
    pub units: &'a [&'a Unit],
    /// The duration of each unit in ticks; see [`super::durations()`].
    pub durations: &'a [u32],
}

/// The fields of one `traf`.
pub(super) struct RunTable {
    pub(super) number: u32,
    pub(super) is_video: bool,
    /// The decoding time of the first sample.
    pub(super) base_time: u64,
    pub(super) rows: Vec<RunRow>,
}

/// One sample's row in `trun`.
pub(super) struct RunRow {
    pub(super) duration: u32,
    pub(super) size: u32,
    pub(super) is_sync: bool,
    pub(super) composition: i32,
}

/// Added to all timestamps of a live stream, because the first may be slightly negative and `tfdt` is unsigned.
pub const HEAD_START_MICROS: i64 = 10_000_000;

/// Sample flags (ISO/IEC 14496-12 section 8.8.3.1) for independent samples and for dependent, non-sync ones.
const SYNC: u32 = 0x0200_0000;
const NOT_SYNC: u32 = 0x0101_0000;

/// `tfhd`: offsets count from the beginning of `moof`.
const DEFAULT_BASE_IS_MOOF: u32 = 0x02_0000;

/// `trun` flags: data offset, sample duration and size. Video adds sample flags and composition offsets.
const RUN_AUDIO: u32 = 0x001 | 0x100 | 0x200;
const RUN_VIDEO: u32 = RUN_AUDIO | 0x400 | 0x800;

/// Writes a fragment of a live stream. Skips empty runs, and returns `None` if all are empty.
pub fn fragment(sequence: u32, runs: &[TrackRun<'_>]) -> Option<Bytes> {
    fragment_from(-HEAD_START_MICROS, sequence, runs)
}

/// Like [`fragment`], for a file whose time zero is at `origin_micros` on the units' timeline.
pub fn fragment_from(origin_micros: i64, sequence: u32, runs: &[TrackRun<'_>]) -> Option<Bytes> {
    fragment_with_block(origin_micros, sequence, runs, &[])
}

/// Like [`fragment_from`], and ends `mdat` with a [block of messages](super::message_block).
pub fn fragment_with_block(origin_micros: i64, sequence: u32, runs: &[TrackRun<'_>], block: &[u8]) -> Option<Bytes> {
    let tables: Vec<RunTable> = runs.iter().filter_map(|run| RunTable::of(run, origin_micros)).collect();
    if tables.is_empty() {
        return None;
    }
    let bytes: usize = tables.iter().map(|table| table.bytes() as usize + table.rows.len() * 16 + 96).sum();
    let mut out = Vec::with_capacity(bytes + block.len() + 64);
    put_head(&mut out, sequence, &tables, block.len() as u32);
    for run in runs {
        run.units.iter().for_each(|unit| sample::put(&run.track.codec, unit, &mut out));
    }
    out.put_slice(block);
    Some(out.into())
}

/// Writes `moof` and the `mdat` header into an empty buffer. The caller appends the samples, track by track.
pub(super) fn put_head(out: &mut Vec<u8>, sequence: u32, tables: &[RunTable], block_bytes: u32) {
    const MDAT_HEAD_BYTES: u32 = 8;
    let mut offsets = Vec::with_capacity(tables.len());
    put_box(out, b"moof", |out| {
        put_full(out, b"mfhd", 0, 0, |out| out.put_u32(sequence));
        offsets.extend(tables.iter().map(|table| put_traf(out, table)));
    });
    let (mdat, mut mdat_bytes) = (out.len() as u32, MDAT_HEAD_BYTES);
    for (at, table) in offsets.into_iter().zip(tables) {
        out[at..at + 4].copy_from_slice(&(mdat + mdat_bytes).to_be_bytes());
        mdat_bytes += table.bytes();
    }
    out.put_u32(mdat_bytes + block_bytes);
    out.put_slice(b"mdat");
}

impl RunTable {
    fn of(run: &TrackRun<'_>, origin_micros: i64) -> Option<Self> {
        let base_time = run.units.first()?.dts.saturating_sub(run.track.clock_rate.from_micros(origin_micros));
        let row = |(unit, duration): (&&Unit, &u32)| RunRow {
            duration: *duration,
            size: sample::len(&run.track.codec, unit) as u32,
            is_sync: unit.random_access,
            composition: i32::try_from(unit.pts - unit.dts).unwrap_or(0),
        };
        Some(Self {
            number: run.number,
            is_video: run.track.kind() == Kind::Video,
            base_time: u64::try_from(base_time).unwrap_or(0),
            rows: run.units.iter().zip(run.durations).map(row).collect(),
        })
    }

    fn bytes(&self) -> u32 {
        self.rows.iter().map(|row| row.size).sum()
    }
}

/// Writes a track's run and returns the position of its data offset field.
pub(super) fn put_traf(out: &mut Vec<u8>, table: &RunTable) -> usize {
    let mut offset_at = 0;
    put_box(out, b"traf", |out| {
        put_full(out, b"tfhd", 0, DEFAULT_BASE_IS_MOOF, |out| out.put_u32(table.number));
        put_full(out, b"tfdt", 1, 0, |out| out.put_u64(table.base_time));
        put_full(out, b"trun", 1, if table.is_video { RUN_VIDEO } else { RUN_AUDIO }, |out| {
            out.put_u32(table.rows.len() as u32);
            offset_at = out.len();
            out.put_u32(0);
            for row in &table.rows {
                out.put_u32(row.duration);
                out.put_u32(row.size);
                if table.is_video {
                    out.put_u32(if row.is_sync { SYNC } else { NOT_SYNC });
                    out.put_i32(row.composition);
                }
            }
        });
    });
    offset_at
}
