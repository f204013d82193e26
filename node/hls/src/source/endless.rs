//! Sources that share `http://` with HLS, but are one endless response: M-JPEG, FLV and MPEG-TS.
//!
//! Servers state no useful type, and URLs have no telling extension, so the first bytes decide.

use bytes::{Bytes, BytesMut};
use weft_proto::flv::SIGNATURE;
use weft_proto::ts::{DETECTION_BYTES, is_transport_stream};
use weft_serve::pull::byte_stream::{ByteStream as _, publish_flv, publish_ts};
use weft_serve::pull::images::ImagePublisher;
use weft_serve::pull::{PullContext, SourceEnd};

use super::http::StreamingResponse;

const FILE_ADVICE: &str =
    "the URL serves a file, which cannot be a source: use a live stream, or publish it with ffmpeg";
const IMAGE_ADVICE: &str = "the URL gives a single image: use that of the camera's M-JPEG stream";

/// The format of an endless response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EndlessFormat {
    Mjpeg,
    Flv,
    Ts,
}

/// Reads enough of a response to tell whether it is such a stream. Returns the bytes that it has read.
pub(super) async fn detect(
    pull: &PullContext,
    response: &mut StreamingResponse,
) -> Result<(Option<EndlessFormat>, Bytes), SourceEnd> {
    let mut first = BytesMut::new();
    let mut format = None;
    while format.is_none() && first.len() < DETECTION_BYTES {
        let Some(chunk) = response.next(pull).await? else { break };
        first.extend_from_slice(&chunk);
        format = format_of(&response.content_type, &first);
    }
    Ok((format, first.freeze()))
}

/// Publishes a response that has begun with `first`, and returns the reason it ended.
pub(super) async fn publish(
    pull: &PullContext,
    format: EndlessFormat,
    mut response: StreamingResponse,
    first: &[u8],
) -> SourceEnd {
    match format {
        EndlessFormat::Mjpeg => publish_images(pull, response, first).await,
        // It would arrive as fast as the network allows, and again with each retry.
        _ if response.is_file() => SourceEnd::Server(FILE_ADVICE.into()),
        EndlessFormat::Flv => {
            let Err(end) = publish_flv(pull, &mut response, first).await;
            end
        }
        EndlessFormat::Ts => publish_ts(pull, &mut response, first).await,
    }
}

fn format_of(content_type: &str, first: &[u8]) -> Option<EndlessFormat> {
    let begins_with = |start: &[u8]| first.trim_ascii_start().starts_with(start);
    if content_type.starts_with("multipart/") || begins_with(b"--") || begins_with(&[0xff, 0xd8]) {
        Some(EndlessFormat::Mjpeg)
    } else if first.starts_with(SIGNATURE) {
        Some(EndlessFormat::Flv)
    } else if is_transport_stream(first) && !first.windows(4).any(|word| word == b"#EXT") {
        // The sync byte is the letter G, which a playlist's lines may repeat at just that distance.
        Some(EndlessFormat::Ts)
    } else {
        None
    }
}

async fn publish_images(pull: &PullContext, mut response: StreamingResponse, first: &[u8]) -> SourceEnd {
    let is_image = response.content_type.starts_with("image/");
    if is_image && response.has_length() {
        return SourceEnd::Server(IMAGE_ADVICE.into());
    }
    let mut images = ImagePublisher::new(pull);
    match images.run(&mut response, first).await {
        Err(SourceEnd::Closed) if is_image && images.count() <= 1 => SourceEnd::Server(IMAGE_ADVICE.into()),
        Err(end) => end,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periodic_playlist_is_no_transport_stream() {
        let line = format!("{:187}\n", "#EXT-X-PROGRAM-DATE-TIME:");
        assert_eq!(format_of("", line.repeat(6).as_bytes()), None);
        let packet = [&[0x47, 0x1f, 0xff, 0x10][..], &[0xff; 184]].concat();
        assert_eq!(format_of("", &packet.repeat(6)[100..]), Some(EndlessFormat::Ts));
    }
}
