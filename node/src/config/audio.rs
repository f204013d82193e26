//! The keys that control audio conversion.

use super::key_set::KeySet;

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

impl AudioChoice {
    /// Parses the name that URLs and the configuration use.
    pub fn named(name: &str) -> Option<Self> {
        let names = [
            ("automatic", Self::Automatic),
            ("original", Self::Original),
            ("aac", Self::Codec(AudioTarget::Aac)),
            ("opus", Self::Codec(AudioTarget::Opus)),
        ];
        names.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, choice)| choice)
    }
}

impl AudioConfig {
    pub(super) fn of(keys: &KeySet) -> Self {
        let choice = |key| AudioChoice::named(&keys.text(key)).unwrap_or_default();
        Self { converts: keys.bool("convertAudio"), reader: choice("readerAudio"), record: choice("recordAudio") }
    }
}
