//! Writes units as RTMP message bodies.

use bytes::{BufMut, BytesMut};

use super::{FourCc, audio, video};
use crate::bitstream::{av1, flac, h264, h265, opus::OpusHead};
use crate::media::{Codec, G711Law, Kind, Unit};

/// The tag formats that can carry a codec.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CodecSupport {
    /// Whether legacy FLV tags, which all clients support, can carry the codec.
    pub plain: bool,
    /// The codec's Enhanced RTMP FourCC, if it has one.
    pub four_cc: Option<FourCc>,
}

/// The tag format of a track.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TagFormat {
    /// The first video or audio track. It uses legacy FLV tags if the codec allows, otherwise Enhanced RTMP.
    First,
    /// An additional track with this number. It is sent in separate multitrack packets.
    Numbered(u8),
}

/// The layout of a written tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TagLayout {
    /// Size of the header that precedes the media.
    pub head_bytes: usize,
    /// Offset of the 24-bit composition time in the header, if present.
    pub composition_at: Option<usize>,
}

/// Returns the tag formats that can carry `codec`, or `None` if RTMP does not support it.
pub fn codec_support(codec: &Codec) -> Option<CodecSupport> {
    let (plain, four_cc) = match codec {
        Codec::H264(_) => (true, Some(FourCc::AVC)),
        Codec::H265(_) => (false, Some(FourCc::HEVC)),
        Codec::Av1(_) => (false, Some(FourCc::AV1)),
        Codec::Vp8(_) => (false, Some(FourCc::VP8)),
        Codec::Vp9(_) => (false, Some(FourCc::VP9)),
        Codec::Aac(_) => (true, Some(FourCc::AAC)),
        Codec::Opus(_) => (false, Some(FourCc::OPUS)),
        Codec::Flac(_) => (false, Some(FourCc::FLAC)),
        Codec::Ac3(_) => (false, Some(FourCc::AC3)),
        // The layer is 0 until the first frame arrives. Assume layer III, which is almost always right.
        Codec::MpegAudio(config) if matches!(config.layer, 0 | 3) => (true, Some(FourCc::MP3)),
        Codec::G711(_, layout) if layout.sample_rate == 8_000 && layout.channels <= 2 => (true, None),
        Codec::Lpcm(config) if config.bit_depth == 16 && config.channels <= 2 => {
            (audio::RATES.contains(&config.sample_rate), None)
        }
        _ => (false, None),
    };
    (plain || four_cc.is_some()).then_some(CodecSupport { plain, four_cc })
}

/// Writes the sequence header that must precede a track's frames. Returns `false` if the codec needs none or its
/// parameters are not known yet.
pub fn write_config(codec: &Codec, form: TagFormat, out: &mut BytesMut) -> bool {
    let record = match codec {
        Codec::H264(config) => h264::build_avcc(config),
        Codec::H265(config) => h265::build_hvcc(config),
        Codec::Av1(config) => av1::build_av1c(config),
        // Version and flags, profile, level (unknown), 8 bits 4:2:0, BT.709, no initialisation data (VP9 in ISOBMFF).
        Codec::Vp9(config) => {
            let bit_depth = if config.profile < 2 { 8u8 } else { 10 };
            let sampling = bit_depth << 4 | 1 << 1;
            Some(vec![1, 0, 0, 0, config.profile, 0, sampling, 1, 1, 1, 0, 0].into())
        }
        Codec::Vp8(_) => Some(vec![1, 0, 0, 0, 0, 0, 8 << 4 | 1 << 1, 1, 1, 1, 0, 0].into()),
        Codec::Aac(config) => Some(config.asc.clone()),
        Codec::Opus(config) => Some(OpusHead::new(config.channels).build_ogg()),
        Codec::Flac(config) => Some(flac::build_header(config)),
        _ => None,
    };
    let Some(record) = record.filter(|record| !record.is_empty()) else { return false };
    if write_head(codec, form, video::frame::KEY, video::packet::SEQUENCE_START, 0, out).is_none() {
        return false;
    }
    out.put_slice(&record);
    true
}

/// Writes the message body for a unit. `composition_millis` is the presentation time minus the decoding time. Returns
/// `None` if the tag format cannot carry the codec.
pub fn write_unit(
    codec: &Codec,
    form: TagFormat,
    unit: &Unit,
    composition_millis: i32,
    out: &mut BytesMut,
) -> Option<TagLayout> {
    let start = out.len();
    let frame_type = if unit.random_access { video::frame::KEY } else { video::frame::INTER };
    let composition_at = write_head(codec, form, frame_type, video::packet::CODED_FRAMES, composition_millis, out)?;
    let head_bytes = out.len() - start;
    let whole = |out: &mut BytesMut| {
        unit.payload.frames().for_each(|frame| frame.slices().iter().for_each(|slice| out.put_slice(slice)));
    };
    match codec {
        Codec::H264(_) | Codec::H265(_) => write_nals(codec, unit, out),
        Codec::Av1(_) => write_obus(unit, out),
        Codec::Lpcm(_) => {
            let samples_at = out.len();
            whole(out);
            // FLV's samples are little-endian.
            out[samples_at..].as_chunks_mut::<2>().0.iter_mut().for_each(|sample| sample.swap(0, 1));
        }
        _ => whole(out),
    }
    Some(TagLayout { head_bytes, composition_at })
}

