//! Finds how much of a closed MP4 file is really there. A power cut or a repair of the file system may have cut it
//! short, and its header then still has the whole duration. Blocks.

use std::io;

use weft_proto::mp4::Movie;

use super::{END_SLACK_MICROS, SegmentReader};

/// The last fragment may end this much before the file does, because it need not have all tracks.
const LAST_FRAGMENT_SLACK_MICROS: i64 = 500_000;

/// The sizes of the stretches that are searched for the last fragment, from the end backwards.
const SEARCH_BYTES: [u64; 5] = [64 << 10, 256 << 10, 1 << 20, 4 << 20, 8 << 20];

/// The most places that are tried. Media contains the name of the box only by chance.
const CANDIDATES_MAX: usize = 8;

/// The length of the box `mfro`, with which the index at the end of a closed file ends.
const INDEX_END_BYTES: u64 = 16;

impl SegmentReader {
    /// The duration of the fragments. The header's is believed if the file ends as it should.
    pub(super) fn playable_micros(&mut self, header: &[u8]) -> io::Result<i64> {
        let parse = || Movie::parse(header).map_err(io::Error::other);
        let mut movie = parse()?;
        let claimed = movie.duration_micros;
        if claimed > 0 && (self.ends_with_index()? || self.ends_with_fragment(&mut parse()?)?) {
            return Ok(claimed);
        }
        let (_, measured) = self.measure(&mut movie, |_, _| {})?;
        Ok(if claimed > 0 && claimed.saturating_sub(measured) <= END_SLACK_MICROS { claimed } else { measured })
    }

    fn ends_with_index(&mut self) -> io::Result<bool> {
        let end = self.read(&(self.length().saturating_sub(INDEX_END_BYTES)..self.length()))?;
        Ok(end.get(4..8) == Some(b"mfro"))
    }

    /// Whether the file ends with the fragment that its duration leads to expect. MediaMTX writes no index.
    fn ends_with_fragment(&mut self, movie: &mut Movie) -> io::Result<bool> {
        let mut end = self.length();
        for bytes in SEARCH_BYTES {
            let start = end.saturating_sub(bytes);
            let stretch = self.read(&(start..self.length().min(end + 3)))?;
            let names = stretch.windows(4).enumerate().rev().filter(|(_, name)| name == b"moof");
            for (at, _) in names.take(CANDIDATES_MAX) {
                let Some(last) = self.fragments((start + at as u64).saturating_sub(4))?.pop() else { continue };
                let samples = movie.samples(&last.moof, last.offset, &last.data).unwrap_or_default();
                let end_micros = samples.iter().map(|sample| movie.end_micros(sample)).max().unwrap_or(0);
                let is_last = end_micros.saturating_add(LAST_FRAGMENT_SLACK_MICROS) >= movie.duration_micros;
                return Ok(is_last && last.data.end == self.length());
            }
            end = start;
        }
        Ok(false)
    }
}
