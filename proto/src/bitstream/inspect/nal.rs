//! Inspects H.264 and H.265 units, whose frames are NAL units.

use bytes::Bytes;
use smallvec::SmallVec;

use super::CodecInspection;
use super::sets::{ParameterSetUpdate, update};
use crate::bitstream::{h264, h265, nal as wire};
use crate::limits::UNIT_FRAMES_MAX;
use crate::media::{Codec, Frame, H264Config, H265Config, Payload, PayloadBuilder};

/// How the inspector treats a NAL unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NalRole {
    /// Not needed for decoding.
    Drop,
    /// A parameter set.
    Set(ParameterSetKind),
    /// Part of a picture.
    Slice { random: bool, referenced: bool },
    /// May hold a recovery point.
    Sei,
    /// Any other type; kept in place.
    Keep,
}

/// Kinds of parameter sets, in dependency order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ParameterSetKind {
    Video,
    Sequence,
    Picture,
}

/// State kept between units, in addition to the codec.
#[derive(Clone, Debug, Default)]
pub(super) struct NalInspector {
    /// The SEI of units without slices, which belongs to the next picture. Drones send it in a message of its own, and
    /// some cameras set the marker bit on every packet.
    early_sei: Vec<Bytes>,
    /// Whether the last unit had no slices.
    pub(super) awaits_picture: bool,
    /// For this many more frames, the stream is trusted to mark its own random access points.
    trusted_frames: u16,
}

/// About 20 s, after which a group is too old to start a reader.
const TRUSTED_FRAMES: u16 = 500;

/// The most SEI that waits for a picture, in NAL units and in the bytes of each.
const EARLY_SEI_MAX: usize = 16;
const EARLY_SEI_BYTES_MAX: usize = 64 << 10;

/// The result of one pass over a unit.
#[derive(Default)]
struct NalScan {
    slices: bool,
    random: bool,
    recovery: bool,
    referenced: bool,
    /// Number of NAL units to drop.
    drops: usize,
    /// Number of parameter sets.
    sets: usize,
    /// Frame indices of the parameter sets that are new or changed.
    fresh: SmallVec<usize, 8>,
}

impl NalInspector {
    pub(super) fn inspect(
        &mut self,
        codec: &mut Codec,
        payload: Payload,
        changed: &mut bool,
    ) -> Option<CodecInspection> {
        let payload =
            if payload.frames().any(|frame| hides_start_code(codec, frame)) { split(codec, &payload) } else { payload };
        let payload = self.join_early_sei(codec, payload);
        let scan = NalScan::of(codec, &payload);
        *changed |= !scan.fresh.is_empty();
        self.awaits_picture = !scan.slices;
        if !scan.slices {
            let is_kept = |frame: &Frame<'_>| {
                role(codec, header(*frame), 0) == NalRole::Sei && frame.len() <= EARLY_SEI_BYTES_MAX
            };
            self.early_sei.extend(payload.frames().filter(is_kept).map(|frame| frame.to_bytes()));
            self.early_sei.drain(..self.early_sei.len().saturating_sub(EARLY_SEI_MAX));
            return None;
        }
        let is_marked = scan.random || scan.recovery;
        self.trusted_frames = if is_marked { TRUSTED_FRAMES } else { self.trusted_frames.saturating_sub(1) };
        // Some broadcast encoders send neither IDR pictures nor recovery points, only I-frames with parameter sets.
        let is_implied = self.trusted_frames == 0 && scan.sets > 1 && is_h264_intra(codec, &payload);
        let random_access = (is_marked || is_implied) && is_complete(codec);
        let payload = if random_access { lead_with_sets(codec, payload, &scan) } else { tidy(codec, payload, &scan) };
        Some(CodecInspection { payload, random_access, discardable: !random_access && !scan.referenced })
    }

    /// Puts the SEI that has been waiting before the unit's own SEI and slices.
    fn join_early_sei(&mut self, codec: &Codec, payload: Payload) -> Payload {
        if self.early_sei.is_empty() || payload.frames().len() + self.early_sei.len() > UNIT_FRAMES_MAX {
            return payload;
        }
        let mut builder = PayloadBuilder::default();
        for frame in payload.frames() {
            if matches!(role(codec, header(frame), 0), NalRole::Sei | NalRole::Slice { .. }) {
                self.early_sei.drain(..).for_each(|sei| builder.push_frame(sei));
            }
            push(&mut builder, frame);
        }
        builder.finish()
    }
}

