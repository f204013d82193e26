//! Compresses a playlist once for all viewers, although each has its own query string in the URIs.
//!
//! Deflate (RFC 1951) encodes repeated text as a reference to its previous occurrence. Only the first query string is
//! therefore spelled out. It gets an uncompressed block of its own, and the blocks before and after it are shared by all
//! viewers whose query strings have the same length.

use std::collections::VecDeque;
use std::io::{self, Read as _, Write as _};
use std::sync::Arc;

use flate2::read::GzDecoder;
use flate2::write::DeflateEncoder;
use flate2::{Compression, Crc};
use parking_lot::Mutex;
use weft_proto::hls::PlaylistTemplate;
use weft_web::files::gzip;

/// Enough for the forms of a muxer's current playlists, each with a few lengths of query string.
const RECENT_MAX: usize = 16;

/// Deflate, without a name, a date or an operating system (RFC 1952 section 2.3).
const GZIP_HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];

/// Compresses playlists, and remembers the most recent ones.
#[derive(Debug, Default)]
pub(crate) struct PlaylistCompressor {
    recent: Mutex<VecDeque<RecentPlaylist>>,
}

#[derive(Debug)]
struct RecentPlaylist {
    /// The playlist without query strings.
    text: Box<str>,
    query_length: usize,
    /// `None` if each viewer needs its own compression.
    blocks: Option<Arc<SharedBlocks>>,
}

#[derive(Debug)]
struct SharedBlocks {
    /// Ends with the header of the query string's block.
    before: Vec<u8>,
    after: Vec<u8>,
}

impl PlaylistCompressor {
    /// Returns the playlist with `query` in its URIs, in gzip format.
    pub(crate) fn compress(&self, playlist: &PlaylistTemplate, query: &str) -> io::Result<Vec<u8>> {
        let filled = playlist.fill(query);
        match self.shared_blocks(playlist, query, &filled) {
            Some(blocks) => Ok(blocks.join(query, &filled)),
            None => gzip(filled.as_bytes()),
        }
    }

    fn shared_blocks(&self, playlist: &PlaylistTemplate, query: &str, filled: &str) -> Option<Arc<SharedBlocks>> {
        // The check below relies on a query that differs from the placeholder in every byte.
        if !query.is_ascii() {
            return None;
        }
        // The lock is held while compressing, because all blocked reloads wake at once.
        let mut recent = self.recent.lock();
        if let Some(known) = recent.iter().find(|it| it.query_length == query.len() && *it.text == *playlist.plain()) {
            return known.blocks.clone();
        }
        // An encoder is free to spell a repetition out, which would leave bytes of the placeholder in the result.
        let is_exact = |blocks: &SharedBlocks| gunzip(&blocks.join(query, filled)).is_ok_and(|text| text == filled);
        let blocks = SharedBlocks::new(playlist, query.len()).filter(is_exact).map(Arc::new);
        recent.truncate(RECENT_MAX - 1);
        recent.push_front(RecentPlaylist {
            text: playlist.plain().into(),
            query_length: query.len(),
            blocks: blocks.clone(),
        });
        blocks
    }
}

impl SharedBlocks {
    fn new(playlist: &PlaylistTemplate, query_length: usize) -> Option<Self> {
        let start = playlist.first_query_offset()?;
        let text = with_placeholders(playlist, query_length)?;
        // At lower levels zlib-rs, which flate2 uses if any crate asks for it, spells out parts of long query strings.
        let mut encoder = DeflateEncoder::new(GZIP_HEADER.to_vec(), Compression::new(7));
        // A flush ends the block at a byte boundary, and later blocks can still refer to its text.
        let mut encode = |bytes: &[u8]| {
            encoder.write_all(bytes).and_then(|()| encoder.flush()).ok()?;
            Some(std::mem::take(encoder.get_mut()))
        };
        let mut before = encode(&text[..start])?;
        encode(&text[start..start + query_length])?;
        encoder.write_all(&text[start + query_length..]).ok()?;

        // The header of an uncompressed block (RFC 1951 section 3.2.4).
        let length = u16::try_from(query_length).ok()?;
        before.push(0);
        before.extend(length.to_le_bytes());
        before.extend((!length).to_le_bytes());
        Some(Self { before, after: encoder.finish().ok()? })
    }

