//! Converts units to each codec's elementary stream format for MPEG-TS.

use bytes::Bytes;

use super::latm;
use super::tables::registration;
use crate::bitstream::aac::{Adts, AudioSpecificConfig};
use crate::bitstream::aac_program::AdtsLayout;
use crate::bitstream::latm::LABEL;
use crate::media::{AudioRole, Codec, Language, OpaqueConfig, Payload, Track, TrackTags, Unit};
use crate::opaque::{self, PayloadCollector, config, put_frame};

/// How a track is identified in the PMT and in its PES packets.
#[derive(Clone, Debug)]
pub(super) struct StreamMapping {
    pub(super) stream_type: u8,
    pub(super) stream_id: u8,
    pub(super) descriptors: Vec<u8>,
}

const VIDEO: u8 = 0xe0;
const AUDIO: u8 = 0xc0;
const PRIVATE: u8 = 0xbd;
const METADATA: u8 = 0xfc;

/// Returns a codec's MPEG-TS mapping, or `None` if it is unsupported.
pub(super) fn mapping(codec: &Codec, tags: TrackTags) -> Option<StreamMapping> {
    let mut mapping = untagged_mapping(codec)?;
    if tags.is_synchronous {
        // MISB ST 1402: a metadata descriptor that names KLV, and one without limits for the decoder's buffer.
        let descriptors = [&[0x26, 9, 1, 0, 0xff][..], b"KLVA", &[0, 0x0f, 0x27, 9], &[0xc0, 0, 0].repeat(3)].concat();
        mapping = StreamMapping { stream_type: 0x15, stream_id: METADATA, descriptors };
    }
    if tags.language.is_some() || tags.role != AudioRole::Main {
        let [a, b, c] = tags.language.map_or(*b"und", Language::code);
        mapping.descriptors.extend([0x0a, 4, a, b, c, tags.role as u8]);
    }
    Some(mapping)
}

fn untagged_mapping(codec: &Codec) -> Option<StreamMapping> {
    let plain = |stream_type, stream_id| StreamMapping { stream_type, stream_id, descriptors: Vec::new() };
    Some(match codec {
        Codec::H264(_) => plain(0x1b, VIDEO),
        Codec::H265(_) => StreamMapping { descriptors: registration(b"HEVC"), ..plain(0x24, VIDEO) },
        Codec::Aac(aac) if AdtsLayout::of(&aac.asc).is_some() => plain(0x0f, AUDIO),
        Codec::Aac(_) => plain(0x11, AUDIO),
        // MPEG-2 halves the rates of MPEG-1 (ISO/IEC 13818-3).
        Codec::MpegAudio(audio) => plain(if matches!(audio.sample_rate, 1..=31_999) { 0x04 } else { 0x03 }, AUDIO),
        // ATSC A/52 Annex A, which HLS also requires.
        Codec::Ac3(_) => StreamMapping { descriptors: registration(b"AC-3"), ..plain(0x81, PRIVATE) },
        // Opus in transport streams (ETSI TS 103 591): extension descriptor 0x80 holds the channel count.
        Codec::Opus(opus) => {
            let descriptors = [registration(b"Opus"), vec![0x7f, 2, 0x80, opus.channels]].concat();
            StreamMapping { descriptors, ..plain(0x06, PRIVATE) }
        }
        Codec::Opaque(opaque) => match opaque.label {
            // MISB ST 1402: asynchronous metadata.
            "KLV" => StreamMapping { descriptors: registration(b"KLVA"), ..plain(0x06, PRIVATE) },
            "MPEG-4 Video" => plain(0x10, VIDEO),
            "MPEG-1/2 Video" => plain(0x02, VIDEO),
            // Supported only once the configuration is known, because each element must carry it.
            LABEL => opaque::codec(opaque).map(|_| plain(0x11, AUDIO))?,
            _ => return None,
        },
        _ => return None,
    })
}

/// Writes access units into a buffer, reassembling RTP payloads where necessary.
#[derive(Clone, Debug)]
pub(super) struct AccessUnitWriter {
    collector: PayloadCollector,
    /// For LATM tracks, the assembler that extracts AAC, and its AudioSpecificConfig.
    latm: Option<(opaque::OpaqueAssembler, Bytes)>,
    adts: Option<AdtsLayout>,
    /// For synchronous metadata, the sequence number of the next cell.
    cell: Option<u8>,
}

