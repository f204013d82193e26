//! Parses the tracks in `moov`.

use super::boxes::{FieldReader, children, find, need};
use super::{Mp4Error, entry, rate};
use crate::limits::TRACKS_MAX;
use crate::media::Codec;
use crate::time::ClockRate;

/// A track's fields in the initialisation segment, apart from its codec.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TrackHeader {
    /// `track_ID`.
    pub(super) number: u32,
    /// `timescale`.
    pub(super) rate: ClockRate,
    /// The size of the length prefix of each NAL unit.
    pub(super) length_size: u8,
    /// The ticks that the edit list subtracts from all timestamps.
    pub(super) shift: i64,
    /// Defaults for samples whose fragment omits these fields.
    pub(super) duration: u32,
    pub(super) size: u32,
    pub(super) flags: u32,
}

/// The supported tracks.
pub(super) type InitTracks = Vec<(TrackHeader, Codec)>;

/// Returns the supported tracks and the codec names of the others.
pub(super) fn parse(moov: &[u8]) -> Result<(InitTracks, Vec<String>), Mp4Error> {
    let (movie_rate, _) = movie_header(moov)?;
    let (mut tracks, mut foreign) = (Vec::new(), Vec::new());
    for child in children(moov) {
        let (kind, trak) = child?;
        if kind != *b"trak" || tracks.len() == TRACKS_MAX {
            continue;
        }
        match track(trak, movie_rate)? {
            Ok(track) => tracks.push(track),
            Err(name) => foreign.push(name),
        }
    }
    defaults(moov, &mut tracks)?;
    foreign.truncate(TRACKS_MAX);
    Ok((tracks, foreign))
}

/// Returns the timescale and duration in `mvhd`.
pub(super) fn movie_header(moov: &[u8]) -> Result<(u32, u64), Mp4Error> {
    let mut fields = FieldReader::new(b"mvhd", need(moov, b"mvhd")?);
    let (version, _) = fields.version()?;
    fields.skip(if version == 1 { 16 } else { 8 })?;
    Ok((fields.u32()?.max(1), fields.number(version).unwrap_or(0)))
}

/// `track_ID`.
pub(super) fn track_number(trak: &[u8]) -> Result<u32, Mp4Error> {
    let mut header = FieldReader::new(b"tkhd", need(trak, b"tkhd")?);
    let (version, _) = header.version()?;
    header.skip(if version == 1 { 16 } else { 8 })?;
    header.u32()
}

type TrakResult = Result<(TrackHeader, Codec), String>;

/// The type and content of a sample entry.
type SampleEntry<'a> = ([u8; 4], &'a [u8]);

fn track(trak: &[u8], movie_rate: u32) -> Result<TrakResult, Mp4Error> {
    let (header, entry) = track_header(trak, movie_rate)?;
    Ok(entry::codec(entry)?.map(|(codec, length_size)| (TrackHeader { length_size, ..header }, codec)))
}

/// Parses the codec-independent fields of a `trak`.
pub(super) fn track_header(trak: &[u8], movie_rate: u32) -> Result<(TrackHeader, SampleEntry<'_>), Mp4Error> {
    let number = track_number(trak)?;
    let mdia = need(trak, b"mdia")?;
    let mut fields = FieldReader::new(b"mdhd", need(mdia, b"mdhd")?);
    let (version, _) = fields.version()?;
    fields.skip(if version == 1 { 16 } else { 8 })?;
    let rate = rate(fields.u32()?)?;
    let table = need(need(mdia, b"minf")?, b"stbl")?;
    let described = need(table, b"stsd")?;
    // Skip version, flags and the entry count. Only the first entry is used.
    let entries = described.get(8..).ok_or(Mp4Error::Cut(*b"stsd"))?;
    let entry = children(entries).next().ok_or(Mp4Error::Cut(*b"stsd"))??;
    let shift = match find(trak, b"edts")? {
        Some(edts) => find(edts, b"elst")?.map_or(Ok(0), |list| edits(list, movie_rate, rate))?,
        None => 0,
    };
    Ok((TrackHeader { number, rate, length_size: 0, shift, duration: 0, size: 0, flags: 0 }, entry))
}

/// Returns the shift of an edit list (section 8.6.6): the first media time minus any leading empty edits.
fn edits(list: &[u8], movie_rate: u32, rate: ClockRate) -> Result<i64, Mp4Error> {
    const BAD: Mp4Error = Mp4Error::Bad("an edit list");
    let mut fields = FieldReader::new(b"elst", list);
    let (version, _) = fields.version()?;
    let mut waits = 0u64;
    for _ in 0..fields.u32()?.min(8) {
        let duration = fields.number(version)?;
        let from = if version == 1 { fields.u64()? as i64 } else { i64::from(fields.u32()? as i32) };
        fields.skip(4)?;
        if from >= 0 {
            let waits = i64::try_from(u128::from(waits) * u128::from(rate.hertz()) / u128::from(movie_rate));
            return from.checked_sub(waits.map_err(|_| BAD)?).filter(|shift| is_sane(*shift, rate)).ok_or(BAD);
        }
        waits = waits.saturating_add(duration);
    }
    Ok(0)
}

/// Whether a timestamp is below 272 years, so that converting it to any clock rate cannot overflow.
pub(super) fn is_sane(ticks: i64, rate: ClockRate) -> bool {
    (ticks / i64::from(rate.hertz())).abs() < 1 << 33
}

/// Applies the sample defaults in `trex`.
pub(super) fn defaults<T>(moov: &[u8], tracks: &mut [(TrackHeader, T)]) -> Result<(), Mp4Error> {
    for child in children(find(moov, b"mvex")?.unwrap_or_default()) {
        let (kind, body) = child?;
        if kind != *b"trex" {
            continue;
        }
        let mut fields = FieldReader::new(b"trex", body);
        fields.version()?;
        let number = fields.u32()?;
        fields.skip(4)?;
        let (duration, size, flags) = (fields.u32()?, fields.u32()?, fields.u32().unwrap_or(0));
        if let Some((track, _)) = tracks.iter_mut().find(|(track, _)| track.number == number) {
            (track.duration, track.size, track.flags) = (duration, size, flags);
        }
    }
    Ok(())
}
