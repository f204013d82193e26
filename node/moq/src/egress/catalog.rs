//! Describes a broadcast's tracks twice: for the clients of hang, and in the IETF's MSF. Both get the same CMAF.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hang::catalog::{AudioCodec, AudioConfig, Container, JsonConfig, Mode, VideoCodec, VideoConfig};
use moq_msf::{Packaging, Role};
use serde::{Deserialize, Serialize};
use weft_cluster::Subscription;
use weft_proto::bitstream::declared_frame_rate;
use weft_proto::media::{Codec, Track, TrackId, TrackTags};
use weft_proto::mp4::{self, TrackEntry};
use weft_serve::view::offered_languages;

use crate::data::DATA_TRACK;

/// Both catalogs, while tracks are added.
#[derive(Default)]
pub(super) struct Catalogs {
    hang: hang::Catalog<OtherTracks>,
    msf: Vec<moq_msf::Track>,
}

/// Further fields of the hang catalog, which tell Weft's player about the tracks that it does not get.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct OtherTracks {
    /// The codecs of the video or the audio, if the reader takes none of them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    left_out: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) languages: Vec<String>,
}

impl OtherTracks {
    pub(super) fn of(subscription: &Subscription, chosen: &[TrackId]) -> Self {
        let left_out = subscription.tracks().left_out(|id, _| chosen.contains(&id));
        let left_out = left_out.into_iter().map(str::to_owned).collect();
        Self { left_out, languages: offered_languages(subscription) }
    }
}

impl Catalogs {
    pub(super) fn new(others: OtherTracks) -> Self {
        let mut catalogs = Self::default();
        catalogs.hang.ext = others;
        catalogs
    }

    /// Returns `None` if the track's parameters are not known yet.
    pub(super) fn add(&mut self, name: &str, track: &Track, tags: TrackTags) -> Option<()> {
        let init = mp4::init_of(&[TrackEntry::of(track)?.with_tags(tags)], None);
        let codec = mp4::rfc6381(&track.codec)?;
        let description = mp4::decoder_description(&track.codec);
        let mut entry = moq_msf::Track::new(name, Packaging::Cmaf);
        entry.is_live = true;
        entry.render_group = Some(1);
        entry.init_data = Some(STANDARD.encode(&init));

        if let Some((width, height)) = mp4::frame_size(&track.codec) {
            let mut config = VideoConfig::new(codec.parse::<VideoCodec>().ok()?);
            config.container = Container::Cmaf { init };
            config.description = description;
            config.coded_width = Some(width.into());
            config.coded_height = Some(height.into());
            config.framerate = declared_frame_rate(&track.codec).map(|rate| f64::from(rate.num) / f64::from(rate.den));
            entry.role = Some(Role::Video);
            entry.alt_group = Some(1);
            entry.width = config.coded_width;
            entry.height = config.coded_height;
            entry.framerate = config.framerate;
            self.hang.video.renditions.insert(name.to_owned(), config);
        } else {
            let (codec, sample_rate, channels) = match &track.codec {
                Codec::Aac(aac) => (codec.parse().ok()?, aac.sample_rate, aac.channels),
                Codec::Opus(opus) => (AudioCodec::Opus, 48_000, opus.channels),
                _ => return None,
            };
            let mut config = AudioConfig::new(codec, sample_rate, channels.into());
            config.container = Container::Cmaf { init };
            config.description = description;
            config.label = tags.language.map(|language| language.shortest().to_owned());
            entry.role = Some(Role::Audio);
            entry.samplerate = Some(sample_rate);
            entry.channel_config = Some(channels.to_string());
            self.hang.audio.renditions.insert(name.to_owned(), config);
        }
        entry.codec = Some(codec);
        self.msf.push(entry);
        Some(())
    }

    /// Each message is a group, which is how hang writes a value that changes.
    pub(super) fn add_data(&mut self) {
        self.hang.json.tracks.insert(DATA_TRACK.to_owned(), JsonConfig::new(Mode::Snapshot));
    }

    /// Returns the catalog of hang, and that of MSF.
    pub(super) fn into_json(self) -> Option<[String; 2]> {
        Some([self.hang.to_json().ok()?, moq_msf::Catalog::new(self.msf).to_json().ok()?])
    }
}
