//! M-JPEG as a multipart response, which an `<img>` element plays.

use std::rc::Rc;

use bytes::Bytes;
use weft_cluster::stream::{Delivery, StreamKey};
use weft_proto::limits::OPAQUE_PENDING_BYTES_MAX;
use weft_proto::media::{Track, TrackId, Unit};
use weft_proto::opaque::OpaqueAssembler;

use super::format::{BodyCache, BodyKey, StreamWriter};
use super::reader::MuxedBatch;

pub(super) const CONTENT_TYPE: &str = "multipart/x-mixed-replace; boundary=frame";

/// Follows each image at once, because browsers show an image only when they see it.
const BOUNDARY: &[u8] = b"\r\n--frame\r\n";

/// An image of the greatest size has this many payloads, if they are small.
const PAYLOADS_MAX: usize = OPAQUE_PENDING_BYTES_MAX / 256;

pub(super) struct MjpegWriter {
    stream: StreamKey,
    bodies: Rc<BodyCache>,
    track: TrackId,
    assembler: Option<OpaqueAssembler>,
    /// The payloads of the current image, in case this reader is the first to need it.
    pending: Vec<Unit>,
    has_begun: bool,
}

impl MjpegWriter {
    pub(super) fn new(stream: StreamKey, (id, track): (TrackId, &Track), bodies: Rc<BodyCache>) -> Self {
        Self {
            stream,
            bodies,
            track: id,
            assembler: OpaqueAssembler::new(track),
            pending: Vec::new(),
            has_begun: false,
        }
    }
}

impl StreamWriter for MjpegWriter {
    fn write(&mut self, delivery: &Delivery, joined: TrackId, out: &mut MuxedBatch) {
        let Some(assembler) = self.assembler.as_mut().filter(|_| joined == self.track) else { return };
        let unit = &delivery.entry.unit;
        if self.pending.len() >= PAYLOADS_MAX || self.pending.last().is_some_and(|last| last.pts != unit.pts) {
            self.pending.clear();
        }
        self.pending.push(unit.clone());
        if !unit.marker {
            return;
        }
        let key = BodyKey { stream: self.stream, position: delivery.entry.position, timing: None };
        let image = self.bodies.get_or_mux(key, || {
            let mut image = None;
            self.pending.iter().for_each(|payload| assembler.push(payload, |whole| image = Some(whole.payload)));
            image?.frames().next().map(|frame| frame.to_bytes())
        });
        self.pending.clear();
        if let Some(image) = image {
            let start = if std::mem::replace(&mut self.has_begun, true) { "" } else { "--frame\r\n" };
            let head = format!("{start}Content-Type: image/jpeg\r\nContent-Length: {}\r\n\r\n", image.len());
            out.pieces.extend([head.into(), image, Bytes::from_static(BOUNDARY)]);
        }
    }
}
