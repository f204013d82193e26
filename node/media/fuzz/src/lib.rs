//! Shared code of the fuzz targets: the server's own audio decoding, and its limit on the size of a frame.

#[expect(dead_code, reason = "the targets do not encode")]
#[path = "../../src/convert/codecs/decode.rs"]
mod decode;

use weft_proto::media::{Codec, Kind};
use weft_proto::sdp::track_of;

use self::decode::AudioDecoder;

/// Unlike a length, a separator survives insertions and deletions.
pub const SEPARATOR: &[u8] = b"NEXT";

/// Enough for the state that frames share, and keeps each run short.
pub const FRAMES_MAX: usize = 8;

/// As `SNAPSHOT_REFERENCE_BYTES_MAX` in the server.
pub const REFERENCE_BYTES_MAX: usize = 200 << 20;

/// As `SNAPSHOT_SIDE_MAX` and `SNAPSHOT_PIXELS_MAX` in the server.
pub const fn is_too_large(width: usize, height: usize) -> bool {
    width > 8192 || height > 8192 || width * height > 4096 * 4096
}

/// Decodes the frames in `data`, each of which ends with [`SEPARATOR`]. An empty one counts as lost.
pub fn decode_audio(codec: &Codec, data: &[u8]) {
    if !decode::is_decodable(codec) {
        return;
    }
    let mut decoder = None;
    let mut lost = 0;
    for frame in frames(data) {
        if frame.is_empty() {
            lost += 1;
            continue;
        }
        let Ok(mut current) = decoder.take().map_or_else(|| AudioDecoder::new(codec), Ok) else { return };
        if lost > 0 {
            current.conceal(std::mem::take(&mut lost) * 480);
        }
        // As in the server, a decoder is replaced after an error.
        if let Ok(samples) = current.decode(frame) {
            assert!(samples.interleaved.iter().all(|sample| sample.abs() <= 1.0));
            decoder = Some(current);
        }
    }
}

/// Like [`decode_audio`], for the codec with this `rtpmap`.
pub fn decode_mapped(map: &str, data: &[u8]) {
    decode_audio(&track_of(Kind::Audio, 96, map, None).codec, data);
}

/// Splits off the first frame.
pub fn split_frame(data: &[u8]) -> (&[u8], &[u8]) {
    let end = data.windows(SEPARATOR.len()).position(|window| window == SEPARATOR);
    end.map_or((data, &[]), |end| (&data[..end], &data[end + SEPARATOR.len()..]))
}

fn frames(mut data: &[u8]) -> impl Iterator<Item = &[u8]> {
    let all = std::iter::from_fn(move || {
        let (frame, rest) = Some(data).filter(|data| !data.is_empty()).map(split_frame)?;
        data = rest;
        Some(frame)
    });
    all.take(FRAMES_MAX)
}
