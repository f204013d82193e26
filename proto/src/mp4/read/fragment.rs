//! `moof`: where the samples of a fragment are, and when.

use super::boxes::{FieldReader, children, need};
use super::init::is_sane;
use super::{Mp4Error, Mp4Track};
use crate::limits::MP4_SAMPLES_MAX;

/// A sample that was announced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// Of which track: its place among those that are taken.
    pub track: usize,
    /// Where it begins in the segment.
    pub offset: u64,
    /// Its bytes.
    pub size: u32,
    /// When to decode it, in ticks of the track's clock.
    pub dts: i64,
    /// When to present it.
    pub pts: i64,
    /// How long it lasts.
    pub duration: u32,
    /// Decoding can begin with it.
    pub is_sync: bool,
}

/// In a sample's flags (ISO/IEC 14496-12 section 8.8.3.1).
const IS_NON_SYNC: u32 = 0x1_0000;

/// What holds for the samples of a run.
#[derive(Clone, Copy, Debug)]
struct SampleDefaults {
    duration: u32,
    size: u32,
    flags: u32,
}

/// Reads a `moof` that begins at `start` in its segment.
pub(super) fn parse(moof: &[u8], start: u64, traks: &mut [Mp4Track], out: &mut Vec<Sample>) -> Result<(), Mp4Error> {
    // Where no base is said, the data of a track follows that of the one before (section 8.8.7.1).
    let mut follows = start;
    // Those of tracks that are left out cost time as well.
    let mut left = MP4_SAMPLES_MAX;
    for child in children(moof) {
        let (kind, traf) = child?;
        if kind == *b"traf" {
            follows = track(traf, (start, follows), (traks, &mut left), out)?;
        }
    }
    Ok(())
}

/// Reads a `traf`; says where its data ends.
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

/// Reads a `trun`; says where its data ends.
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
        // Version 0 has no sign, but there are writers who do not know that.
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
        // Decoding comes before presentation, also where a file leaves that to its edit list.
        out[from..].iter_mut().for_each(|sample| sample.dts -= trak.lead);
    }
    Ok(offset)
}
