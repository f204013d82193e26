//! The rules by which readers get a rendition. Pure.
//!
//! [`fixed`] is for a reader that stays with one, [`start_order`] for one that the server switches, and [`variants`] for
//! one that switches by itself.

use weft_cluster::SubscribeError;
use weft_cluster::ownership::NoTranscoder;
use weft_proto::id::PathKind;
use weft_proto::media::{Codec, Track};

use super::catalog::{Catalog, RenditionState, VideoCost, output_track};

/// `profile_idc` of Baseline, Main and High, which have 8 bits and 4:2:0 (ITU-T H.264 annex A).
const COMMON_H264_PROFILES: [u8; 3] = [66, 77, 100];

/// Whether a client plays a track.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CodecSupport {
    /// It cannot receive the track.
    No,
    /// It can receive the track, but many such clients cannot decode it.
    Doubtful,
    /// It plays the track.
    Yes,
}

impl From<bool> for CodecSupport {
    fn from(is_supported: bool) -> Self {
        if is_supported { Self::Yes } else { Self::No }
    }
}

/// The result of [`fixed`]. Indices are those of the catalog's entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FixedChoice {
    /// The requested path, with all its tracks.
    Path,
    /// This rendition.
    Rendition(usize),
    /// The choice depends on the tracks of this rendition, which are unknown.
    Probe(usize),
    /// Nothing.
    Refuse(SubscribeError),
}

/// A rendition that could be offered to a player.
#[derive(Clone, Copy, Debug)]
pub struct VariantFacts<'a> {
    /// `None` for a transcoded output.
    pub codec: Option<&'a Codec>,
    /// Its size and bitrate.
    pub cost: VideoCost,
    /// Whether its keyframes are those of the path's first video track.
    pub is_aligned: bool,
}

/// Chooses the path itself if the client plays it, and otherwise the best rendition that the client plays.
pub fn fixed(catalog: &Catalog, support: impl Fn(&Track) -> CodecSupport) -> FixedChoice {
    let Some(own) = catalog.entries.iter().position(|entry| entry.rendition.path == catalog.path) else {
        return FixedChoice::Path;
    };
    let takes_output = support(&output_track()) == CodecSupport::Yes;
    // `None` if the path has no stream.
    let own_support = match &catalog.entries[own].tracks {
        None => return FixedChoice::Probe(own),
        Some(Err(SubscribeError::NoStream)) => None,
        Some(Err(error)) => return FixedChoice::Refuse(*error),
        Some(Ok(tracks)) => {
            let wants_only_audio = !takes_output && tracks.iter().any(|(_, track)| support(track) == CodecSupport::Yes);
            match tracks.video().map(|(_, track)| support(track)).max() {
                None | Some(CodecSupport::Yes) => return FixedChoice::Path,
                _ if wants_only_audio => return FixedChoice::Path,
                best => best,
            }
        }
    };
    let mut otherwise = own_support.map_or(FixedChoice::Refuse(SubscribeError::NoStream), |_| FixedChoice::Path);
    for (index, entry) in catalog.entries.iter().enumerate() {
        let may_stand_in = match entry.rendition.path.kind() {
            _ if entry.rendition.path == catalog.path => false,
            PathKind::Output(_) => own_support.is_some() && takes_output,
            // A camera that is down has no other profile either.
            PathKind::Profile(_) => own_support == Some(CodecSupport::No),
            // A client that may well play the main stream is not moved to a sub stream.
            _ => own_support != Some(CodecSupport::Doubtful),
        };
        match entry.tracks {
            _ if !may_stand_in => {}
            None => return FixedChoice::Probe(index),
            Some(Err(lack @ SubscribeError::Transcoder(NoTranscoder::Slot)))
                if own_support == Some(CodecSupport::No) =>
            {
                otherwise = FixedChoice::Refuse(lack);
            }
            _ if entry.video().is_some_and(|video| support(video) > CodecSupport::No) => {
                return FixedChoice::Rendition(index);
            }
            _ => {}
        }
    }
    otherwise
}

/// The order in which a new reader tries the renditions: the smallest that fills its screen, then from the best down.
pub fn start_order(
    catalog: &Catalog,
    fills_screen: impl Fn((u16, u16)) -> bool,
    accepts: impl Fn(&Track) -> bool,
) -> Vec<usize> {
    let entries = &catalog.entries;
    let playable =
        || entries.iter().filter(|entry| !entry.rendition.is_fallback() && entry.video().is_some_and(&accepts));
    let is_enough = |entry: &RenditionState| {
        !entry.rendition.is_fallback()
            && entry.cost.size.is_some_and(&fills_screen)
            && !playable().any(|other| is_smaller_and_heavier(entry.cost, other.cost))
    };
    let first = entries.iter().rposition(is_enough).unwrap_or(0);
    let mut order = Vec::from_iter(0..entries.len());
    order.sort_by_key(|index| *index != first);
    order
}

/// Whether each variant is offered. With `needs_alignment`, the player requires segments that start with a keyframe.
pub fn variants(all: &[VariantFacts<'_>], needs_alignment: bool) -> Vec<bool> {
    let plays_anywhere = |variant: &VariantFacts<'_>| variant.codec.is_none_or(is_common_h264);
    // Such players are Apple's, which also decode H.265.
    let is_native =
        |variant: &VariantFacts<'_>| plays_anywhere(variant) || matches!(variant.codec, Some(Codec::H265(_)));
    let only_aligned = needs_alignment && all.iter().any(|variant| variant.is_aligned && is_native(variant));
    let is_eligible = |variant: &VariantFacts<'_>| variant.is_aligned || !only_aligned;
    let is_replaced = |variant: &VariantFacts<'_>, other: &VariantFacts<'_>| {
        let has_same_codec =
            !plays_anywhere(variant) && variant.codec.map(Codec::label) == other.codec.map(Codec::label);
        is_eligible(other)
            && (plays_anywhere(other) || has_same_codec)
            && is_smaller_and_heavier(variant.cost, other.cost)
    };
    all.iter().map(|variant| is_eligible(variant) && !all.iter().any(|other| is_replaced(variant, other))).collect()
}

/// Whether a video is known to have fewer pixels than another and a higher bitrate.
pub fn is_smaller_and_heavier(video: VideoCost, other: VideoCost) -> bool {
    let pixels = |(width, height): (u16, u16)| u32::from(width) * u32::from(height);
    video.size.zip(other.size).is_some_and(|(own, other)| pixels(own) < pixels(other))
        && video.bitrate.zip(other.bitrate).is_some_and(|(own, other)| own > other)
}

/// Whether a codec is H.264 of a profile that every decoder has. An unknown profile is assumed to be one.
pub fn is_common_h264(codec: &Codec) -> bool {
    let Codec::H264(config) = codec else { return false };
    config.sps.first().and_then(|sps| sps.get(1)).is_none_or(|profile| COMMON_H264_PROFILES.contains(profile))
}
