//! Reads a recorded MPEG-TS file, which has no header and no index. The file may be growing or truncated. Blocks.

use std::io;
use std::ops::Range;

use weft_proto::recording::SegmentSummary;
use weft_proto::ts::{self, PACKET_BYTES, PesStart};
use weft_proto::wire::recording::StoredFragment;

use super::SegmentReader;

const PACKET: u64 = PACKET_BYTES as u64;

/// The size of one read.
const BLOCK_BYTES: u64 = 512 * PACKET;

/// The most that is searched at once: 12 MB, which is more than any frame.
const SEARCHED_BLOCKS_MAX: u64 = 128;

/// The most that the tables at the start of a file take.
const TABLES_BYTES_MAX: u64 = 16 * PACKET;

/// The assumed duration of the last frame, which the format does not store.
const LAST_FRAME_MICROS: i64 = 20_000;

impl SegmentReader {
    /// Whether the file begins with the sync byte of a transport packet. An MP4 file begins with zero.
    pub(crate) fn is_transport_stream(&mut self) -> io::Result<bool> {
        Ok(self.length() > 0 && self.read(&(0..1))? == [0x47])
    }

    /// The time from the first to the last timestamp, or zero if there is none.
    pub(crate) fn transport_duration_micros(&mut self) -> io::Result<i64> {
        let end = self.packets_end();
        let blocks = || (0..SEARCHED_BLOCKS_MAX).map(|block| block * BLOCK_BYTES).take_while(|skipped| *skipped < end);
        let head = self.first_starts(blocks().map(|skipped| skipped..end.min(skipped + BLOCK_BYTES)))?;
        let tail =
            self.first_starts(blocks().map(|skipped| (end - skipped).saturating_sub(BLOCK_BYTES)..end - skipped))?;
        let last = head.first().and_then(|first| tail.iter().map(|start| start.micros_after(*first)).max());
        Ok(last.map_or(0, |last| last.max(0) + LAST_FRAME_MICROS))
    }

    /// Describes the file, which is dated by its name.
    pub(crate) fn summarize_transport(&mut self, file: String, start_micros: i64) -> io::Result<SegmentSummary> {
        let tracks_checksum = ts::tables_checksum(self.transport_tables()?.as_chunks().0);
        let duration_micros = self.transport_duration_micros()?;
        Ok(SegmentSummary { file, start_micros, duration_micros, link: None, tracks_checksum })
    }

    /// The packets of the PAT and the PMT.
    pub(crate) fn transport_tables(&mut self) -> io::Result<Vec<u8>> {
        let head = self.read(&(0..self.packets_end().min(TABLES_BYTES_MAX)))?;
        Ok(ts::leading_tables(head.as_chunks().0).concat())
    }

    /// Returns the next seek points from `offset`, each as a fragment whose `moof` is its packet. A last fragment
    /// without a packet ends where the search stopped. Returns none at the end of the file.
    pub(crate) fn seek_points(&mut self, offset: u64) -> io::Result<Vec<StoredFragment>> {
        let offset = offset / PACKET * PACKET;
        let end = self.packets_end().min(offset.saturating_add(SEARCHED_BLOCKS_MAX * BLOCK_BYTES));
        let mut points = Vec::new();
        for start in (offset..end).step_by(BLOCK_BYTES as usize) {
            let context = start.saturating_sub(PACKET);
            let block = self.read(&(context..end.min(start + BLOCK_BYTES)))?;
            let packets = block.as_chunks().0;
            points.extend(ts::seek_points(packets).map(|index| {
                let offset = context + index as u64 * PACKET;
                StoredFragment { offset, moof: packets[index].to_vec(), data: offset..offset + PACKET }
            }));
        }
        points.extend((offset < end).then(|| StoredFragment { offset: end, moof: Vec::new(), data: end..end }));
        Ok(points)
    }

    /// The end of the last whole packet.
    pub(crate) const fn packets_end(&self) -> u64 {
        self.length() / PACKET * PACKET
    }

    /// Returns the PES starts of the first block that has any.
    fn first_starts(&mut self, blocks: impl Iterator<Item = Range<u64>>) -> io::Result<Vec<PesStart>> {
        for block in blocks {
            let starts: Vec<_> = self.read(&block)?.as_chunks().0.iter().filter_map(PesStart::parse).collect();
            if !starts.is_empty() {
                return Ok(starts);
            }
        }
        Ok(Vec::new())
    }
}
