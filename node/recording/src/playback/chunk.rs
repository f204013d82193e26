//! The media of a playlist, read from the recorded files on whichever node has them.

use std::ops::Range;

use axum::response::{IntoResponse as _, Response};
use futures_util::future::{OptionFuture, join3};
use hyper::header::{CACHE_CONTROL, CONTENT_LENGTH, CONTENT_TYPE};
use weft_proto::limits::MP4_HEADERS_BYTES_MAX;
use weft_proto::mp4::{self, BoxHeader, Movie, TrackEntry};
use weft_proto::recording::{Chunk, ClipSample, FileRange};
use weft_serve::session::permit::Permit;

use super::aac::{LeadIn, OutputTracks};
use super::body::{DownloadSlot, MediaFiles, Piece};
use super::clip_messages;
use super::error::PlaybackError;
use super::fragmented::{event_boxes, fragment};
use super::replay_messages;
use super::state::PlaybackState;
use super::timeline::read_movie;
use super::tracks::{KeptTracks, WantedTracks};
use crate::archive::{ArchiveError, Gathered, LocatedSegment};

/// The size of a read at the start of a box. It usually holds a whole `moof` and the header of its `mdat`.
const BOX_READ_BYTES: u64 = 4096;

/// What is requested about a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChunkContent {
    /// The initialisation segment for its file.
    Init,
    /// Its MP4 fragments.
    Fragments,
    /// One fragment with only its keyframes, for fast playback.
    Keyframes,
    /// Its MPEG-TS packets.
    Packets,
    /// Its captions, as WebVTT.
    Captions,
}

/// Reads the boxes of a chunk without their media.
struct BoxReader<'a> {
    segment: &'a LocatedSegment,
    end: u64,
    /// The last read, and its offset.
    window: (u64, Vec<u8>),
}

/// Returns a response that streams the content. A reader who rewinds gets no message before `rewinds_to`, and none
/// whose name the path has stopped listing.
pub(super) async fn respond(
    state: &PlaybackState,
    chunk: &Chunk,
    content: ChunkContent,
    choice: WantedTracks,
    permit: Permit,
    rewinds_to: Option<i64>,
) -> Result<Response, PlaybackError> {
    let slot = DownloadSlot::take(state)?;
    let Gathered { found, missing } = state.archive.segment_at(&permit.path, chunk.file_micros).await?;
    let segment = found.ok_or_else(|| PlaybackError::not_found(&missing))?;
    let mut files = vec![segment.clone()];
    let (pieces, content_type) = match content {
        ChunkContent::Init => {
            let stored = read_movie(&segment).await?.tracks;
            let tracks = OutputTracks::new(&KeptTracks::new(&stored, choice.filter).entries(&stored), choice.audio);
            (vec![Piece::Generated(mp4::init_of(&tracks.entries, None))], "video/mp4")
        }
        ChunkContent::Fragments | ChunkContent::Keyframes => {
            let movie = read_movie(&segment).await?;
            let kept = KeptTracks::new(&movie.tracks, choice.filter);
            let stored = kept.entries(&movie.tracks);
            let mut tracks = OutputTracks::new(&stored, choice.audio);
            // The stream's own time gives all files and playlists the same frames.
            tracks.align(chunk.shift_micros.saturating_sub(movie.link.as_ref().map_or(0, |link| link.dts_micros)));
            let is_whole = content == ChunkContent::Fragments;
            let converts = is_whole && tracks.converts();
            let lead_in = converts.then(|| LeadIn::find(state, &permit.path, &segment, chunk, &kept));
            let has_messages = is_whole && choice.filter.is_variant(&movie.tracks);
            let messages = has_messages.then(|| clip_messages::of_chunk(state, &permit.path, &segment, chunk));
            let samples = stored_chunk(&segment, movie, chunk, &kept);
            let (fragments, lead_in, messages) =
                join3(samples, OptionFuture::from(lead_in), OptionFuture::from(messages)).await;
            let fragments = if is_whole { fragments? } else { vec![keyframes(fragments?.concat(), &tracks.entries)] };
            let mut messages = messages.transpose()?.unwrap_or_default().beside(&fragments, &stored);
            if rewinds_to.is_some() {
                messages.retain(|(message, _)| replay_messages::carries(state, &permit.path, &message.content.name));
            }
            let events = event_boxes(messages);
            if let Some(lead_in) = lead_in.flatten() {
                // Their output belongs to the previous chunk.
                lead_in.fragments.iter().for_each(|samples| drop(tracks.push(samples)));
                files.push(lead_in.segment);
            }
            let parts: Vec<_> = fragments.iter().map(|samples| tracks.push(samples)).collect();
            let numbered = (1..).zip(parts.into_iter().filter(|part| !part.samples.is_empty()));
            let media = numbered.flat_map(|(number, part)| fragment(number, &tracks.entries, part));
            (events.chain(media).collect(), "video/mp4")
        }
        ChunkContent::Captions => {
            let earliest = rewinds_to.unwrap_or(i64::MIN);
            let text = replay_messages::captions(state, &permit.path, &segment.summary, chunk, earliest).await?;
            (vec![Piece::Generated(text.into())], "text/vtt; charset=utf-8")
        }
        ChunkContent::Packets => {
            // Each chunk must begin with the tables (RFC 8216 section 3.2).
            let tables = if chunk.bytes.start == 0 { Vec::new() } else { segment.header().await? };
            let packets =
                FileRange { segment: 0, offset: chunk.bytes.start, length: chunk.bytes.end - chunk.bytes.start };
            (vec![Piece::Generated(tables.into()), Piece::Stored(packets)], "video/mp2t")
        }
    };
    let length = [(CONTENT_LENGTH, pieces.iter().map(Piece::length).sum::<u64>())];
    let body = slot.stream(permit, MediaFiles::new(files).read(pieces));
    Ok(([(CONTENT_TYPE, content_type), (CACHE_CONTROL, "private, max-age=3600")], length, body).into_response())
}

