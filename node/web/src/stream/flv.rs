//! FLV. A reader has its own tag headers, with timestamps from zero, and shares the media.

use std::rc::Rc;

use bytes::{BufMut as _, Bytes, BytesMut};
use weft_cluster::stream::{Delivery, StreamKey};
use weft_proto::media::{Codec, Kind, Payload, Track, TrackId, Unit};
use weft_proto::rtmp::message::kind;
use weft_proto::rtmp::tag::{TagFormat, on_metadata, write_config, write_unit};
use weft_serve::data::{DataForms, ScriptData};

use super::format::{BodyCache, BodyKey, StreamWriter};
use super::reader::MuxedBatch;

const TAG_HEADER_BYTES: usize = 11;

/// A tag's size has 24 bits, and so has its signed composition time.
const TAG_BYTES_MAX: usize = 0xff_ffff;
const COMPOSITION_MILLIS_MAX: i64 = 0x7f_ffff;

pub(super) struct FlvWriter {
    stream: StreamKey,
    bodies: Rc<BodyCache>,
    /// Each track, and the configuration that the reader has of it.
    tracks: Vec<(TrackId, Option<Codec>)>,
    /// The bytes before the next tag: the file's header, or the size of the last tag.
    pending: BytesMut,
    zero_millis: Option<i64>,
    data_forms: DataForms,
}

impl FlvWriter {
    pub(super) fn new(
        stream: StreamKey,
        tracks: &[(TrackId, &Track)],
        bodies: Rc<BodyCache>,
        data_forms: DataForms,
    ) -> Self {
        // Players wait for every track that the header announces.
        let flags = tracks.iter().map(|(_, track)| if track.kind() == Kind::Video { 1 } else { 4 }).sum();
        let mut pending = BytesMut::from(&[b'F', b'L', b'V', 1, flags, 0, 0, 0, 9, 0, 0, 0, 0][..]);
        put_tag(&mut pending, kind::DATA, 0, &on_metadata(tracks.iter().map(|(_, track)| (TagFormat::First, *track))));
        Self {
            stream,
            bodies,
            tracks: tracks.iter().map(|(id, _)| (*id, None)).collect(),
            pending,
            zero_millis: None,
            data_forms,
        }
    }

    /// The media of a unit's tag, and the tag's size after it.
    fn mux(codec: &Codec, unit: &Unit) -> Option<Bytes> {
        let mut body = BytesMut::with_capacity(unit.payload.len() + 64);
        let head_bytes = write_unit(codec, TagFormat::First, unit, 0, &mut body)?.head_bytes;
        (head_bytes + 1..=TAG_BYTES_MAX).contains(&body.len()).then_some(())?;
        body.put_u32((TAG_HEADER_BYTES + body.len()) as u32);
        Some(body.freeze().slice(head_bytes..))
    }
}

impl StreamWriter for FlvWriter {
    fn write(&mut self, delivery: &Delivery, joined: TrackId, out: &mut MuxedBatch) {
        let (entry, unit) = (&delivery.entry, &delivery.entry.unit);
        let Some((track, (_, sent))) =
            entry.tracks.get(unit.track).zip(self.tracks.iter_mut().find(|it| it.0 == joined))
        else {
            return;
        };
        let (rate, tag_kind) = (track.clock_rate, if track.kind() == Kind::Video { kind::VIDEO } else { kind::AUDIO });
        let [dts, pts] = [delivery.dts(rate), delivery.pts(rate)].map(|it| millis_of(rate.to_micros(it)));
        let timestamp = (dts - *self.zero_millis.get_or_insert(dts)).max(0) as u32;
        let mut head = BytesMut::new();
        if sent.as_ref() != Some(&track.codec) {
            *sent = Some(track.codec.clone());
            if write_config(&track.codec, TagFormat::First, &mut head) {
                put_tag(&mut self.pending, tag_kind, timestamp, &head.split());
            }
        }
        let key = BodyKey { stream: self.stream, position: entry.position, timing: None };
        let Some(media) = self.bodies.get_or_mux(key, || Self::mux(&track.codec, unit)) else { return };
        let (empty, composition) =
            (Unit { payload: Payload::default(), ..*unit }, (pts - dts).clamp(0, COMPOSITION_MILLIS_MAX));
        let Some(layout) = write_unit(&track.codec, TagFormat::First, &empty, composition as i32, &mut head) else {
            return;
        };
        put_tag_header(&mut self.pending, tag_kind, timestamp, layout.head_bytes + media.len() - 4);
        self.pending.put_slice(&head[..layout.head_bytes]);
        out.pieces.extend([self.pending.split().freeze(), media]);
    }

    fn write_message(&mut self, delivery: &Delivery, out: &mut MuxedBatch) {
        let (Some(zero), Some(ScriptData { micros, bodies })) =
            (self.zero_millis, self.data_forms.script_data(delivery))
        else {
            return;
        };
        for body in bodies {
            put_tag(&mut self.pending, kind::DATA, (millis_of(micros) - zero).max(0) as u32, &body);
            out.pieces.push(self.pending.split().freeze());
        }
    }
}

const fn millis_of(micros: i64) -> i64 {
    micros.saturating_add(500).div_euclid(1_000)
}

fn put_tag_header(out: &mut BytesMut, tag_kind: u8, timestamp: u32, bytes: usize) {
    out.put_u8(tag_kind);
    out.put_uint(bytes as u64, 3);
    // The highest byte comes last.
    out.put_u32(timestamp.rotate_left(8));
    out.put_uint(0, 3);
}

fn put_tag(out: &mut BytesMut, tag_kind: u8, timestamp: u32, body: &[u8]) {
    put_tag_header(out, tag_kind, timestamp, body.len());
    out.put_slice(body);
    out.put_u32((TAG_HEADER_BYTES + body.len()) as u32);
}
