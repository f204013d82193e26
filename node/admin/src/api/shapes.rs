//! The API's representation of paths.
//!
//! The structs store each value once. The JSON repeats some under the older names that MediaMTX still sends. Field
//! names and order follow MediaMTX.

use std::fmt;
use std::time::SystemTime;

use serde::{Serialize, Serializer};
use utoipa::ToSchema;
use weft_base::clock::rfc3339;
use weft_recording::status::RecorderStatus;
use weft_serve::camera::CameraEvents;

/// A wall-clock time, serialized as RFC 3339.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ToSchema)]
#[schema(value_type = String, format = DateTime)]
pub struct Timestamp(pub SystemTime);

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&rfc3339(self.0))
    }
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&rfc3339(self.0))
    }
}

/// A publisher of a path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct PeerRef {
    /// The session type: `rtspSession`, `webRTCSession`, …
    #[serde(rename = "type")]
    pub kind: &'static str,
    /// Its id, or empty if it has none.
    pub id: String,
}

/// A reader of a path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ReaderRef {
    /// The session type.
    #[serde(rename = "type")]
    pub kind: &'static str,
    /// Its id.
    pub id: String,
    /// The name of the node that it is on.
    pub node: String,
}

/// A publisher that is waiting to take over.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct StandbyRef {
    /// The session type.
    #[serde(rename = "type")]
    pub kind: &'static str,
    /// Its id.
    pub id: String,
    /// The name of the node that it is on.
    pub node: String,
    /// Lower ranks take over first. 0 means that it connected as a regular publisher.
    pub rank: u8,
    /// Whether it could take over now.
    pub ready: bool,
}

/// A relay of a path between two nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct RelayRef {
    /// The name of the sending node.
    pub from: String,
    /// The name of the receiving node.
    pub to: String,
}

/// Converted audio of a path on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ConversionInfo {
    /// The label of the original codec.
    pub from: &'static str,
    /// The label of the codec that readers get.
    pub to: &'static str,
    /// The name of the node.
    pub node: String,
    /// Whether the node converts, as opposed to receiving the result from the owner.
    pub converting: bool,
    /// The readers, recorders and forwards that get it from that node.
    pub readers: usize,
}

/// One name of a path's timed data.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DataStatus {
    /// The name, from the key `data`.
    pub name: String,
    /// The messages that the path's present node has admitted.
    pub messages: u64,
    /// The publisher's messages that exceeded the limits.
    pub messages_dropped: u64,
    /// The average of a recent 5 s.
    pub messages_per_second: f64,
    /// The same for the bytes of the payloads.
    pub bytes_per_second: f64,
}

/// One version of a path's video.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct RenditionStatus {
    /// Its name for `?rendition=`.
    pub name: String,
    /// The path that carries it.
    pub path: String,
    /// Its position among the video tracks of that path, from 1.
    pub track: u8,
    /// The ids of the sessions that read it, either by name or by switching.
    pub readers: Vec<String>,
    /// For a transcoded output that is running, or cannot start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transcoder: Option<weft_media::transcode::TranscoderStatus>,
}

/// A track of a path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrackInfo {
    /// The codec's label, see `weft_proto::media::Codec::label`.
    pub codec: &'static str,
    /// Known properties, such as `width`, `height`, `profile` and `level`, or `sampleRate` and `channelCount`.
    #[schema(value_type = Option<Object>)]
    pub codec_props: Option<CodecProps>,
}

/// Properties of a codec.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
#[expect(missing_docs, reason = "each variant's comment covers its fields")]
pub enum CodecProps {
    /// AV1.
    Av1 { width: u32, height: u32, profile: u8, level: u8, tier: u8 },
    /// VP9.
    Vp9 { profile: u8 },
    /// H.264 and H.265, with human-readable profile and level: `High`, `4.1`.
    H26x { width: u32, height: u32, profile: String, level: String },
    /// Opus.
    Opus { channel_count: u8 },
    /// MPEG-4 audio and AC-3.
    Audio { sample_rate: u32, channel_count: u8 },
    /// G.711.
    G711 { mu_law: bool, sample_rate: u32, channel_count: u8 },
    /// Linear PCM.
    Lpcm { bit_depth: u8, sample_rate: u32, channel_count: u8 },
}

