//! Publishes M-JPEG from an endless response or a pipe. Its images have no timestamps, so each gets its time of arrival.

use std::convert::Infallible;

use bytes::Bytes;
use tracing::warn;
use weft_cluster::Publication;
use weft_cluster::path::EndReason;
use weft_proto::media::{Payload, TrackId, Tracks, Unit};
use weft_proto::opaque::{JpegPackets, JpegSplitter, jpeg_track};
use weft_proto::time::ClockRate;

use super::byte_stream::ByteStream;
use super::{PullContext, SourceEnd, publication_end};

/// Publishes the images of one attempt.
pub struct ImagePublisher<'a> {
    pull: &'a PullContext,
    publication: Option<Publication>,
    last_pts: i64,
    has_warned: bool,
    count: u64,
}

impl<'a> ImagePublisher<'a> {
    /// Creates a publisher, which claims the path at the first image.
    pub const fn new(pull: &'a PullContext) -> Self {
        Self { pull, publication: None, last_pts: i64::MIN, has_warned: false, count: 0 }
    }

    /// The images that have arrived.
    pub const fn count(&self) -> u64 {
        self.count
    }

    /// Publishes a stream that has begun with `first`.
    pub async fn run(&mut self, input: &mut impl ByteStream, first: &[u8]) -> Result<Infallible, SourceEnd> {
        let mut splitter = JpegSplitter::default();
        splitter.push(first);
        loop {
            while let Some(image) = splitter.next_image().map_err(|error| SourceEnd::Server(error.to_string()))? {
                self.publish(&image).await?;
                self.count += 1;
            }
            tokio::select! {
                end = publication_end(self.publication.as_mut()) => return Err(end),
                chunk = input.next(self.pull) => splitter.push(&chunk?.ok_or(SourceEnd::Closed)?),
            }
        }
    }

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
