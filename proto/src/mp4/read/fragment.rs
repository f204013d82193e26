//! Parses `moof`, which holds the offsets and timestamps of a fragment's samples.

use super::boxes::{FieldReader, children, need};
use super::init::is_sane;
use super::{Mp4Error, Mp4Track};
use crate::limits::MP4_SAMPLES_MAX;

/// The location and timing of a sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// The index of its track among the supported tracks.
    pub track: usize,
    /// The offset in the segment.
    pub offset: u64,
    /// The size in bytes.
    pub size: u32,
    /// The decode time, in track ticks.
    pub dts: i64,
    /// The presentation time, in track ticks.
    pub pts: i64,
    /// The duration, in track ticks.
    pub duration: u32,
    /// Whether decoding can start here.
    pub is_sync: bool,
}

/// `sample_is_non_sync_sample` (ISO/IEC 14496-12 section 8.8.3.1).
const IS_NON_SYNC: u32 = 0x1_0000;

/// Default values for the samples of a run.
#[derive(Clone, Copy, Debug)]
struct SampleDefaults {
    duration: u32,
    size: u32,
    flags: u32,
}

/// Reads a `moof` that begins at `start` in its segment.
pub(super) fn parse(moof: &[u8], start: u64, traks: &mut [Mp4Track], out: &mut Vec<Sample>) -> Result<(), Mp4Error> {
    // Without a base offset, a track's data follows the previous track's (section 8.8.7.1).
    let mut follows = start;
    // Samples of unsupported tracks count too, because parsing them takes time.
    let mut left = MP4_SAMPLES_MAX;
    for child in children(moof) {
        let (kind, traf) = child?;
        if kind == *b"traf" {
            follows = track(traf, (start, follows), (traks, &mut left), out)?;
        }
    }
    Ok(())
}

/// Parses a `traf` and returns the end offset of its data.
fn track(
    traf: &[u8],
    (start, follows): (u64, u64),
    (traks, left): (&mut [Mp4Track], &mut usize),
    out: &mut Vec<Sample>,
) -> Result<u64, Mp4Error> {
    let mut header = FieldReader::new(b"tfhd", need(traf, b"tfhd")?);
    let (_, flags) = header.version()?;
    let number = header.u32()?;
    let is_set = |flag: u32| flags & flag != 0;
    let base = match (is_set(0x1), is_set(0x2_0000)) {
        (true, _) => header.u64()?,
        (false, true) => start,
        (false, false) => follows,
    };
    header.skip(if is_set(0x2) { 4 } else { 0 })?;
    let at = traks.iter().position(|trak| trak.described.number == number);
    let mut defaults = at.map_or(SampleDefaults { duration: 0, size: 0, flags: 0 }, |at| {
        let described = &traks[at].described;
        SampleDefaults { duration: described.duration, size: described.size, flags: described.flags }
    });
    if is_set(0x8) {
        defaults.duration = header.u32()?;
    }
    if is_set(0x10) {
        defaults.size = header.u32()?;
    }
    if is_set(0x20) {
        defaults.flags = header.u32()?;
    }
    let mut end = base;
    for child in children(traf) {
        match (child?, at) {
            ((kind, body), Some(at)) if kind == *b"tfdt" => {
                let mut fields = FieldReader::new(b"tfdt", body);
                let (version, _) = fields.version()?;
                traks[at].next = fields.number(version)?;
            }
            ((kind, body), at) if kind == *b"trun" => {
                end = run(body, (base, end), (defaults, &mut *left), at.map(|at| (at, &mut traks[at])), out)?;
            }
            _ => {}
        }
    }
    Ok(end)
}

/// Parses a `trun` and returns the end offset of its data.
fn run(
    trun: &[u8],
    (base, follows): (u64, u64),
    (defaults, left): (SampleDefaults, &mut usize),
    mut trak: Option<(usize, &mut Mp4Track)>,
    out: &mut Vec<Sample>,
) -> Result<u64, Mp4Error> {
    const BAD: Mp4Error = Mp4Error::Bad("a sample's time or offset");
    let mut fields = FieldReader::new(b"trun", trun);
    let (_, flags) = fields.version()?;
    let is_set = |flag: u32| flags & flag != 0;
    let count = fields.u32()?;
    let mut offset = match is_set(0x1) {
        true => base.checked_add_signed(i64::from(fields.u32()? as i32)).ok_or(BAD)?,
        false => follows,
    };
    let mut first_flags = is_set(0x4).then(|| fields.u32()).transpose()?;
    *left = left.checked_sub(count as usize).ok_or(Mp4Error::TooLarge(*b"trun"))?;
    let from = out.len();
    for _ in 0..count {
        let duration = if is_set(0x100) { fields.u32()? } else { defaults.duration };
        let size = if is_set(0x200) { fields.u32()? } else { defaults.size };
        let sample_flags = if is_set(0x400) { fields.u32()? } else { first_flags.take().unwrap_or(defaults.flags) };
        // The offset is unsigned in version 0, but some writers store negative values anyway.
        let composition = if is_set(0x800) { fields.u32()? as i32 } else { 0 };
        if let Some((at, trak)) = &mut trak {
            let dts = i64::try_from(trak.next).ok().filter(|dts| is_sane(*dts, trak.described.rate)).ok_or(BAD)?;
            let dts = dts.saturating_sub(trak.described.shift);
            trak.lead = trak.lead.max(-i64::from(composition));
            let (pts, is_sync) = (dts + i64::from(composition), sample_flags & IS_NON_SYNC == 0);
            out.push(Sample { track: *at, offset, size, dts, pts, duration, is_sync });
            trak.next = trak.next.saturating_add(duration.into());
        }
        offset = offset.checked_add(size.into()).ok_or(BAD)?;
    }
    if let Some((_, trak)) = trak {
        // Keep decode times at or before presentation times, even if the file relies on its edit list for that.
        out[from..].iter_mut().for_each(|sample| sample.dts -= trak.lead);
    }
    Ok(offset)
}
