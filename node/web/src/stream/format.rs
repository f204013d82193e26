//! The formats, the tracks that a reader gets in each, and what their writers share.

use std::cell::RefCell;
use std::rc::{Rc, Weak};

use bytes::Bytes;
use tracing::info;
use weft_cluster::stream::{Delivery, StreamKey};
use weft_cluster::{Subscription, TrackTolerance};
use weft_media::egress::ts::TsReader;
use weft_media::egress::worker_cache::{EgressId, WorkerCache};
use weft_proto::hls::Variant;
use weft_proto::id::Position;
use weft_proto::media::{Codec, Kind, Track, TrackId, Tracks};
use weft_proto::rtmp::tag::codec_support;
use weft_proto::{opaque, ts};
use weft_serve::data::{DataForms, FrameDates};
use weft_serve::http::ErrorCode;
use weft_serve::pull::labels;
use weft_serve::session::registry::SessionRecord;
use weft_serve::view::choose::CodecSupport;
use weft_serve::view::{NamedCodecs, asks_for_keyframes, codec_name};
use weft_serve::view::{hint_if_without_video, with_transcode_hint};

use super::flv::FlvWriter;
use super::mjpeg::{self, MjpegWriter};
use super::mp4::Mp4Writer;
use super::reader::MuxedBatch;
use crate::port::WebPort;
use crate::respond::WebError;

/// The rate of a new MP4 reader's first group, in bytes per second. Some players buffer only 2 MB while they append.
const MP4_BURST_RATE: u32 = 8_000_000;

/// The format of an endless response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamFormat {
    /// Video and audio.
    Media(Container),
    /// Timed data as server-sent events.
    Events,
}

/// A container of video and audio.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Container {
    Flv,
    Ts,
    Mp4,
    Mjpeg,
}

/// Turns a reader's units into bytes.
pub(super) trait StreamWriter {
    /// Learns the tracks of the units that follow, and the id that each had when the reader joined.
    fn note_tracks(&mut self, _: &Tracks, _joined: &[Option<TrackId>]) {}

    /// Writes a unit. `joined` is the id that its track had when the reader joined.
    fn write(&mut self, delivery: &Delivery, joined: TrackId, out: &mut MuxedBatch);

    /// Writes a message of timed data, if the format has a place for it.
    fn write_message(&mut self, _: &Delivery, _: &mut MuxedBatch) {}
}

/// The codecs that a reader takes.
pub(super) struct TrackChoice<'a> {
    format: Container,
    query: &'a str,
    /// From `?codecs=`.
    named: Option<NamedCodecs>,
}

/// The latest muxed units of a worker, for as long as it has a reader.
#[derive(Default)]
pub(crate) struct SharedBodies(RefCell<Weak<BodyCache>>);

pub(super) struct BodyCache {
    id: EgressId,
    bodies: WorkerCache<BodyKey, Bytes>,
}

/// Everything on which the bytes of a muxed unit depend.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct BodyKey {
    pub(super) stream: StreamKey,
    pub(super) position: Position,
    /// For MP4: the track's number, and the unit's decoding and presentation time.
    pub(super) timing: Option<(u32, i64, i64)>,
}

impl StreamFormat {
    pub(crate) fn of_file(file: &str) -> Option<Self> {
        let Some(extension) = file.strip_prefix("stream.") else { return (file == "data.sse").then_some(Self::Events) };
        Container::ALL.into_iter().find(|container| container.name() == extension).map(Self::Media)
    }

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Media(container) => container.name(),
            Self::Events => "sse",
        }
    }

    pub(super) const fn content_type(self) -> &'static str {
        match self {
            Self::Media(Container::Flv) => "video/x-flv",
            Self::Media(Container::Ts) => "video/mp2t",
            Self::Media(Container::Mp4) => "video/mp4",
            Self::Media(Container::Mjpeg) => mjpeg::CONTENT_TYPE,
            Self::Events => "text/event-stream",
        }
    }

    pub(super) fn burst_rate(self) -> Option<u32> {
        (self == Self::Media(Container::Mp4)).then_some(MP4_BURST_RATE)
    }
}

impl Container {
    const ALL: [Self; 4] = [Self::Flv, Self::Ts, Self::Mp4, Self::Mjpeg];

    const fn name(self) -> &'static str {
        match self {
            Self::Flv => "flv",
            Self::Ts => "ts",
            Self::Mp4 => "mp4",
            Self::Mjpeg => "mjpeg",
        }
    }

    fn carries(self, codec: &Codec) -> bool {
        match self {
            Self::Flv => codec_name(codec).is_some() && codec_support(codec).is_some(),
            Self::Ts => ts::carries(codec),
            Self::Mp4 => codec_name(codec).is_some() && Variant::Fmp4.carries(codec),
            Self::Mjpeg => matches!(codec, Codec::Opaque(config) if opaque::is_jpeg(config)),
        }
    }
}

