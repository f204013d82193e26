//! The keys that control audio conversion, and the codecs that they name.

use bytes::Bytes;
use weft_proto::media::{AacConfig, Codec, OpusConfig, Track};
use weft_proto::time::ClockRate;

use crate::keys::key_set::KeySet;

/// Converted audio is always stereo at this rate, so readers need not reconnect when the original's format changes.
pub const OUTPUT_RATE: ClockRate = ClockRate::new(48_000).unwrap();

/// The AudioSpecificConfig of AAC-LC in that format.
const AAC_CONFIG: &[u8] = &[0x11, 0x90];

/// A codec that audio can be converted to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AudioTarget {
    /// AAC-LC.
    Aac,
    /// Opus.
    Opus,
}

/// The audio that a reader asks for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AudioChoice {
    /// The original if the reader accepts it, or else a conversion.
    #[default]
    Automatic,
    /// The original or nothing.
    Original,
    /// This codec, if the reader accepts it.
    Codec(AudioTarget),
    /// No audio.
    None,
}

/// A path's audio settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AudioConfig {
    /// `convertAudio`.
    pub converts: bool,
    /// `readerAudio`.
    pub reader: AudioChoice,
    /// `recordAudio`.
    pub record: AudioChoice,
}

impl AudioTarget {
    /// All targets, in order of preference.
    pub const ALL: [Self; 2] = [Self::Aac, Self::Opus];

    /// The converted track.
    pub const fn track(self) -> Track {
        let codec = match self {
            Self::Aac => {
                let asc = Bytes::from_static(AAC_CONFIG);
                Codec::Aac(AacConfig { asc, sample_rate: OUTPUT_RATE.hertz(), channels: 2 })
            }
            Self::Opus => Codec::Opus(OpusConfig { channels: 2 }),
        };
        Track { codec, clock_rate: OUTPUT_RATE }
    }

    /// The codec's name in the API and in metrics.
    pub fn label(self) -> &'static str {
        self.track().codec.label()
    }
}

impl AudioChoice {
    /// Parses the name that URLs and the configuration use.
    pub fn named(name: &str) -> Option<Self> {
        let names = [
            ("automatic", Self::Automatic),
            ("original", Self::Original),
            ("none", Self::None),
            ("aac", Self::Codec(AudioTarget::Aac)),
            ("opus", Self::Codec(AudioTarget::Opus)),
        ];
        names.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, choice)| choice)
    }
}

impl AudioConfig {
    pub(crate) fn of(keys: &KeySet) -> Self {
        let choice = |key| AudioChoice::named(&keys.text(key)).unwrap_or_default();
        Self { converts: keys.bool("convertAudio"), reader: choice("readerAudio"), record: choice("recordAudio") }
    }
}