/// Keeps the keyframes of the first video track, each lasting as long as its group.
fn keyframes(samples: Vec<ClipSample>, tracks: &[TrackEntry]) -> Vec<ClipSample> {
    let video = tracks.iter().position(|track| track.is_video);
    let mut kept: Vec<ClipSample> = Vec::new();
    for frame in samples.into_iter().filter(|it| Some(it.sample.track) == video) {
        if frame.sample.is_sync {
            kept.push(frame);
        } else if let Some(ClipSample { sample, .. }) = kept.last_mut() {
            sample.duration = sample.duration.saturating_add(frame.sample.duration);
        }
    }
    kept
}

/// Finds a chunk's samples in each stored fragment.
pub(super) async fn stored_chunk(
    segment: &LocatedSegment,
    mut movie: Movie,
    chunk: &Chunk,
    kept: &KeptTracks,
) -> Result<Vec<Vec<ClipSample>>, ArchiveError> {
    let changed = || ArchiveError::Failed(format!("{} has changed since it was listed", segment.summary.file));
    let mut reader = BoxReader { segment, end: chunk.bytes.end, window: (0, Vec::new()) };
    let mut fragments = Vec::new();
    let mut offset = chunk.bytes.start;
    let mut moof = None;
    while offset < chunk.bytes.end {
        let head = reader.read(offset..chunk.bytes.end.min(offset + BoxHeader::BYTES_MAX as u64)).await?;
        let head = BoxHeader::parse(&head).ok().flatten().filter(|head| head.length <= chunk.bytes.end - offset);
        let head = head.ok_or_else(changed)?;
        let content = offset + head.bytes as u64..offset + head.length;
        if head.kind == *b"moof" && head.length <= MP4_HEADERS_BYTES_MAX as u64 {
            moof = Some((offset, reader.read(content.clone()).await?));
        } else if let Some((start, moof)) = moof.take_if(|_| head.kind == *b"mdat") {
            let samples = movie.samples(&moof, start, &content).map_err(|_| changed())?;
            let samples = kept.select(chunk.select(&(start..content.end), samples, &movie.tracks));
            fragments.push(samples.into_iter().map(|sample| ClipSample { segment: 0, sample }).collect());
        }
        offset = content.end;
    }
    Ok(fragments)
}

impl BoxReader<'_> {
    /// Reads a range that ends within the chunk.
    async fn read(&mut self, range: Range<u64>) -> Result<Vec<u8>, ArchiveError> {
        let (offset, bytes) = &mut self.window;
        if range.start < *offset || range.end > *offset + bytes.len() as u64 {
            let end = self.end.min(range.start + BOX_READ_BYTES).max(range.end);
            *bytes = self.segment.read_whole(range.start..end).await?;
            *offset = range.start;
        }
        Ok(bytes[(range.start - *offset) as usize..(range.end - *offset) as usize].to_vec())
    }
}
