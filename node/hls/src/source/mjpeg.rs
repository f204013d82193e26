//! M-JPEG sources, which share `http://` with HLS. Their images have no timestamps, so each gets its time of arrival.

use bytes::Bytes;
use tracing::warn;
use weft_cluster::Publication;
use weft_cluster::path::EndReason;
use weft_proto::media::{Payload, TrackId, Tracks, Unit};
use weft_proto::opaque::{JpegPackets, JpegSplitter, jpeg_track};
use weft_proto::time::ClockRate;
use weft_serve::pull::{PullContext, SourceEnd, publication_end};

use super::http::StreamingResponse;

/// Whether a response is M-JPEG. Some servers state no useful type, so the first bytes count too.
pub(super) fn is_mjpeg(response: &StreamingResponse, first: &[u8]) -> bool {
    response.content_type.starts_with("multipart/")
        || [&b"--"[..], &[0xff, 0xd8]].iter().any(|start| first.trim_ascii_start().starts_with(start))
}

/// Publishes the images of a response that has begun with `first`.
pub(super) async fn publish(
    pull: &PullContext,
    mut response: StreamingResponse,
    first: &[u8],
) -> Result<SourceEnd, SourceEnd> {
    let single = || SourceEnd::Server("the URL gives a single image: use that of the camera's M-JPEG stream".into());
    let is_image = response.content_type.starts_with("image/");
    if is_image && response.has_length() {
        return Ok(single());
    }
    let mut count = 0_u64;
    let mut images = ImagePublisher { pull, publication: None, last_pts: i64::MIN, has_warned: false };
    let mut splitter = JpegSplitter::default();
    splitter.push(first);
    loop {
        while let Some(image) = splitter.next_image().map_err(|error| SourceEnd::Server(error.to_string()))? {
            images.publish(&image).await?;
            count += 1;
        }
        tokio::select! {
            end = publication_end(images.publication.as_mut()) => return Ok(end),
            chunk = response.next(pull) => splitter.push(&chunk?.ok_or_else(|| if is_image && count <= 1 { single() } else { SourceEnd::Closed })?),
        }
    }
}

struct ImagePublisher<'a> {
    pull: &'a PullContext,
    publication: Option<Publication>,
    last_pts: i64,
    has_warned: bool,
}

impl ImagePublisher<'_> {
    async fn publish(&mut self, image: &Bytes) -> Result<(), SourceEnd> {
        let Some(JpegPackets { payloads, is_standard }) = JpegPackets::of(image) else { return Ok(()) };
        if !is_standard && !std::mem::replace(&mut self.has_warned, true) {
            warn!(
                path = %self.pull.path,
                "RTSP readers cannot decode this source's images: RTP carries only baseline JPEG of up to 2040 pixels, in \
                 4:2:0 or 4:2:2 and with the standard Huffman tables; `transcode: [h264]` serves them"
            );
        }
        let publication = match &mut self.publication {
            Some(publication) => publication,
            none => {
                let tracks = Tracks::new(vec![jpeg_track()]).map_err(|error| SourceEnd::Server(error.to_string()))?;
                none.insert(self.pull.claim(tracks).await?)
            }
        };
        let arrival = ClockRate::VIDEO.from_micros(self.pull.fabric.clock().now().micros().cast_signed());
        // Images that arrive together must not share a timestamp, which would join their payloads.
        let pts = arrival.max(self.last_pts + ClockRate::VIDEO.from_micros(1000));
        self.last_pts = pts;
        let last = payloads.len() - 1;
        for (index, payload) in payloads.into_iter().enumerate() {
            publication.push(Unit {
                track: TrackId(0),
                pts,
                dts: pts,
                captured: None,
                random_access: index == 0,
                discardable: false,
                marker: index == last,
                payload: Payload::single(payload),
            });
        }
        publication.flush().map_err(|_| SourceEnd::Fabric(EndReason::Replaced))
    }
}
