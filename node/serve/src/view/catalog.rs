//! A path's renditions and their state, as far as this node knows it without starting anything.

use weft_cluster::SubscribeError;
use weft_config::renditions::VideoRendition;
use weft_media::rendition::{StreamMeasure, selected_tracks};
use weft_media::transcode::OriginalRates;
use weft_proto::id::PathName;
use weft_proto::media::{Codec, H264Config, Track, Tracks};
use weft_proto::mp4::display_size;
use weft_proto::query::parameter;
use weft_proto::time::ClockRate;

use crate::session::Services;
use crate::session::permit::Refusal;

/// The size that is assumed for the lowest rendition until it has been seen. Most sub streams have at least this.
const ASSUMED_SIZE: (u16, u16) = (640, 360);

/// The size that is assumed for the original of a transcoded output.
const ASSUMED_ORIGINAL_SIZE: (u16, u16) = (1920, 1080);

/// The renditions of a path.
#[derive(Clone, Debug)]
pub struct Catalog {
    /// The path.
    pub path: PathName,
    /// Best first. Empty if the path has no renditions.
    pub entries: Vec<RenditionState>,
}

/// A rendition and its state.
#[derive(Clone, Debug)]
pub struct RenditionState {
    /// The rendition.
    pub rendition: VideoRendition,
    /// The tracks of its path, or why it cannot be read. `None` if only opening it would tell.
    pub tracks: Option<Result<Tracks, SubscribeError>>,
    /// Measured, planned or assumed.
    pub cost: VideoCost,
}

/// The size and bitrate of a video, where known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VideoCost {
    /// Width and height in pixels.
    pub size: Option<(u16, u16)>,
    /// In bits per second.
    pub bitrate: Option<u64>,
}

impl RenditionState {
    /// Its video track, if that is known.
    pub fn video(&self) -> Option<&Track> {
        let tracks = self.tracks.as_ref()?.as_ref().ok()?;
        tracks.video().nth(self.rendition.track.into()).map(|(_, track)| track)
    }
}

/// The path and rendition that a reader subscribes to.
#[derive(Clone, Debug)]
pub struct ReadTarget {
    /// The path that was requested, and to which the permit applies.
    pub requested: PathName,
    /// The one rendition to read; `None` for all tracks of the requested path.
    pub rendition: Option<VideoRendition>,
}

impl ReadTarget {
    /// The path that has the media.
    pub fn path(&self) -> &PathName {
        self.rendition.as_ref().map_or(&self.requested, |rendition| &rendition.path)
    }

    /// Selects the reader's tracks from those of [`Self::path`].
    pub fn select(&self, tracks: &Tracks) -> Tracks {
        self.rendition.as_ref().map_or_else(|| tracks.clone(), |rendition| selected_tracks(tracks, rendition.track))
    }
}

impl Services {
    /// A path's renditions, best first.
    pub fn renditions_of(&self, path: &PathName) -> Vec<VideoRendition> {
        self.config.load().renditions(path)
    }

    /// A path's renditions with their state.
    pub fn catalog(&self, path: &PathName) -> Catalog {
        let mut entries: Vec<RenditionState> = Vec::new();
        for rendition in self.renditions_of(path) {
            let Some(profile) = &rendition.profile else {
                entries.push(self.published_entry(rendition));
                continue;
            };
            let original = entries.first().and_then(|first| first.cost.size).unwrap_or(ASSUMED_ORIGINAL_SIZE);
            let rates = self.fabric.stream(path).map(|stream| OriginalRates::of(&stream)).unwrap_or_default();
            let cost = VideoCost {
                size: Some(profile.size(original)),
                bitrate: Some(rates.bitrate(profile, original, None).into()),
            };
            let tracks = match self.fabric.transcoder_vacancy(&rendition.path) {
                Ok(()) => Tracks::new(vec![output_track()]).ok().map(Ok),
                Err(lack) => Some(Err(lack.into())),
            };
            entries.push(RenditionState { rendition, tracks, cost });
        }
        if let Some(lowest) = entries.last_mut() {
            lowest.cost.size.get_or_insert(ASSUMED_SIZE);
        }
        Catalog { path: path.clone(), entries }
    }

    /// Resolves `?rendition=`. On a path without renditions, the parameter belongs to its source or its hooks.
    pub fn read_target(&self, path: &PathName, query: &str) -> Result<ReadTarget, Refusal> {
        let mut target = ReadTarget { requested: path.clone(), rendition: None };
        let Some(name) = parameter(query, "rendition").filter(|name| !name.is_empty()) else { return Ok(target) };
        let all = self.renditions_of(path);
        let name = percent_encoding::percent_decode_str(name).decode_utf8_lossy();
        target.rendition = all.iter().find(|rendition| rendition.name == name).cloned();
        if target.rendition.is_none() && !all.is_empty() {
            let names: Vec<&str> = all.iter().map(|rendition| rendition.name.as_str()).collect();
            return Err(Refusal::Malformed(format!("`rendition` must be one of: {}", names.join(", "))));
        }
        Ok(target)
    }

    fn published_entry(&self, rendition: VideoRendition) -> RenditionState {
        let mut entry = RenditionState { rendition, tracks: None, cost: VideoCost::default() };
        let Some(stream) = self.fabric.stream(&entry.rendition.path) else { return entry };
        entry.tracks = stream.tracks().map(Ok);
        entry.cost.size = entry.video().and_then(|video| display_size(&video.codec)).filter(|size| size.0 > 0);
        if self.fabric.is_available(stream.path()) {
            let measure = StreamMeasure::of(&stream, self.fabric.clock().now());
            entry.cost.bitrate = measure.and_then(|measure| measure.video(entry.rendition.track)?.bitrate);
        } else {
            // They are those of a publisher that has left.
            entry.tracks = None;
        }
        entry
    }
}

/// The video of every transcoded output, without its parameters.
pub(super) fn output_track() -> Track {
    Track { codec: Codec::H264(H264Config::default()), clock_rate: ClockRate::VIDEO }
}