impl NalScan {
    fn of(codec: &mut Codec, payload: &Payload) -> Self {
        let mut scan = Self::default();
        let highest_tid = highest_temporal_id(codec);
        for (index, frame) in payload.frames().enumerate() {
            match role(codec, header(frame), highest_tid) {
                NalRole::Drop => scan.drops += 1,
                NalRole::Keep => {}
                NalRole::Sei => {
                    // Only non-keyframes need this, but the order of NAL units within a unit is unreliable.
                    scan.recovery |= wire::frame_has_recovery_point(frame, header_len(codec));
                }
                NalRole::Slice { random, referenced } => {
                    scan.slices = true;
                    scan.random |= random;
                    scan.referenced |= referenced;
                }
                NalRole::Set(kind) => {
                    scan.sets += 1;
                    match keep_set(codec, kind, &frame.to_bytes()) {
                        ParameterSetUpdate::Changed => scan.fresh.push(index),
                        ParameterSetUpdate::Known | ParameterSetUpdate::Refused => {}
                    }
                }
            }
        }
        scan
    }
}

/// Whether a unit of H.264 or H.265 has a picture at which decoding could start, given its parameter sets.
pub fn has_keyframe_slice(codec: &Codec, payload: &Payload) -> bool {
    let is_keyframe = |frame| matches!(role(codec, header(frame), 0), NalRole::Slice { random: true, .. });
    matches!(codec, Codec::H264(_) | Codec::H265(_)) && payload.frames().any(is_keyframe)
}

fn is_h264_intra(codec: &Codec, payload: &Payload) -> bool {
    let is_intra = |frame: Frame<'_>| {
        let mut head = [0; 4];
        frame.copy_prefix(&mut head);
        h264::nal_type(head[0]) == h264::nal::SLICE && h264::starts_intra_picture(&head)
    };
    matches!(codec, Codec::H264(_)) && payload.frames().any(is_intra)
}

/// Puts one copy of each active parameter set at the front of the unit, and removes unneeded NAL units.
fn lead_with_sets(codec: &Codec, payload: Payload, scan: &NalScan) -> Payload {
    let in_force = lists(codec).into_iter().flatten();
    let count = in_force.clone().count();
    let leads =
        payload.frames().zip(in_force.clone()).all(|(frame, set)| matches!(frame.slices(), [only] if only == set));
    if scan.drops == 0 && scan.sets == count && leads {
        return payload;
    }
    let mut builder = PayloadBuilder::default();
    in_force.for_each(|set| builder.push_frame(set.clone()));
    for frame in payload.frames() {
        if !matches!(role(codec, header(frame), 0), NalRole::Drop | NalRole::Set(_)) {
            push(&mut builder, frame);
        }
    }
    builder.finish()
}

/// Removes unneeded NAL units and unchanged parameter sets.
fn tidy(codec: &Codec, payload: Payload, scan: &NalScan) -> Payload {
    if scan.drops == 0 && scan.sets == scan.fresh.len() {
        return payload;
    }
    let mut builder = PayloadBuilder::default();
    for (index, frame) in payload.frames().enumerate() {
        match role(codec, header(frame), 0) {
            NalRole::Drop => {}
            NalRole::Set(_) if !scan.fresh.contains(&index) => {}
            _ => push(&mut builder, frame),
        }
    }
    builder.finish()
}

/// Whether a supposed NAL unit contains start codes. Some cameras put Annex B data into RTP; it then begins with a
/// start code or with one of the small NAL units that precede a picture.
fn hides_start_code(codec: &Codec, frame: Frame<'_>) -> bool {
    let mut head = [0; 4];
    let len = frame.copy_prefix(&mut head);
    if wire::begins_with_start_code(&head[..len]) {
        return true;
    }
    stands_before_picture(codec, head[0]) && wire::contains_start_code(frame.slices())
}

fn stands_before_picture(codec: &Codec, first: u8) -> bool {
    match codec {
        Codec::H265(_) => matches!(h265::nal_type(first), h265::nal::VPS..=h265::nal::AUD | h265::nal::PREFIX_SEI),
        _ => matches!(h264::nal_type(first), h264::nal::SEI..=h264::nal::AUD),
    }
}

fn split(codec: &Codec, payload: &Payload) -> Payload {
    let mut builder = PayloadBuilder::default();
    for frame in payload.frames() {
        if hides_start_code(codec, frame) {
            let room = UNIT_FRAMES_MAX.saturating_sub(builder.frames());
            wire::split_annex_b(&frame.to_bytes()).take(room).for_each(|nal| builder.push_frame(nal));
        } else {
            push(&mut builder, frame);
        }
    }
    builder.finish()
}

fn push(builder: &mut PayloadBuilder, frame: Frame<'_>) {
    frame.slices().iter().for_each(|slice| builder.push_slice(slice.clone()));
    builder.end_frame();
}