    fn join(&self, query: &str, filled: &str) -> Vec<u8> {
        let mut crc = Crc::new();
        crc.update(filled.as_bytes());
        [&self.before, query.as_bytes(), &self.after, &crc.sum().to_le_bytes(), &crc.amount().to_le_bytes()].concat()
    }
}

/// Fills in a query string that has no ASCII and repeats no three bytes, so that each of its bytes can only be copied
/// from the same position in an earlier one. Returns `None` if there is no such string of this length.
fn with_placeholders(playlist: &PlaylistTemplate, length: usize) -> Option<Vec<u8>> {
    let pairs = (0x80..0xc0).flat_map(|high| (0xc0..=0xff).map(move |low| [high, low]));
    let placeholder: Vec<u8> = pairs.flatten().take(length).collect();
    if placeholder.len() < length {
        return None;
    }
    let marked = playlist.fill("\0");
    let pieces: Vec<&[u8]> = marked.split('\0').map(str::as_bytes).collect();
    Some(pieces.join(&placeholder[..]))
}

fn gunzip(bytes: &[u8]) -> io::Result<String> {
    let mut text = String::new();
    GzDecoder::new(bytes).read_to_string(&mut text)?;
    Ok(text)
}

#[cfg(test)]
mod tests {
    use weft_config::audio::AudioTarget;
    use weft_proto::bitstream::Captions;
    use weft_proto::hls::{MediaPlaylist, Rendition, SegmenterEvent, Variant, Window, WindowLimits, media_playlist};
    use weft_proto::id::Epoch;
    use weft_proto::media::{PartMark, SegmentMark, Tracks};
    use weft_proto::time::WallClock;

    use super::*;

    fn playlist(parts: u32) -> PlaylistTemplate {
        let mut window = Window::new(WindowLimits { listed: 7 }, 1);
        let tracks = Tracks::new(vec![AudioTarget::Aac.track()]).unwrap();
        let mark = SegmentMark::default();
        window.take(SegmenterEvent::Begin { epoch: Epoch(1), mark, start_micros: 0, tracks, inits: Vec::new() });
        for index in 0..parts {
            let mark = PartMark { number: index.into(), index, independent: index % 10 == 0 };
            let bodies = vec![Some("part".into())];
            window.take(SegmenterEvent::Part { mark, duration_micros: 200_000, bodies, captions: Captions::default() });
        }
        media_playlist(&MediaPlaylist {
            window: &window,
            renditions: &[Rendition::Main],
            index: 0,
            variant: Variant::LowLatency,
            born: WallClock::default(),
            skip: false,
        })
    }

    /// Checks the responses for three viewers, and returns how many sets of shared blocks were made.
    fn serve_viewers(playlist: &PlaylistTemplate, query_length: usize) -> usize {
        let compressor = PlaylistCompressor::default();
        for pattern in ["a", "?session=0123456789abcdef", "#EXT-X-PART:"] {
            let query: String = pattern.chars().cycle().take(query_length).collect();
            assert_eq!(gunzip(&compressor.compress(playlist, &query).unwrap()).unwrap(), playlist.fill(&query));
        }
        let recent = compressor.recent.lock();
        assert_eq!(recent.len(), 1, "a failure to share is remembered too");
        recent.iter().filter(|it| it.blocks.is_some()).count()
    }

    #[test]
    fn viewers_share_one_compression() {
        let playlist = playlist(40);
        for length in 0..180 {
            assert_eq!(serve_viewers(&playlist, length), 1, "{length}");
        }
        // A reference covers at most 258 bytes. At a few lengths, the rest is too short for another one.
        let shared: usize = (180..700).map(|length| serve_viewers(&playlist, length)).sum();
        assert!(shared >= 500, "{shared} of 520");
    }

    #[test]
    fn unusual_playlists_are_compressed_too() {
        for (parts, length) in [(0, 80), (1, 1), (3, 2), (400, 300), (3, 9_000)] {
            serve_viewers(&playlist(parts), length);
        }
    }
}
