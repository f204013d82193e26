//! Reads a whole MP4 file, with sample tables (ISO/IEC 14496-12 sections 8.6 and 8.7), fragments, or both.

use core::iter::repeat_n;

use super::boxes::{FieldReader, children, find, need};
use super::fragment::Sample;
use super::init::{is_sane, track_number};
use super::{Mp4Demuxer, Mp4Error, movie};
use crate::limits::MP4_SAMPLES_MAX;
use crate::media::TrackTags;

const BAD_TABLE: Mp4Error = Mp4Error::Bad("a sample table");

impl Mp4Demuxer {
    /// Reads a file. All its units can then be taken, each track's in decoding order.
    ///
    /// # Errors
    /// Fails if the input is not a complete MP4 file.
    pub fn of_file(file: &[u8]) -> Result<Self, Mp4Error> {
        let (mut demuxer, moov) = (Self::new(), need(file, b"moov")?);
        demuxer.describe(moov)?;
        for child in children(moov) {
            let (kind, trak) = child?;
            if kind == *b"trak" {
                demuxer.announce_tables(trak)?;
            }
        }
        demuxer.samples(file, 0);
        if find(moov, b"mvex")?.is_some() {
            demuxer.push(file)?;
            demuxer.flush();
        }
        Ok(demuxer)
    }

    /// The language and purpose of each of the [tracks](Self::tracks) of a whole file.
    pub fn tags(&self) -> impl Iterator<Item = TrackTags> {
        self.traks.iter().map(|track| track.tags)
    }

    fn announce_tables(&mut self, trak: &[u8]) -> Result<(), Mp4Error> {
        let number = track_number(trak)?;
        let Some(index) = self.traks.iter().position(|known| known.described.number == number) else { return Ok(()) };
        let (track, tables) = (&mut self.traks[index], need(need(need(trak, b"mdia")?, b"minf")?, b"stbl")?);
        track.tags = movie::tags(trak).unwrap_or_default();
        let sizes = sizes(tables, MP4_SAMPLES_MAX - self.announced.len())?;
        let (mut durations, mut delays) = (runs(tables, b"stts")?, runs(tables, b"ctts")?.map(u32::cast_signed));
        let delays: Vec<i64> = sizes.iter().map(|_| delays.next().unwrap_or(0).into()).collect();
        // With negative composition offsets, decoding has to begin that much earlier.
        let lead = delays.iter().copied().fold(0, i64::min);
        for ((offset, size), delay) in offsets(tables, &sizes)?.into_iter().zip(sizes).zip(delays) {
            let time = track.next.cast_signed().checked_sub(track.described.shift);
            let at = |by| time?.checked_add(by).filter(|time| is_sane(*time, track.described.rate));
            let (dts, pts) = at(lead).zip(at(delay)).ok_or(BAD_TABLE)?;
            let duration = durations.next().ok_or(BAD_TABLE)?;
            // The demuxer finds keyframes in the bitstream, so `stss` is not read.
            self.announced.push(Sample { track: index, offset, size, dts, pts, duration, is_sync: false });
            track.next += u64::from(duration);
        }
        Ok(())
    }
}

/// `stsz`: the size of each sample.
fn sizes(tables: &[u8], count_max: usize) -> Result<Vec<u32>, Mp4Error> {
    let mut fields = FieldReader::new(b"stsz", need(tables, b"stsz")?);
    fields.version()?;
    let (common, count) = (fields.u32()?, fields.u32()?);
    if count as usize > count_max {
        return Err(Mp4Error::TooLarge(*b"stsz"));
    }
    (0..count).map(|_| if common == 0 { fields.u32() } else { Ok(common) }).collect()
}

/// Returns each sample's file offset. `stco` or `co64` locates the chunks, and `stsc` counts their samples.
fn offsets(tables: &[u8], sizes: &[u32]) -> Result<Vec<u64>, Mp4Error> {
    let short = entries(tables, b"stco")?.into_iter().map(|[offset]| u64::from(offset));
    let long = entries(tables, b"co64")?.into_iter().map(|[high, low]| u64::from(high) << 32 | u64::from(low));
    let mut changes = entries(tables, b"stsc")?.into_iter().peekable();
    let (mut offsets, mut per_chunk) = (Vec::with_capacity(sizes.len()), 0);
    for (chunk, mut offset) in (1..).zip(short.chain(long)) {
        while let Some([_, count, _]) = changes.next_if(|[first_chunk, _, _]| *first_chunk <= chunk) {
            per_chunk = count as usize;
        }
        for size in sizes[offsets.len()..].iter().take(per_chunk) {
            offsets.push(offset);
            offset = offset.saturating_add((*size).into());
        }
    }
    if offsets.len() == sizes.len() { Ok(offsets) } else { Err(BAD_TABLE) }
}

/// Expands a run-length table into one value per sample.
fn runs(tables: &[u8], kind: &[u8; 4]) -> Result<impl Iterator<Item = u32>, Mp4Error> {
    Ok(entries(tables, kind)?.into_iter().flat_map(|[count, value]| repeat_n(value, count as usize)))
}

/// The rows of a table; none if it is missing.
fn entries<const COLUMNS: usize>(tables: &[u8], kind: &[u8; 4]) -> Result<Vec<[u32; COLUMNS]>, Mp4Error> {
    let Some(table) = find(tables, kind)? else { return Ok(Vec::new()) };
    let (mut fields, mut rows) = (FieldReader::new(kind, table), Vec::new());
    fields.version()?;
    for _ in 0..fields.u32()? {
        let mut row = [0; COLUMNS];
        for cell in &mut row {
            *cell = fields.u32()?;
        }
        rows.push(row);
    }
    Ok(rows)
}
