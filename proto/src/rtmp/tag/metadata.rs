//! The `onMetaData` message, which describes a stream before its media starts (FLV 10.1, annex E.5; Enhanced RTMP v2,
//! section "Enhancing onMetaData").

use bytes::Bytes;
use smallvec::SmallVec;

use super::{TagFormat, audio, codec_support, video};
use crate::bitstream::{CodecProp, codec_props};
use crate::limits::TRACKS_MAX;
use crate::media::{Codec, G711Law, Kind, Track};
use crate::rtmp::amf0::{self, Object, Value};

/// Returns the kind and number of each track that the metadata announces. The list is empty if it announces none.
pub fn announced(values: &[Value]) -> SmallVec<(Kind, u8), 2> {
    let Some(object) = values.iter().rev().find_map(Value::as_object) else { return SmallVec::new() };
    let mut tracks = SmallVec::new();
    for (kind, codec, map) in
        [(Kind::Video, "videocodecid", "videoTrackIdInfoMap"), (Kind::Audio, "audiocodecid", "audioTrackIdInfoMap")]
    {
        if object.get(codec).map_or_else(|| kind == Kind::Video && has_size_alone(object), names_codec) {
            tracks.push((kind, 0));
        }
        let more = object.get(map).and_then(Value::as_object).map_or(&[][..], |map| &map.0);
        let numbers = more.iter().filter_map(|(number, _)| number.parse().ok());
        let room = TRACKS_MAX.saturating_sub(tracks.len());
        tracks.extend(numbers.filter(|number| *number > 0).take(room).map(|number| (kind, number)));
    }
    tracks
}

/// Dahua cameras announce an audio codec but only a size for video, and start the video later. Without this check,
/// readers in the first second would get audio only. If there is no audio codec either, the metadata announces nothing
/// and the receiver waits for both tracks.
fn has_size_alone(object: &Object) -> bool {
    let has_size = matches!(object.get("width"), Some(Value::Number(width)) if *width > 0.0);
    has_size && object.get("audiocodecid").is_some()
}

/// Whether the value identifies a codec: an FLV id, a FourCC or, from some encoders, a name. 0 means no codec. For
/// audio, 0 is formally native-endian PCM, but no encoder sends that.
fn names_codec(value: &Value) -> bool {
    match value {
        Value::Number(number) => *number > 0.0,
        Value::String(name) => !name.is_empty(),
        _ => false,
    }
}

/// Encodes the `onMetaData` payload that describes these tracks to a player.
pub fn on_metadata<'a>(tracks: impl IntoIterator<Item = (TagFormat, &'a Track)>) -> Bytes {
    on_metadata_with(tracks, &[])
}

/// Like [`on_metadata`], with further numbers such as `framerate`.
pub fn on_metadata_with<'a>(
    tracks: impl IntoIterator<Item = (TagFormat, &'a Track)>,
    numbers: &[(&str, f64)],
) -> Bytes {
    let mut all: Vec<_> = numbers.iter().map(|(name, number)| ((*name).to_owned(), Value::Number(*number))).collect();
    let mut numbered = [(Kind::Video, Vec::new()), (Kind::Audio, Vec::new())];
    for (form, track) in tracks {
        let properties = properties(&track.codec, form);
        match form {
            TagFormat::First => all.extend(properties),
            TagFormat::Numbered(number) => {
                let value = (number.to_string(), Value::Object(Object(properties)));
                numbered
                    .iter_mut()
                    .filter(|(kind, _)| *kind == track.kind())
                    .for_each(|(_, map)| map.push(value.clone()));
            }
        }
    }
    for ((_, map), name) in numbered.into_iter().zip(["videoTrackIdInfoMap", "audioTrackIdInfoMap"]) {
        if !map.is_empty() {
            all.push((name.to_owned(), Value::Object(Object(map))));
        }
    }
    all.push(("encoder".to_owned(), Value::String("Weft".to_owned())));
    amf0::write_all(&[Value::String("onMetaData".to_owned()), Value::EcmaArray(Object(all))])
}

fn properties(codec: &Codec, form: TagFormat) -> Vec<(String, Value)> {
    let mut properties = Vec::new();
    let mut number = |name: &str, value: f64| properties.push((name.to_owned(), Value::Number(value)));
    let id = codec_id(codec, form);
    let (width, height) = size(codec);
    if codec.kind() == Kind::Video {
        if width > 0 && height > 0 {
            number("width", width.into());
            number("height", height.into());
        }
        number("videocodecid", id);
        return properties;
    }
    number("audiocodecid", id);
    let (rate, channels) = layout(codec);
    if form == TagFormat::First {
        number("audiosamplerate", rate.into());
        number("audiochannels", channels.into());
        properties.push(("stereo".to_owned(), Value::Boolean(channels > 1)));
    } else {
        number("samplerate", rate.into());
        number("channels", channels.into());
    }
    properties
}

fn codec_id(codec: &Codec, form: TagFormat) -> f64 {
    let four_cc = codec_support(codec).and_then(|codec_support| codec_support.four_cc);
    let name = four_cc.map_or(0.0, |four_cc| u32::from_be_bytes(four_cc.0).into());
    let plain = match codec {
        Codec::H264(_) => video::codec::AVC,
        Codec::Aac(_) => audio::format::AAC,
        Codec::MpegAudio(_) => audio::format::MP3,
        Codec::G711(G711Law::A, _) => audio::format::G711_A,
        Codec::G711(G711Law::Mu, _) => audio::format::G711_MU,
        Codec::Lpcm(_) => audio::format::LPCM_LITTLE_ENDIAN,
        _ => return name,
    };
    if form == TagFormat::First { plain.into() } else { name }
}

fn size(codec: &Codec) -> (u32, u32) {
    match codec {
        Codec::Vp8(config) => (config.width.into(), config.height.into()),
        Codec::Vp9(config) => (config.width, config.height),
        _ => {
            let props = codec_props(codec);
            let find = |name: &str| {
                props.iter().find_map(|(key, value)| match value {
                    CodecProp::Number(number) if *key == name => Some(*number),
                    _ => None,
                })
            };
            (find("width").unwrap_or(0), find("height").unwrap_or(0))
        }
    }
}

/// Returns the sample rate and channel count.
fn layout(codec: &Codec) -> (u32, u8) {
    match codec {
        Codec::Aac(config) => (config.sample_rate, config.channels),
        Codec::Opus(config) => (crate::bitstream::opus::SAMPLE_RATE, config.channels),
        Codec::MpegAudio(config) => (config.sample_rate, config.channels),
        Codec::Ac3(config) => (config.sample_rate, config.channels),
        Codec::Flac(config) => (config.sample_rate, config.channels),
        Codec::G711(_, layout) => (layout.sample_rate, layout.channels),
        Codec::Lpcm(config) => (config.sample_rate, config.channels),
        _ => (0, 0),
    }
}
