//! One track of a publisher: its subscription, and the container of its frames.

use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, LocalBoxStream};
use futures_util::{FutureExt as _, StreamExt as _};
use hang::catalog::{Container, PRIORITY};
use moq_net::{Timestamp, broadcast, track};
use weft_proto::bitstream::ElementaryUnit;
use weft_proto::media::{Kind, StampedMessage, Track, TrackTags};
use weft_proto::mp4::{ChunkUnpacker, DecoderConfig, Mp4Demuxer};

use super::catalog::CatalogTrack;
use super::groups::{OrderedFrames, TrackItem};
use crate::data::parse_messages;

/// A relay has half a minute of old groups, which would only delay the start.
const FIRST_GROUP_AGE_MAX: Duration = Duration::from_secs(1);

pub(super) struct SubscribedTrack {
    pub(super) offered: CatalogTrack,
    /// `None` after its end.
    items: Option<LocalBoxStream<'static, TrackItem>>,
    unpacker: Unpacker,
}

enum Unpacker {
    Legacy(ChunkUnpacker),
    Loc(ChunkUnpacker),
    Cmaf(Box<Mp4Demuxer>),
    Messages,
}

/// The contents of a frame.
#[derive(Default)]
pub(super) struct Unpacked {
    pub(super) units: Vec<ElementaryUnit>,
    pub(super) messages: Vec<StampedMessage>,
    pub(super) lost: u32,
}

impl SubscribedTrack {
    /// Subscribes. Returns `None` if the codec or the container is not supported.
    pub(super) fn open(broadcast: &broadcast::Consumer, offered: CatalogTrack) -> Option<Self> {
        let unpacker = Unpacker::new(&offered)?;
        let priority = if offered.kind == Kind::Video { PRIORITY.video } else { PRIORITY.audio };
        let subscription = track::Subscription::default().with_priority(priority).with_max_age(FIRST_GROUP_AGE_MAX);
        let subscribing = broadcast.track(&offered.name).ok()?.subscribe(subscription);
        let frames = subscribing.into_stream().filter_map(async |track| track.ok().map(OrderedFrames::new));
        let items =
            frames.flat_map(|frames| stream::unfold(frames, async |mut frames| Some((frames.next().await?, frames))));
        Some(Self { offered, items: Some(items.boxed_local()), unpacker })
    }

    /// Follows a new entry of the catalog for the same track. Returns whether that is supported.
    pub(super) fn update(&mut self, offered: CatalogTrack) -> bool {
        // A new profile or level comes in band too. Another unpacker would not know the track until a keyframe.
        let essence = |track: &CatalogTrack| {
            let family = track.decoder.codec.split('.').next().unwrap_or_default().to_owned();
            (track.container.clone(), DecoderConfig { codec: family, ..track.decoder.clone() })
        };
        if essence(&offered) != essence(&self.offered) {
            let Some(unpacker) = Unpacker::new(&offered) else { return false };
            self.unpacker = unpacker;
        }
        self.offered = offered;
        true
    }

    /// The track of its units, once the parameters are known.
    pub(super) fn track(&self) -> Option<(Track, TrackTags)> {
        let track = match &self.unpacker {
            Unpacker::Legacy(chunks) | Unpacker::Loc(chunks) => chunks.track(),
            Unpacker::Cmaf(demuxer) => demuxer.tracks().next()?,
            Unpacker::Messages => None,
        };
        Some((track?, TrackTags { language: self.offered.language, ..TrackTags::default() }))
    }

    pub(super) const fn has_ended(&self) -> bool {
        self.items.is_none()
    }

    /// Ready with `None` once, at the track's end.
    pub(super) fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Option<Unpacked>> {
        let Some(items) = &mut self.items else { return Poll::Pending };
        let lost = || Unpacked { lost: 1, ..Unpacked::default() };
        Poll::Ready(match std::task::ready!(items.poll_next_unpin(cx)) {
            Some(TrackItem::Frame(frame)) => Some(self.unpacker.unpack(frame).unwrap_or_else(lost)),
            Some(TrackItem::Loss) if self.offered.kind == Kind::Data => Some(Unpacked::default()),
            Some(TrackItem::Loss) => Some(lost()),
            None => {
                self.items = None;
                None
            }
        })
    }
}

impl Unpacker {
    fn new(offered: &CatalogTrack) -> Option<Self> {
        match &offered.container {
            _ if offered.kind == Kind::Data => Some(Self::Messages),
            Container::Legacy => ChunkUnpacker::new(&offered.decoder).map(Self::Legacy),
            Container::Loc => ChunkUnpacker::new(&offered.decoder).map(Self::Loc),
            Container::Cmaf { init } => {
                let mut demuxer = Box::new(Mp4Demuxer::new());
                demuxer.push(init).ok()?;
                demuxer.flush();
                let has_one_track = demuxer.tracks().len() == 1;
                has_one_track.then_some(Self::Cmaf(demuxer))
            }
            Container::Unknown(_) => None,
        }
    }

    /// Returns `None` if the frame is malformed.
    fn unpack(&mut self, frame: Bytes) -> Option<Unpacked> {
        let (chunks, timestamp, chunk) = match self {
            Self::Legacy(chunks) => {
                let frame = hang::container::Frame::decode(frame).ok()?;
                (chunks, frame.timestamp, frame.payload)
            }
            Self::Loc(chunks) => {
                let frame = moq_loc::decode(frame).ok()?;
                let timestamp = Timestamp::from_scale(frame.timestamp, frame.timescale.unwrap_or(1_000_000)).ok()?;
                (chunks, timestamp, frame.payload)
            }
            Self::Cmaf(demuxer) => {
                let parsed = demuxer.push(&frame);
                demuxer.flush();
                // The frame may have held another initialisation segment, with further tracks.
                let units = std::iter::from_fn(|| demuxer.take()).filter(|taken| taken.unit.track.0 == 0).collect();
                let lost = demuxer.take_dropped().max(parsed.is_err().into());
                return Some(Unpacked { units, messages: demuxer.take_messages(), lost });
            }
            // A damaged message is no loss of media.
            Self::Messages => {
                return Some(Unpacked { messages: parse_messages(&frame).unwrap_or_default(), ..Unpacked::default() });
            }
        };
        // Publishers mark the end of a track's media with an empty frame.
        if chunk.is_empty() {
            return Some(Unpacked::default());
        }
        let unit = chunks.unit(timestamp.as_micros().try_into().ok()?, &chunk)?;
        Some(Unpacked { units: vec![unit], ..Unpacked::default() })
    }
}