impl AccessUnitWriter {
    pub(super) fn new(track: &Track, tags: TrackTags) -> Self {
        let latm = || {
            let Codec::Opaque(config) = &track.codec else { return None };
            let Codec::Aac(aac) = opaque::codec(config)? else { return None };
            Some((opaque::OpaqueAssembler::new(track)?, aac.asc))
        };
        let adts = if let Codec::Aac(aac) = &track.codec { AdtsLayout::of(&aac.asc) } else { None };
        Self { collector: PayloadCollector::default(), latm: latm(), adts, cell: tags.is_synchronous.then_some(0) }
    }

    /// Writes the access unit that ends with `unit` into `out`. Returns whether anything was written.
    pub(super) fn write(&mut self, codec: &Codec, unit: &Unit, out: &mut Vec<u8>) -> bool {
        match codec {
            Codec::H264(_) => annex_b(&[0, 0, 0, 1, 9, 0xf0], unit, out),
            Codec::H265(_) => annex_b(&[0, 0, 0, 1, 0x46, 1, 0x50], unit, out),
            Codec::Aac(aac) => return put_aac(&aac.asc, self.adts.as_ref(), unit, out).is_some(),
            Codec::Opus(_) => put_opus(unit, out),
            Codec::MpegAudio(_) | Codec::Ac3(_) => put_plain(&unit.payload, out),
            Codec::Opaque(opaque) => return self.collect(opaque, unit, out),
            _ => return false,
        }
        true
    }

    fn collect(&mut self, opaque: &OpaqueConfig, unit: &Unit, out: &mut Vec<u8>) -> bool {
        let start = out.len();
        if let Some((assembler, asc)) = &mut self.latm {
            assembler.push(unit, |unit| out.extend(put_latm(asc, &unit).into_iter().flatten()));
            return out.len() > start;
        }
        let Some(payloads) = self.collector.push(unit) else { return false };
        put_frame(opaque, &payloads, out);
        if let Some(number) = &mut self.cell {
            // Section 2.12.4: service 0, and a whole access unit at which decoding can start.
            let [high, low] = ((out.len() - start) as u16).to_be_bytes();
            out.splice(start..start, [0, core::mem::replace(number, number.wrapping_add(1)), 0xdf, high, low]);
        }
        if opaque.label == "MPEG-4 Video" && is_intra_without_config(&out[start..]) {
            out.splice(start..start, config(opaque).unwrap_or_default());
        }
        out.len() > start
    }
}

fn put_plain(payload: &Payload, out: &mut Vec<u8>) {
    payload.frames().flat_map(|frame| frame.slices()).for_each(|slice| out.extend_from_slice(slice));
}

/// Writes an access unit delimiter (required by H.222.0 section 2.14.1), then the NAL units with start codes.
fn annex_b(delimiter: &[u8], unit: &Unit, out: &mut Vec<u8>) {
    out.extend_from_slice(delimiter);
    for frame in unit.payload.frames() {
        out.extend_from_slice(&[0, 0, 0, 1]);
        frame.slices().iter().for_each(|slice| out.extend_from_slice(slice));
    }
}

/// Writes an ADTS frame, or a LOAS element if ADTS cannot describe the stream.
fn put_aac(asc: &[u8], layout: Option<&AdtsLayout>, unit: &Unit, out: &mut Vec<u8>) -> Option<()> {
    let config = AudioSpecificConfig::parse(asc).ok()?;
    let adts = layout.and_then(|AdtsLayout { channels, element }| {
        let length = element.len() + unit.payload.len();
        Some((Adts::build(config.object_type, config.sample_rate, *channels, length)?, element))
    });
    match adts {
        Some((header, element)) => {
            out.extend_from_slice(&header);
            out.extend_from_slice(element);
            put_plain(&unit.payload, out);
        }
        None => out.extend_from_slice(&put_latm(asc, unit)?),
    }
    Some(())
}

fn put_latm(asc: &[u8], unit: &Unit) -> Option<Vec<u8>> {
    let mut raw = Vec::with_capacity(unit.payload.len());
    put_plain(&unit.payload, &mut raw);
    latm::element(asc, &raw)
}

/// Writes an Opus packet after a control header without trimming: prefix, flags, and the size in steps of 255.
fn put_opus(unit: &Unit, out: &mut Vec<u8>) {
    out.extend_from_slice(&[0x7f, 0xe0]);
    let mut left = unit.payload.len();
    while left >= 255 {
        out.push(255);
        left -= 255;
    }
    out.push(left as u8);
    put_plain(&unit.payload, out);
}

/// Whether an access unit starts with an intra VOP or a group of VOPs, without a visual object sequence header
/// (ISO/IEC 14496-2).
fn is_intra_without_config(unit: &[u8]) -> bool {
    match unit {
        [0, 0, 1, 0xb3, ..] => true,
        [0, 0, 1, 0xb6, coding_type, ..] => coding_type >> 6 == 0,
        _ => false,
    }
}