impl<'a> TrackChoice<'a> {
    pub(super) fn new(format: Container, query: &'a str) -> Result<Self, WebError> {
        Ok(Self { format, query, named: NamedCodecs::of_query(query)? })
    }

    pub(super) fn support(&self, Track { codec, .. }: &Track) -> CodecSupport {
        let name = codec_name(codec).unwrap_or_default();
        match &self.named {
            _ if !self.format.carries(codec) => CodecSupport::No,
            Some(named) => named.support(codec),
            // Some players of FLV know H.265, and few know any further codec.
            None if self.format == Container::Flv => match name {
                "h264" | "aac" | "mp3" => CodecSupport::Yes,
                "h265" => CodecSupport::Doubtful,
                _ => CodecSupport::No,
            },
            _ => CodecSupport::Yes,
        }
    }

    fn accepts(&self, track: &Track) -> bool {
        self.support(track) > CodecSupport::No
    }

    pub(super) fn left_out(&self, tracks: &Tracks) -> Vec<&'static str> {
        tracks.left_out(|_, track| self.accepts(track))
    }

    /// Chooses the first video and audio track that the reader takes, or all of them for MPEG-TS.
    pub(super) fn writer(
        &self,
        subscription: Subscription,
        port: &WebPort,
        record: &SessionRecord,
        data_forms: DataForms,
    ) -> Result<(Subscription, Box<dyn StreamWriter>), WebError> {
        let tracks = subscription.tracks().clone();
        let taken = || tracks.iter().filter(|(_, track)| self.accepts(track));
        let first = |kind| taken().find(|(_, track)| track.kind() == kind);
        let chosen: Vec<(TrackId, &Track)> = match self.format {
            Container::Ts => taken().collect(),
            _ => [Kind::Video, Kind::Audio].into_iter().filter_map(first).collect(),
        };
        let ids: Vec<TrackId> = chosen.iter().map(|(id, _)| *id).collect();
        let hint = hint_if_without_video(&tracks, |id, _| ids.contains(&id));
        if chosen.is_empty() {
            let left_out = labels(&tracks);
            let why = format!("stream.{} carries none of the codecs ({left_out})", self.format.name());
            let why = if self.format == Container::Mjpeg { why } else { with_transcode_hint(why, &tracks) };
            return Err(WebError { code: ErrorCode::NoCodec, left_out, ..WebError::bad_request(why) });
        } else if hint.is_some() {
            let (path, session) = (subscription.stream().path(), record.id);
            info!(%path, %session, hint, "skipping video that the reader cannot receive");
        }
        let (key, bodies) = (subscription.key(), port.bodies.get());
        let writer: Box<dyn StreamWriter> = match self.format {
            Container::Flv => Box::new(FlvWriter::new(key, &chosen, bodies, data_forms)),
            Container::Mp4 => {
                let is_vlc = record.status().user_agent.contains("LibVLC");
                let mut writer = Mp4Writer::new(key, &chosen, bodies, is_vlc, FrameDates::of_query(self.query));
                if asks_for_keyframes(self.query)? {
                    writer.expect_keyframes();
                }
                Box::new(writer)
            }
            Container::Mjpeg => Box::new(MjpegWriter::new(key, chosen[0], bodies)),
            Container::Ts => {
                Box::new(port.transport_streams.reader(subscription.stream(), data_forms.in_transport_stream()))
            }
        };
        Ok((subscription.relying_on(ids).tolerating(TrackTolerance::Parameters), writer))
    }
}

impl StreamWriter for TsReader {
    fn write(&mut self, delivery: &Delivery, _: TrackId, out: &mut MuxedBatch) {
        out.pieces.extend(self.packets(delivery));
    }

    fn write_message(&mut self, delivery: &Delivery, out: &mut MuxedBatch) {
        out.pieces.extend(self.packets(delivery));
    }
}

impl SharedBodies {
    fn get(&self) -> Rc<BodyCache> {
        let known = self.0.borrow().upgrade();
        let cache = known.unwrap_or_else(|| Rc::new(BodyCache { id: EgressId::default(), bodies: WorkerCache::new() }));
        self.0.replace(Rc::downgrade(&cache));
        cache
    }
}

impl BodyCache {
    /// A worker serves the readers of a stream one after another, so only the first of them muxes a unit.
    pub(super) fn get_or_mux(&self, key: BodyKey, mux: impl FnOnce() -> Option<Bytes>) -> Option<Bytes> {
        self.bodies
            .get(self.id, &key, Bytes::clone)
            .or_else(|| mux().inspect(|body| self.bodies.insert(self.id, key, body.clone())))
    }
}
