//! Indexes the samples of a fragmented file without reading them or knowing their codecs.

use std::ops::Range;

use bytes::BufMut;

use super::super::boxes::put_box;
use super::super::{SegmentLink, TrackEntry};
use super::boxes::{FieldReader, children, find, need};
use super::{Mp4Error, Mp4Track, Sample, fragment, init, rate};
use crate::limits::{RECORDING_PART_BYTES_MAX, TRACKS_MAX};
use crate::media::{Language, TrackTags};
use crate::mp4::init::ROLE_KINDS;

/// The content of `moov`, and each track's position in the fragments.
#[derive(Debug)]
pub struct Movie {
    /// The tracks; [`Sample::track`] is an index into them.
    pub tracks: Vec<TrackEntry>,
    /// Zero while the file is being written, or if its writer crashed.
    pub duration_micros: i64,
    /// The `mtxi` box of a recorded segment.
    pub link: Option<SegmentLink>,
    cursors: Vec<Mp4Track>,
}

impl Movie {
    /// Reads the content of `moov`.
    pub fn parse(moov: &[u8]) -> Result<Self, Mp4Error> {
        let (movie_rate, duration) = init::movie_header(moov)?;
        let mut tracks = Vec::new();
        for child in children(moov) {
            let (kind, trak) = child?;
            if kind == *b"trak" && tracks.len() < TRACKS_MAX {
                tracks.push(track(trak, movie_rate)?);
            }
        }
        init::defaults(moov, &mut tracks)?;
        let (cursors, tracks) = tracks.into_iter().map(|(header, entry)| (Mp4Track::new(header), entry)).unzip();
        let duration_micros = rate(movie_rate)?.to_micros(u32::try_from(duration).unwrap_or(0).into());
        Ok(Self { tracks, duration_micros, link: link(moov)?, cursors })
    }

    /// Returns a fragment's samples, given the content of `moof`, its file offset `start`, and the range of `mdat`.
    pub fn samples(&mut self, moof: &[u8], start: u64, data: &Range<u64>) -> Result<Vec<Sample>, Mp4Error> {
        let mut samples = Vec::new();
        fragment::parse(moof, start, &mut self.cursors, &mut samples)?;
        let is_inside = |sample: &Sample| {
            sample.offset >= data.start && sample.offset.saturating_add(sample.size.into()) <= data.end
        };
        // Valid samples do not overlap. Overlapping ones would turn a small file into a huge download.
        let bytes: u64 = samples.iter().map(|sample| u64::from(sample.size)).sum();
        if !samples.iter().all(is_inside) || bytes > data.end.saturating_sub(data.start) {
            return Err(Mp4Error::Cut(*b"mdat"));
        }
        // A part can exceed its limit by one unit plus framing.
        if bytes > 4 * RECORDING_PART_BYTES_MAX as u64 {
            return Err(Mp4Error::TooLarge(*b"mdat"));
        }
        Ok(samples)
    }

    /// Returns the end time of one of this movie's samples.
    pub fn end_micros(&self, sample: &Sample) -> i64 {
        self.tracks.get(sample.track).map_or(0, |track| track.rate.to_micros(sample.dts + i64::from(sample.duration)))
    }

    /// Returns a checksum of the track descriptions. It changes with the codec parameters.
    pub fn tracks_checksum(&self) -> u32 {
        let mut hasher = crc32fast::Hasher::new();
        for track in &self.tracks {
            hasher.update(&track.rate.hertz().to_be_bytes());
            hasher.update(&track.sample_entry);
        }
        hasher.finalize()
    }
}

fn track(trak: &[u8], movie_rate: u32) -> Result<(init::TrackHeader, TrackEntry), Mp4Error> {
    let (header, (kind, content)) = init::track_header(trak, movie_rate)?;
    let mut sample_entry = Vec::new();
    put_box(&mut sample_entry, &kind, |out| out.put_slice(content));
    let is_video = need(need(trak, b"mdia")?, b"hdlr")?.get(8..12) == Some(b"vide");
    // `tkhd` ends with width and height, in 16.16 bits.
    let [w0, w1, _, _, h0, h1, _, _] = *need(trak, b"tkhd")?.last_chunk().ok_or(Mp4Error::Cut(*b"tkhd"))?;
    let size = (u16::from_be_bytes([w0, w1]), u16::from_be_bytes([h0, h1]));
    Ok((header, TrackEntry { rate: header.rate, is_video, size, sample_entry, tags: tags(trak).unwrap_or_default() }))
}

pub(super) fn tags(trak: &[u8]) -> Option<TrackTags> {
    // `mdhd` ends with the language, in five bits for each letter, and two spare bytes.
    let [high, low, _, _] = *need(need(trak, b"mdia").ok()?, b"mdhd").ok()?.last_chunk()?;
    let language =
        Language::new([10, 5, 0].map(|shift| (u16::from_be_bytes([high, low]) >> shift) as u8 & 0x1f | 0x60));
    let kind = need(trak, b"udta").and_then(|udta| need(udta, b"kind")).ok().and_then(|kind| kind.get(4..));
    let role = ROLE_KINDS.iter().find(|(_, known)| Some(*known) == kind).map(|(role, _)| *role);
    Some(TrackTags { language, role: role.unwrap_or_default(), ..TrackTags::default() })
}

fn link(moov: &[u8]) -> Result<Option<SegmentLink>, Mp4Error> {
    let Some(mtxi) = find(find(moov, b"udta")?.unwrap_or_default(), b"mtxi")? else { return Ok(None) };
    let mut fields = FieldReader::new(b"mtxi", mtxi);
    fields.version()?;
    let (stream, number) = (fields.array()?, fields.u64()?);
    let [dts_micros, wall_micros] = [fields.u64()?, fields.u64()?].map(|nanos| nanos.cast_signed() / 1000);
    Ok(Some(SegmentLink { stream, number, dts_micros, wall_micros }))
}