/// Writes AMF0-encoded video metadata (HDR). Returns `false` if the codec has no Enhanced RTMP FourCC.
pub fn write_metadata(codec: &Codec, form: TagFormat, values: &[u8], out: &mut BytesMut) -> bool {
    let Some(four_cc) = codec_support(codec).and_then(|codec_support| codec_support.four_cc) else { return false };
    let first = video::EX_HEADER | video::frame::COMMAND << 4;
    match form {
        TagFormat::First => {
            out.put_u8(first | video::packet::METADATA);
            out.put_slice(&four_cc.0);
        }
        TagFormat::Numbered(track) => {
            out.put_slice(&[first | video::packet::MULTITRACK, video::packet::METADATA]);
            out.put_slice(&four_cc.0);
            out.put_u8(track);
        }
    }
    out.put_slice(values);
    true
}

/// Writes NAL units with 4-byte length prefixes. Omits parameter sets, which the sequence header already carries.
fn write_nals(codec: &Codec, unit: &Unit, out: &mut BytesMut) {
    for frame in unit.payload.frames() {
        let header = frame.get(0).unwrap_or(0);
        let is_set = match codec {
            Codec::H264(_) => matches!(h264::nal_type(header), h264::nal::SPS | h264::nal::PPS),
            _ => matches!(h265::nal_type(header), h265::nal::VPS | h265::nal::SPS | h265::nal::PPS),
        };
        if !is_set {
            out.put_u32(frame.len() as u32);
            frame.slices().iter().for_each(|slice| out.put_slice(slice));
        }
    }
}

/// Writes OBUs with size fields ("low-overhead format", AV1 section 5.2).
fn write_obus(unit: &Unit, out: &mut BytesMut) {
    for frame in unit.payload.frames() {
        let header = frame.get(0).unwrap_or(0);
        let header_len = av1::header_len(header).min(frame.len());
        let mut head = [0; 2];
        frame.copy_prefix(&mut head[..header_len]);
        head[0] |= OBU_HAS_SIZE;
        out.put_slice(&head[..header_len]);
        out.put_slice(av1::write_leb128((frame.len() - header_len) as u32, &mut [0; 5]));
        let mut skip = header_len;
        for slice in frame.slices() {
            let from = skip.min(slice.len());
            skip -= from;
            out.put_slice(&slice[from..]);
        }
    }
}

/// `obu_has_size_field` (AV1 section 5.3.2).
const OBU_HAS_SIZE: u8 = 2;

/// Writes the tag header and returns the offset of the composition time, if any. `packet_type` must have the same value
/// for audio and video.
fn write_head(
    codec: &Codec,
    form: TagFormat,
    frame_type: u8,
    packet_type: u8,
    composition_millis: i32,
    out: &mut BytesMut,
) -> Option<Option<usize>> {
    let start = out.len();
    let codec_support = codec_support(codec)?;
    let is_video = codec.kind() == Kind::Video;
    let has_composition = matches!(codec, Codec::H264(_) | Codec::H265(_));
    let timed = match (form, codec_support.plain) {
        (TagFormat::First, true) => {
            write_plain_head(codec, frame_type, packet_type, out);
            // In legacy FLV tags, the sequence header also has a composition time.
            has_composition
        }
        (TagFormat::First, false) => {
            let four_cc = codec_support.four_cc?;
            out.put_u8(if is_video {
                video::EX_HEADER | frame_type << 4 | packet_type
            } else {
                audio::format::EX_HEADER << 4 | packet_type
            });
            out.put_slice(&four_cc.0);
            has_composition && packet_type == video::packet::CODED_FRAMES
        }
        (TagFormat::Numbered(track), _) => {
            let four_cc = codec_support.four_cc?;
            out.put_u8(if is_video {
                video::EX_HEADER | frame_type << 4 | video::packet::MULTITRACK
            } else {
                audio::format::EX_HEADER << 4 | audio::packet::MULTITRACK
            });
            // The multitrack type (0, one track) and the packet type share this byte.
            out.put_u8(packet_type);
            out.put_slice(&four_cc.0);
            out.put_u8(track);
            has_composition && packet_type == video::packet::CODED_FRAMES
        }
    };
    Some(timed.then(|| {
        let at = out.len() - start;
        out.put_slice(&composition_millis.to_be_bytes()[1..]);
        at
    }))
}

fn write_plain_head(codec: &Codec, frame_type: u8, packet_type: u8, out: &mut BytesMut) {
    // Encodes the sample rate, sample size and channels. For AAC, players read them from the configuration instead.
    let sound = |format: u8, rate: u32, channels: u8| {
        let rate = audio::RATES.iter().position(|known| *known == rate).unwrap_or(3) as u8;
        format << 4 | rate << 2 | 2 | u8::from(channels > 1)
    };
    match codec {
        Codec::H264(_) => out.put_slice(&[frame_type << 4 | video::codec::AVC, packet_type]),
        Codec::Aac(_) => out.put_slice(&[audio::format::AAC << 4 | 0x0f, packet_type]),
        Codec::MpegAudio(config) if config.sample_rate == 8_000 => {
            out.put_u8(sound(audio::format::MP3_8K, config.sample_rate, config.channels));
        }
        Codec::MpegAudio(config) => out.put_u8(sound(audio::format::MP3, config.sample_rate, config.channels)),
        Codec::G711(law, layout) => {
            let format = if *law == G711Law::A { audio::format::G711_A } else { audio::format::G711_MU };
            out.put_u8(sound(format, layout.sample_rate, layout.channels));
        }
        Codec::Lpcm(config) => {
            out.put_u8(sound(audio::format::LPCM_LITTLE_ENDIAN, config.sample_rate, config.channels));
        }
        _ => {}
    }
}
