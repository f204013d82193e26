//! Reads a recorded MP4 file up to its last complete fragment. The file may be growing, truncated or damaged. Blocks.
//!
//! MPEG-TS files answer the same requests; see [`super::transport`].

use std::fs::File;
use std::io::{self, ErrorKind, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use weft_proto::limits::MP4_HEADERS_BYTES_MAX;
use weft_proto::mp4::{BoxHeader, Movie, Sample};
use weft_proto::recording::SegmentSummary;
use weft_proto::wire::recording::StoredFragment;

use super::held::{HeldFiles, SharedFile};
use super::{FoundSegment, NAME_ATTEMPTS};
use crate::limits::RECORDING_READ_BYTES_MAX;

/// The most boxes that one search skips. Writers put only a few between the relevant ones.
const OTHER_BOXES_MAX: usize = 16;

/// An open segment file, limited to the length that it had when it was opened.
pub(crate) struct SegmentReader {
    file: Box<dyn SegmentBytes>,
    length: u64,
}

/// The content of a segment, on a disk or in the second storage.
pub(crate) trait SegmentBytes {
    /// Reads exactly this range.
    fn read(&mut self, range: &Range<u64>) -> io::Result<Vec<u8>>;
}

impl SegmentBytes for SharedFile {
    fn read(&mut self, range: &Range<u64>) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; range.end.saturating_sub(range.start) as usize];
        let mut file = self.lock();
        file.seek(SeekFrom::Start(range.start))?;
        file.read_exact(&mut bytes)?;
        Ok(bytes)
    }
}

/// A box that is completely in the file.
struct StoredBox {
    offset: u64,
    content: Range<u64>,
}

impl SegmentReader {
    pub(crate) fn open(name: &str) -> io::Result<Self> {
        Self::of(Arc::new(Mutex::new(File::open(name)?)))
    }

    /// Opens a file for a download, which can finish even if the file is deleted meanwhile.
    pub(crate) fn open_held(held: &HeldFiles, name: &str) -> io::Result<Self> {
        Self::of(held.open(name)?)
    }

    fn of(file: SharedFile) -> io::Result<Self> {
        let length = file.lock().metadata()?.len();
        Ok(Self::new(file, length))
    }

    pub(crate) fn new(file: impl SegmentBytes + 'static, length: u64) -> Self {
        Self { file: Box::new(file), length }
    }

    pub(crate) const fn length(&self) -> u64 {
        self.length
    }

    /// Describes a segment. One that was not completed, or has been cut short, is measured by its fragments.
    pub(crate) fn summarize(FoundSegment { start, file, .. }: FoundSegment) -> io::Result<SegmentSummary> {
        let mut reader = Self::open(&file)?;
        if reader.is_transport_stream()? {
            return reader.summarize_transport(file, start.unix_micros());
        }
        let header = reader.header()?;
        let movie = Movie::parse(&header).map_err(io::Error::other)?;
        let duration_micros = reader.playable_micros(&header)?;
        // A name may lack the fraction of a second, and may have been shifted to avoid a collision.
        let is_near = |micros: &i64| micros.abs_diff(start.unix_micros()) <= NAME_ATTEMPTS as u64 * 1_000_000;
        let start_micros = movie.link.map(|link| link.wall_micros).filter(is_near).unwrap_or(start.unix_micros());
        Ok(SegmentSummary {
            file,
            start_micros,
            duration_micros,
            link: movie.link,
            tracks_checksum: movie.tracks_checksum(),
        })
    }

    /// The date in the header, if this is an MP4 file that has one.
    pub(crate) fn header_start_micros(&mut self) -> Option<i64> {
        Some(Movie::parse(&self.header().ok()?).ok()?.link?.wall_micros)
    }

    /// The offset of the fields of the [link](weft_proto::mp4::SegmentLink), if this is an MP4 file that has one.
    pub(crate) fn link_offset(&mut self) -> Option<u64> {
        let enter = |offset, kind| Some(self.find(kind, offset).ok()??.content.start);
        // The fields follow a version and flags.
        Some([b"moov", b"udta", b"mtxi"].into_iter().try_fold(0, enter)? + 4)
    }

