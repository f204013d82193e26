//! Writes new boxes for samples that are stored elsewhere. The caller appends the sample data in slice order.

use bytes::{BufMut, Bytes};

use super::Sample;
use super::boxes::{put_box, put_full};
use super::fragment::{RunRow, RunTable, put_head};
use super::init::{TrackEntry, TrackTables, movie_ticks, put_movie_header, put_track};

/// Writes a fragment without its media. `samples` must be sorted by track, non-negative in time and under 2 GB in
/// total.
pub fn fragment_head(sequence: u32, tracks: &[TrackEntry], samples: &[impl AsRef<Sample>]) -> Bytes {
    let table = |(index, track): (usize, &TrackEntry)| {
        let own = of_track(samples, index);
        let base_time = u64::try_from(own.first()?.dts).unwrap_or(0);
        Some(RunTable { number: index as u32 + 1, is_video: track.is_video, base_time, rows: rows(&own).collect() })
    };
    let mut out = Vec::new();
    put_head(&mut out, sequence, &tracks.iter().enumerate().filter_map(table).collect::<Vec<_>>(), 0);
    out.into()
}

/// Writes a plain MP4 file without its media, with `moov` first. An edit list hides samples before time zero.
pub fn file_head(tracks: &[TrackEntry], samples: &[impl AsRef<Sample>]) -> Bytes {
    // Chunk offsets depend on the header's length, which is independent of their values, so two passes suffice.
    let length = file_head_of(0, tracks, samples).len();
    file_head_of(length as u64, tracks, samples).into()
}

fn file_head_of(media_offset: u64, tracks: &[TrackEntry], samples: &[impl AsRef<Sample>]) -> Vec<u8> {
    let mut chunks = vec![Vec::new(); tracks.len()];
    let mut offset = media_offset;
    for run in samples.chunk_by(|a, b| a.as_ref().track == b.as_ref().track) {
        if let Some(chunks) = chunks.get_mut(run[0].as_ref().track) {
            chunks.push(StoredChunk { offset, samples: run.len() as u32 });
        }
        offset += run.iter().map(|sample| u64::from(sample.as_ref().size)).sum::<u64>();
    }
    let described = |(index, track)| Some((track, tables(track, &of_track(samples, index), &chunks[index])?));
    let tracks: Vec<(&TrackEntry, TrackTables)> = tracks.iter().enumerate().filter_map(described).collect();
    let mut out = Vec::new();
    put_box(&mut out, b"ftyp", |out| out.put_slice(b"isom\0\0\x02\0isomiso2mp41"));
    put_box(&mut out, b"moov", |out| {
        put_movie_header(out, tracks.iter().map(|(_, tables)| tables.movie_duration).max().unwrap_or(0));
        for (number, (track, tables)) in (1..).zip(&tracks) {
            put_track(out, number, track, tables);
        }
    });
    // A length of 1 means that a 64-bit length follows.
    out.put_u32(1);
    out.put_slice(b"mdat");
    out.put_u64(16 + offset - media_offset);
    out
}

/// Contiguous samples of one track.
#[derive(Clone, Copy)]
struct StoredChunk {
    offset: u64,
    samples: u32,
}

fn of_track(samples: &[impl AsRef<Sample>], track: usize) -> Vec<&Sample> {
    samples.iter().map(AsRef::as_ref).filter(|sample| sample.track == track).collect()
}

/// Each sample lasts until the next one, so that a gap does not shift later samples.
fn rows(samples: &[&Sample]) -> impl Iterator<Item = RunRow> {
    samples.iter().enumerate().map(|(index, sample)| {
        let to_next = |next: &&Sample| u32::try_from((next.dts - sample.dts).max(0)).unwrap_or(u32::MAX);
        RunRow {
            duration: samples.get(index + 1).map_or(sample.duration, to_next),
            size: sample.size,
            is_sync: sample.is_sync,
            composition: i32::try_from(sample.pts - sample.dts).unwrap_or(0),
        }
    })
}

/// `None` for a track without samples.
fn tables(track: &TrackEntry, samples: &[&Sample], chunks: &[StoredChunk]) -> Option<TrackTables> {
    let first = samples.first()?.dts;
    let end = samples.iter().map(|sample| sample.pts + i64::from(sample.duration)).max()?;
    // With B-frames, the first frame is shown later than it is decoded. An edit must not begin before it.
    let shown = samples.iter().map(|sample| sample.pts).min()?.max(0);
    let [delay, movie_duration] = [shown, end].map(|ticks| movie_ticks(track.rate.to_micros(ticks)));
    let media_duration = rows(samples).map(|row| u64::from(row.duration)).sum();
    let mut tables = TrackTables { movie_duration, media_duration, ..TrackTables::default() };

    // ISO/IEC 14496-12 section 8.6.6: a media time of -1 is an empty edit, which delays the track.
    let hidden = i32::try_from(shown.saturating_sub(first).max(0)).unwrap_or(i32::MAX);
    let edits = (delay > 0).then_some((delay, -1)).into_iter().chain([(movie_duration.saturating_sub(delay), hidden)]);
    put_box(&mut tables.edits, b"edts", |out| {
        put_table(out, b"elst", 0, edits.map(|(duration, from)| [duration, from.cast_unsigned(), 0x1_0000]));
    });

    let out = &mut tables.samples;
    put_table(out, b"stts", 0, run_lengths(rows(samples).map(|row| row.duration)));
    if samples.iter().any(|sample| sample.pts != sample.dts) {
        let version = u8::from(samples.iter().any(|sample| sample.pts < sample.dts));
        put_table(out, b"ctts", version, run_lengths(rows(samples).map(|row| row.composition.cast_unsigned())));
    }
    if samples.iter().any(|sample| !sample.is_sync) {
        put_table(out, b"stss", 0, (1..).zip(samples).filter(|(_, sample)| sample.is_sync).map(|(number, _)| [number]));
    }
    put_table(out, b"stsc", 0, (1..).zip(chunks).map(|(number, chunk)| [number, chunk.samples, 1]));
    put_full(out, b"stsz", 0, 0, |out| {
        out.put_u32(0);
        out.put_u32(samples.len() as u32);
        samples.iter().for_each(|sample| out.put_u32(sample.size));
    });
    put_table(out, b"co64", 0, chunks.iter().map(|chunk| [(chunk.offset >> 32) as u32, chunk.offset as u32]));
    Some(tables)
}

/// Writes a full box with a row count followed by the rows.
fn put_table<const N: usize>(out: &mut Vec<u8>, kind: &[u8; 4], version: u8, rows: impl IntoIterator<Item = [u32; N]>) {
    let rows: Vec<[u32; N]> = rows.into_iter().collect();
    put_full(out, kind, version, 0, |out| {
        out.put_u32(rows.len() as u32);
        rows.iter().flatten().for_each(|field| out.put_u32(*field));
    });
}

/// Run-length encodes values as `[count, value]`.
fn run_lengths(values: impl Iterator<Item = u32>) -> Vec<[u32; 2]> {
    let mut runs: Vec<[u32; 2]> = Vec::new();
    for value in values {
        match runs.last_mut() {
            Some([count, last]) if *last == value => *count += 1,
            _ => runs.push([1, value]),
        }
    }
    runs
}
