//! Reads a whole segment and checks its structure, a stretch at a time. Frames are not decoded. Blocks.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::time::{Duration, Instant};

use weft_cluster::task::spawn_blocking;
use weft_proto::limits::MP4_HEADERS_BYTES_MAX;
use weft_proto::mp4::{BoxHeader, Movie};
use weft_proto::recording::RecordingFormat;
use weft_proto::wire::recording::{SegmentHealth, VerifyProgress};

use super::SegmentReader;
use crate::limits::RECORDING_READ_BYTES_MAX;

/// The top-level boxes that may lie between fragments.
const OTHER_BOXES: [&[u8; 4]; 11] =
    [b"ftyp", b"moov", b"styp", b"sidx", b"mfra", b"prft", b"emsg", b"meta", b"uuid", b"free", b"skip"];

/// Nodes send a plain MP4 file as damaged with this fixed text, because 0.5.0 cannot decode a new state.
const REMUXED: &str = "it was remuxed to plain MP4, which Weft does not play";

const PACKET_BYTES: u64 = 188;
const SYNC_BYTE: u8 = 0x47;

/// No check of a whole file takes longer.
const WHOLE_CHECK_TIMEOUT: Duration = Duration::from_secs(3600);

/// Opens a segment with its current length.
type Opener<'a> = &'a dyn Fn() -> io::Result<SegmentReader>;

/// Checks `file` from `offset`, which is zero or the result of an earlier call, until its end or `deadline`.
pub(crate) fn check(file: &str, offset: u64, deadline: Instant) -> VerifyProgress {
    check_with(&|| SegmentReader::open(file), RecordingFormat::of_name(file), offset, deadline)
}

/// Checks a whole file of any name.
pub(crate) fn check_whole(file: &str, format: RecordingFormat) -> VerifyProgress {
    check_with(&|| SegmentReader::open(file), format, 0, Instant::now() + WHOLE_CHECK_TIMEOUT)
}

/// Checks a whole segment on the blocking pool.
pub(crate) async fn is_damaged(file: &str) -> io::Result<bool> {
    let file = file.to_owned();
    let health = spawn_blocking(move || check_whole(&file, RecordingFormat::of_name(&file))).await?;
    Ok(matches!(health, VerifyProgress::Done(SegmentHealth::Damaged(_))))
}

/// Whether a file's only fault is that another program has rewritten it as plain MP4.
pub fn is_remuxed(health: &SegmentHealth) -> bool {
    // A repair appends its outcome.
    matches!(health, SegmentHealth::Damaged(why) if why.starts_with(REMUXED))
}

/// Like [`check`], for a segment in any place.
pub(crate) fn check_with(open: Opener<'_>, format: RecordingFormat, offset: u64, deadline: Instant) -> VerifyProgress {
    let checked = match format {
        RecordingFormat::Fmp4 => check_boxes(open, offset, deadline),
        RecordingFormat::Mpegts => check_packets(open, offset, deadline),
    };
    checked.unwrap_or_else(|error| match error.kind() {
        ErrorKind::NotFound => VerifyProgress::NotFound,
        _ => damaged(error.to_string()),
    })
}

fn check_boxes(open: Opener<'_>, mut offset: u64, deadline: Instant) -> io::Result<VerifyProgress> {
    let mut reader = open()?;
    if reader.length() == 0 {
        return Ok(VerifyProgress::Done(SegmentHealth::Unfinished));
    }
    if offset == 0 && reader.is_plain_mp4()? {
        return Ok(damaged(REMUXED.to_owned()));
    }
    let mut movie = Movie::parse(&reader.header()?).map_err(io::Error::other)?;
    // In this order, a file that has its duration has its final length too.
    let (is_closed, length) = (movie.duration_micros > 0, open()?.length());
    let (mut moof, mut has_part) = (None, offset > 0);
    while offset < length {
        let head = reader.read(&(offset..length.min(offset + BoxHeader::BYTES_MAX as u64)))?;
        let is_expected = |kind: &[u8; 4]| match moof {
            Some(_) => kind == b"mdat",
            None => kind == b"moof" || OTHER_BOXES.contains(&kind),
        };
        let head = match BoxHeader::parse(&head) {
            Ok(None) => break,
            Ok(Some(head)) if is_expected(&head.kind) => head,
            _ => return Ok(damaged(format!("invalid data at byte {offset}"))),
        };
        if head.length > length - offset {
            break;
        }
        let content = offset + head.bytes as u64..offset + head.length;
        if let Some((start, bytes)) = moof.take() {
            let bytes: Vec<u8> = bytes;
            if let Err(error) = movie.samples(&bytes, start, &content) {
                return Ok(damaged(format!("invalid part at byte {start}: {error}")));
            }
            read_through(&mut reader, &content)?;
            has_part = true;
            if content.end < length && deadline <= Instant::now() {
                return Ok(VerifyProgress::ContinueAt(content.end));
            }
        } else if head.kind == *b"moof" {
            if head.length > MP4_HEADERS_BYTES_MAX as u64 {
                return Ok(damaged(format!("invalid part at byte {offset}: its header is too large")));
            }
            moof = Some((offset, reader.read(&content)?));
        }
        offset = content.end;
    }
    Ok(match (is_closed, offset == length && moof.is_none() && has_part) {
        (false, _) => VerifyProgress::Done(SegmentHealth::Unfinished),
        (true, true) => VerifyProgress::Done(SegmentHealth::Intact),
        (true, false) => damaged(format!("it is cut off after byte {offset}")),
    })
}

fn check_packets(open: Opener<'_>, mut offset: u64, deadline: Instant) -> io::Result<VerifyProgress> {
    let mut reader = open()?;
    let length = reader.length();
    while offset < length {
        let end = length.min(offset + RECORDING_READ_BYTES_MAX / PACKET_BYTES * PACKET_BYTES);
        let bytes = reader.read(&(offset..end))?;
        if let Some(index) = bytes.iter().step_by(PACKET_BYTES as usize).position(|byte| *byte != SYNC_BYTE) {
            return Ok(damaged(format!("invalid data at byte {}", offset + index as u64 * PACKET_BYTES)));
        }
        offset = end;
        if offset < length && deadline <= Instant::now() {
            return Ok(VerifyProgress::ContinueAt(offset));
        }
    }
    let is_whole = length > 0 && length.is_multiple_of(PACKET_BYTES);
    Ok(VerifyProgress::Done(if is_whole { SegmentHealth::Intact } else { SegmentHealth::Unfinished }))
}

/// Reads a range only to find the disk's errors.
fn read_through(reader: &mut SegmentReader, range: &Range<u64>) -> io::Result<()> {
    let mut starts = range.clone().step_by(RECORDING_READ_BYTES_MAX as usize);
    starts.try_for_each(|start| reader.read(&(start..range.end.min(start + RECORDING_READ_BYTES_MAX))).map(drop))
}

const fn damaged(why: String) -> VerifyProgress {
    VerifyProgress::Done(SegmentHealth::Damaged(why))
}