    /// The content of `moov`, or the tables of a transport stream.
    pub(crate) fn header(&mut self) -> io::Result<Vec<u8>> {
        if self.is_transport_stream()? {
            return self.transport_tables();
        }
        let moov = self.find_header(b"moov", 0)?;
        self.read(&moov.ok_or_else(|| io::Error::new(ErrorKind::InvalidData, "it has no MP4 header"))?.content)
    }

    /// Returns the next fragments from `offset`, or none at the end.
    pub(crate) fn fragments(&mut self, offset: u64) -> io::Result<Vec<StoredFragment>> {
        self.some_fragments(offset, usize::MAX)
    }

    /// The same, with at most `count` fragments of an MP4 file.
    pub(crate) fn some_fragments(&mut self, mut offset: u64, count: usize) -> io::Result<Vec<StoredFragment>> {
        if self.is_transport_stream()? {
            return self.seek_points(offset);
        }
        let (mut fragments, mut bytes) = (Vec::new(), 0);
        while bytes < RECORDING_READ_BYTES_MAX
            && fragments.len() < count
            && let Some(moof) = self.find_header(b"moof", offset)?
            && let Some(mdat) = self.find(b"mdat", moof.content.end)?
        {
            offset = mdat.content.end;
            bytes += mdat.content.start - moof.offset;
            fragments.push(StoredFragment { offset: moof.offset, moof: self.read(&moof.content)?, data: mdat.content });
        }
        Ok(fragments)
    }

    /// Reads exactly this range. The caller limits its size.
    pub(crate) fn read(&mut self, range: &Range<u64>) -> io::Result<Vec<u8>> {
        self.file.read(range)
    }

    /// Returns the offset and the time at which the undamaged fragments end. `visit` gets each with its samples.
    pub(crate) fn measure(
        &mut self,
        movie: &mut Movie,
        mut visit: impl FnMut(&StoredFragment, &[Sample]),
    ) -> io::Result<(u64, i64)> {
        let (mut end, mut end_micros) = (0, 0);
        loop {
            let fragments = self.fragments(end)?;
            if fragments.is_empty() {
                return Ok((end, end_micros));
            }
            for fragment @ StoredFragment { offset, moof, data } in &fragments {
                let Ok(samples) = movie.samples(moof, *offset, data) else { return Ok((end, end_micros)) };
                end_micros = samples.iter().map(|sample| movie.end_micros(sample)).fold(end_micros, i64::max);
                end = data.end;
                visit(fragment, &samples);
            }
        }
    }

    /// Whether the rest of the file is empty, or the beginning of one fragment.
    pub(crate) fn is_unfinished_fragment(&mut self, offset: u64) -> io::Result<bool> {
        let head = self.read(&(offset..self.length.min(offset + 8)))?;
        Ok(head.get(4..8).is_none_or(|kind| kind == b"moof") && self.fragments(offset)?.is_empty())
    }

    /// Whether this is a whole MP4 file without fragments.
    pub(super) fn is_plain_mp4(&mut self) -> io::Result<bool> {
        if self.find(b"moof", 0)?.is_some() {
            return Ok(false);
        }
        let Some(moov) = self.find(b"moov", 0)? else { return Ok(false) };
        // ISO/IEC 14496-12 section 8.8.1: `mvex` announces fragments.
        Ok(self.find(b"mvex", moov.content.start)?.is_none() && self.find(b"mdat", 0)?.is_some())
    }

    /// Finds a box that is small enough to be read.
    fn find_header(&mut self, kind: &[u8; 4], offset: u64) -> io::Result<Option<StoredBox>> {
        let found = self.find(kind, offset)?;
        Ok(found.filter(|found| found.content.end - found.offset <= MP4_HEADERS_BYTES_MAX as u64))
    }

    fn find(&mut self, kind: &[u8; 4], mut offset: u64) -> io::Result<Option<StoredBox>> {
        for _ in 0..OTHER_BOXES_MAX {
            let left = self.length.saturating_sub(offset);
            let head = self.read(&(offset..offset + left.min(BoxHeader::BYTES_MAX as u64)))?;
            let Some(head) = BoxHeader::parse(&head).ok().flatten().filter(|head| head.length <= left) else { break };
            if head.kind == *kind {
                return Ok(Some(StoredBox { offset, content: offset + head.bytes as u64..offset + head.length }));
            }
            offset += head.length;
        }
        Ok(None)
    }
}
