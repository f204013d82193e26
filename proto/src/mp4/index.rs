//! The index at the end of a closed segment: `mfra` (ISO/IEC 14496-12 section 8.8.9), with which players seek.
//!
//! `sidx` would have to precede the fragments, where MediaMTX expects no other box.

use bytes::{BufMut, Bytes};

use super::boxes::{put_box, put_full};
use super::{BoxHeader, Movie, Sample};

/// Collects the random access points of a file that [`segment_header`](super::segment_header) began.
#[derive(Debug)]
pub struct FragmentIndex {
    movie: Movie,
    /// One list for each track.
    points: Vec<Vec<AccessPoint>>,
}

/// A row of `tfra`.
#[derive(Clone, Copy, Debug)]
struct AccessPoint {
    pts: i64,
    moof_offset: u64,
    /// The positions of the track in the fragment and of the sample in the track's run, from 1.
    traf_number: u8,
    sample_number: u32,
}

/// The shortest distance between two points of a track. It limits the index of a day to 2 MB per track.
const SPACING_MICROS: i64 = 900_000;

impl FragmentIndex {
    /// Creates an empty index for a parsed header.
    pub fn new(movie: Movie) -> Self {
        Self { points: vec![Vec::new(); movie.tracks.len()], movie }
    }

    /// Creates an empty index for a file that begins with these bytes, if they are an MP4 header.
    pub fn of_header(header: &[u8]) -> Option<Self> {
        let moov = split_box(split_box(header)?.1)?.0;
        Movie::parse(moov).ok().map(Self::new)
    }

    /// Adds a whole fragment that is stored at `offset`.
    pub fn add_part(&mut self, offset: u64, part: &[u8]) {
        let data = offset..offset + part.len() as u64;
        if let Some(samples) = split_box(part).and_then(|(moof, _)| self.movie.samples(moof, offset, &data).ok()) {
            self.add(offset, &samples);
        }
    }

    /// Adds the samples of the fragment at `moof_offset`.
    pub fn add(&mut self, moof_offset: u64, samples: &[Sample]) {
        for (traf_number, run) in (1..=u8::MAX).zip(samples.chunk_by(|one, other| one.track == other.track)) {
            let track = run[0].track;
            let Some((entry, points)) = self.movie.tracks.get(track).zip(self.points.get_mut(track)) else { continue };
            let spacing = entry.rate.from_micros(SPACING_MICROS);
            for (sample_number, &Sample { pts, is_sync, .. }) in (1..).zip(run) {
                if is_sync && pts >= points.last().map_or(0, |last| last.pts + spacing) {
                    points.push(AccessPoint { pts, moof_offset, traf_number, sample_number });
                }
            }
        }
    }

    /// Writes `mfra`.
    pub fn to_bytes(&self) -> Bytes {
        /// One byte each for the numbers of `traf` and `trun`, and four for that of the sample.
        const NUMBER_SIZES: u32 = 0b00_00_11;
        let mut out = Vec::new();
        put_box(&mut out, b"mfra", |out| {
            for (number, points) in (1..).zip(&self.points).filter(|(_, points)| !points.is_empty()) {
                put_full(out, b"tfra", 1, 0, |out| {
                    out.put_u32(number);
                    out.put_u32(NUMBER_SIZES);
                    out.put_u32(points.len() as u32);
                    for point in points {
                        out.put_i64(point.pts);
                        out.put_u64(point.moof_offset);
                        out.put_slice(&[point.traf_number, 1]);
                        out.put_u32(point.sample_number);
                    }
                });
            }
            // The file's last four bytes are the length of `mfra`, so that players find it.
            put_full(out, b"mfro", 0, 0, |out| out.put_u32(out.len() as u32 + 4));
        });
        out.into()
    }
}

/// Returns the content of the first box, and the bytes after it.
fn split_box(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let head = BoxHeader::parse(bytes).ok()??;
    let (whole, rest) = bytes.split_at_checked(usize::try_from(head.length).ok()?)?;
    Some((&whole[head.bytes..], rest))
}