/// A path.
#[derive(Clone, Debug, PartialEq)]
pub struct PathInfo {
    /// Its name.
    pub name: String,
    /// The name of its configuration.
    pub conf_name: String,
    /// Whether its configuration says `disabled: yes`.
    pub is_disabled: bool,
    /// When it became readable, if it is.
    pub available: Option<Timestamp>,
    /// When its publisher or source connected, if one is connected.
    pub online: Option<Timestamp>,
    /// Its publisher or source.
    pub source: Option<PeerRef>,
    /// Its tracks.
    pub tracks: Vec<TrackInfo>,
    /// Its readers on this node.
    pub readers: Vec<ReaderRef>,
    /// Its relays from this node to others.
    pub relays: Vec<RelayRef>,
    /// Its standby publishers on this node.
    pub standbys: Vec<StandbyRef>,
    /// Its converted audio on this node.
    pub conversions: Vec<ConversionInfo>,
    /// Its renditions, with their readers on this node.
    pub renditions: Vec<RenditionStatus>,
    /// Its timed data.
    pub data: Vec<DataStatus>,
    /// The number of entries in its `forward`.
    pub forward_count: usize,
    /// How often a standby has taken over on this node.
    pub takeovers: u64,
    /// If its publisher has taken over as a standby: whether it continued with the next frame.
    pub seamless_takeover: Option<bool>,
    /// If it did not, why.
    pub takeover_reason: Option<String>,
    /// Bytes received.
    pub inbound_bytes: u64,
    /// Bytes sent to readers by this node.
    pub outbound_bytes: u64,
    /// Frames that arrived damaged.
    pub inbound_frames_in_error: u64,
    /// The source's current error, and when it began.
    pub trouble: Option<(String, Timestamp)>,
    /// Whether it is being recorded, if it should be.
    pub record_state: Option<RecorderStatus>,
    /// Whether its camera's events arrive, if it follows them.
    pub camera_events: Option<CameraEvents>,
    /// The name of the node that owns it.
    pub node: String,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = Path)]
pub(super) struct PathBody<'a> {
    name: &'a str,
    conf_name: &'a str,
    ready: bool,
    ready_time: Option<Timestamp>,
    available: bool,
    available_time: Option<Timestamp>,
    online: bool,
    online_time: Option<Timestamp>,
    source: Option<&'a PeerRef>,
    tracks: Vec<&'static str>,
    tracks2: &'a [TrackInfo],
    readers: &'a [ReaderRef],
    reader_count: usize,
    forward_dest_count: usize,
    /// Whether a recorder is writing.
    recording: bool,
    inbound_bytes: u64,
    outbound_bytes: u64,
    inbound_frames_in_error: u64,
    bytes_received: u64,
    bytes_sent: u64,
    node: &'a str,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    disabled: bool,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    relays: &'a [RelayRef],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    standbys: &'a [StandbyRef],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    conversions: &'a [ConversionInfo],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    renditions: &'a [RenditionStatus],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    data: &'a [DataStatus],
    #[serde(skip_serializing_if = "is_zero")]
    takeovers: u64,
    /// If the publisher has taken over as a standby: whether it continued with the next frame.
    #[serde(skip_serializing_if = "Option::is_none")]
    seamless_takeover: Option<bool>,
    /// Why the takeover was not seamless.
    #[serde(skip_serializing_if = "Option::is_none")]
    takeover_reason: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    source_error: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    source_error_time: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    record_state: Option<&'a RecorderStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    camera_events: Option<&'a CameraEvents>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl Serialize for PathInfo {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        PathBody {
            name: &self.name,
            conf_name: &self.conf_name,
            ready: self.available.is_some(),
            ready_time: self.available,
            available: self.available.is_some(),
            available_time: self.available,
            online: self.online.is_some(),
            online_time: self.online,
            source: self.source.as_ref(),
            tracks: self.tracks.iter().map(|track| track.codec).collect(),
            tracks2: &self.tracks,
            readers: &self.readers,
            reader_count: self.readers.len(),
            forward_dest_count: self.forward_count,
            recording: self.record_state.as_ref().is_some_and(|status| status.state == "recording"),
            inbound_bytes: self.inbound_bytes,
            outbound_bytes: self.outbound_bytes,
            inbound_frames_in_error: self.inbound_frames_in_error,
            bytes_received: self.inbound_bytes,
            bytes_sent: self.outbound_bytes,
            node: &self.node,
            disabled: self.is_disabled,
            relays: &self.relays,
            standbys: &self.standbys,
            conversions: &self.conversions,
            renditions: &self.renditions,
            data: &self.data,
            takeovers: self.takeovers,
            seamless_takeover: self.seamless_takeover,
            takeover_reason: self.takeover_reason.as_deref(),
            source_error: self.trouble.as_ref().map(|(reason, _)| reason.as_str()),
            source_error_time: self.trouble.as_ref().map(|(_, since)| *since),
            record_state: self.record_state.as_ref(),
            camera_events: self.camera_events.as_ref(),
        }
        .serialize(serializer)
    }
}
