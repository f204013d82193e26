//! The `alwaysAvailable…` keys as types, and their rules.

use std::path::PathBuf;

use serde_json::Value as Json;
use weft_proto::bitstream::aac;
use weft_proto::limits::TRACKS_MAX;
use weft_proto::media::{AudioLayout, Codec, G711Law, LpcmConfig, OpusConfig};

use super::model::Config;
use super::rules::report;
use crate::keys::catch_all::is_catch_all;
use crate::keys::key_set::KeySet;
use crate::keys::layers::Layers;
use crate::keys::section::Violation;

/// The media that a path plays while it has no publisher.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FillerConfig {
    /// `alwaysAvailableFile`.
    File(PathBuf),
    /// `alwaysAvailableTracks`: the built-in image, and silence. Video codecs have no parameters yet.
    BuiltIn(Vec<Codec>),
}

impl FillerConfig {
    pub(crate) fn of(keys: &KeySet) -> Result<Option<Self>, String> {
        if !keys.is_set("alwaysAvailable") || !keys.bool("alwaysAvailable") {
            return Ok(None);
        }
        let (file, tracks) = (keys.text("alwaysAvailableFile"), keys.records("alwaysAvailableTracks"));
        match (file.is_empty(), tracks.len()) {
            (false, 0) => Ok(Some(Self::File(file.into()))),
            (false, _) => Err("set only one of `alwaysAvailableFile` and `alwaysAvailableTracks`".into()),
            (true, 1..=TRACKS_MAX) => {
                let codecs = tracks.iter().map(codec).collect::<Result<_, _>>();
                Ok(Some(Self::BuiltIn(codecs.map_err(|mistake| format!("in `alwaysAvailableTracks`, {mistake}"))?)))
            }
            (true, _) => Err(format!(
                "`alwaysAvailable` needs `alwaysAvailableFile`, or 1 to {TRACKS_MAX} `alwaysAvailableTracks` like \
                 `[{{codec: H264}}]`"
            )),
        }
    }
}

/// Reports invalid fillers. Files are local to each node, so they are not opened here.
pub(crate) fn check(layers: &mut Layers, config: &Config) {
    for (name, path) in config.paths.iter() {
        let mistake = match FillerConfig::of(&KeySet::of_path(layers, name)) {
            Err(mistake) => mistake,
            Ok(Some(_)) if name.starts_with('~') || is_catch_all(name) => {
                "it matches many paths; set `alwaysAvailable` on paths with a name".to_owned()
            }
            Ok(Some(_)) if path.on_demand().is_some() => {
                "`alwaysAvailable` excludes `sourceOnDemand` and `runOnDemand`; remove one".to_owned()
            }
            Ok(_) => continue,
        };
        report(layers, Some(name), Violation::error(&["alwaysAvailable"], format!("path `{name}`: {mistake}")));
    }
}

fn codec(track: &Json) -> Result<Codec, &'static str> {
    let sample_rate = track["sampleRate"].as_u64().filter(|rate| (8_000..=192_000).contains(rate));
    let sample_rate = sample_rate.map(|rate| rate as u32).ok_or("`sampleRate` expects a number from 8000 to 192000");
    let channels = track["channelCount"].as_u64().filter(|count| (1..=8).contains(count));
    let channels = channels.map(|count| count as u8).ok_or("`channelCount` expects a number from 1 to 8");
    Ok(match track["codec"].as_str().unwrap_or_default() {
        "H264" => Codec::H264(Default::default()),
        "H265" => Codec::H265(Default::default()),
        "VP9" => Codec::Vp9(Default::default()),
        "AV1" => Codec::Av1(Default::default()),
        "Opus" | "MPEG4Audio" if channels.is_ok_and(|count| count > 2) => {
            return Err("Opus and MPEG4Audio have 1 or 2 channels; use `alwaysAvailableFile` for more");
        }
        "Opus" => Codec::Opus(OpusConfig { channels: channels.unwrap_or(2) }),
        "MPEG4Audio" => {
            let asc = aac::build_asc(aac::LOW_COMPLEXITY, sample_rate?, channels?);
            let config = asc.and_then(|asc| aac::config_from_asc(asc).ok());
            Codec::Aac(config.ok_or("MPEG4Audio expects a `sampleRate` like 44100 or 48000")?)
        }
        "G711" => {
            let law = if track["muLaw"] == true { G711Law::Mu } else { G711Law::A };
            Codec::G711(law, AudioLayout { sample_rate: sample_rate?, channels: channels? })
        }
        "LPCM" => Codec::Lpcm(LpcmConfig { bit_depth: 16, sample_rate: sample_rate?, channels: channels? }),
        _ => return Err("`codec` expects one of H264, H265, VP9, AV1, Opus, MPEG4Audio, G711, LPCM"),
    })
}