/// Cleans signalled parameter sets. Some devices send them with start codes, trailing zeros or duplicates.
pub(super) fn cleaned(codec: Codec) -> Codec {
    let (signalled, mut clean) = match codec {
        Codec::H264(config) => ([Vec::new(), config.sps, config.pps], Codec::H264(H264Config::default())),
        Codec::H265(config) => ([config.vps, config.sps, config.pps], Codec::H265(H265Config::default())),
        other => return other,
    };
    for nal in signalled.iter().flatten().flat_map(wire::split_annex_b) {
        let header = [nal[0], nal.get(1).copied().unwrap_or_default()];
        if let NalRole::Set(kind) = role(&clean, header, 0) {
            keep_set(&mut clean, kind, &nal);
        }
    }
    clean
}

fn keep_set(codec: &mut Codec, kind: ParameterSetKind, set: &Bytes) -> ParameterSetUpdate {
    let set = wire::trimmed(set);
    match (codec, kind) {
        (Codec::H264(config), ParameterSetKind::Sequence) => update(&mut config.sps, set, h264::sps_id),
        (Codec::H264(config), ParameterSetKind::Picture) => update(&mut config.pps, set, h264::pps_id),
        (Codec::H265(config), ParameterSetKind::Video) => update(&mut config.vps, set, h265::vps_id),
        (Codec::H265(config), ParameterSetKind::Sequence) => update(&mut config.sps, set, h265::sps_id),
        (Codec::H265(config), ParameterSetKind::Picture) => update(&mut config.pps, set, h265::pps_id),
        _ => ParameterSetUpdate::Refused,
    }
}

/// Returns the parameter sets in dependency order.
fn lists(codec: &Codec) -> [&[Bytes]; 3] {
    match codec {
        Codec::H264(config) => [&[], &config.sps, &config.pps],
        Codec::H265(config) => [&config.vps, &config.sps, &config.pps],
        _ => [&[]; 3],
    }
}

/// Whether a decoder could start with the parameter sets that are known.
fn is_complete(codec: &Codec) -> bool {
    let [video, sequence, picture] = lists(codec).map(|list| !list.is_empty());
    sequence && picture && (video || matches!(codec, Codec::H264(_)))
}

fn header(frame: Frame<'_>) -> [u8; 2] {
    [frame.get(0).unwrap_or_default(), frame.get(1).unwrap_or_default()]
}

fn header_len(codec: &Codec) -> usize {
    if matches!(codec, Codec::H265(_)) { 2 } else { 1 }
}

fn highest_temporal_id(codec: &Codec) -> Option<u8> {
    match codec {
        Codec::H265(config) => config.sps.iter().filter_map(|sps| h265::highest_temporal_id(sps)).max(),
        _ => None,
    }
}

fn role(codec: &Codec, header: [u8; 2], highest_tid: impl Into<Option<u8>>) -> NalRole {
    match codec {
        Codec::H265(_) => h265_role(header, highest_tid.into()),
        _ => h264_role(header[0]),
    }
}

fn h264_role(header: u8) -> NalRole {
    use h264::nal;
    match h264::nal_type(header) {
        nal::IDR => NalRole::Slice { random: true, referenced: true },
        nal::SLICE..=nal::PARTITION_C => NalRole::Slice { random: false, referenced: h264::is_referenced(header) },
        nal::SEI => NalRole::Sei,
        nal::SPS => NalRole::Set(ParameterSetKind::Sequence),
        nal::PPS => NalRole::Set(ParameterSetKind::Picture),
        0 | nal::RTP.. | nal::AUD | nal::END_OF_SEQUENCE | nal::END_OF_STREAM | nal::FILLER => NalRole::Drop,
        _ => NalRole::Keep,
    }
}

fn h265_role(header: [u8; 2], highest_tid: Option<u8>) -> NalRole {
    use h265::nal;
    // Enhancement layers (multiview, scalability) are passed through unparsed.
    let base = h265::layer_id(header) == 0;
    match h265::nal_type(header[0]) {
        nal::IRAP_FIRST..=nal::IRAP_LAST if base => NalRole::Slice { random: true, referenced: true },
        kind @ 0..=nal::SLICE_LAST if base => {
            // A sub-layer non-reference picture may still be referred to by pictures of higher sub-layers.
            let unreferenced = kind <= nal::SUB_LAYER_NON_REFERENCE_LAST
                && kind % 2 == 0
                && highest_tid.is_some_and(|highest| h265::temporal_id(header) >= highest);
            NalRole::Slice { random: false, referenced: !unreferenced }
        }
        nal::VPS if base => NalRole::Set(ParameterSetKind::Video),
        nal::SPS if base => NalRole::Set(ParameterSetKind::Sequence),
        nal::PPS if base => NalRole::Set(ParameterSetKind::Picture),
        nal::PREFIX_SEI if base => NalRole::Sei,
        nal::AUD..=nal::FILLER | nal::RTP.. => NalRole::Drop,
        _ => NalRole::Keep,
    }
}
