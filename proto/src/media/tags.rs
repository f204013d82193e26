//! Track metadata from the container: language and purpose.

use core::fmt;

/// The language and purpose of a track.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TrackTags {
    /// The language, if the publisher declared one.
    pub language: Option<Language>,
    /// The purpose of an audio track.
    pub role: AudioRole,
    /// Whether a metadata track is synchronized with the video (MISB ST 1402).
    pub is_synchronous: bool,
}

/// The purpose of an audio track. The numbers are those of `audio_type` (ITU-T H.222.0 section 2.6.19).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum AudioRole {
    /// The programme's audio.
    #[default]
    Main = 0,
    /// Music and effects without speech.
    CleanEffects = 1,
    /// Clearer speech for the hard of hearing.
    HearingImpaired = 2,
    /// An audio description for the blind.
    Description = 3,
}

impl AudioRole {
    /// The role with this number. Unknown ones are the programme's audio.
    pub const fn numbered(number: u8) -> Self {
        match number {
            1 => Self::CleanEffects,
            2 => Self::HearingImpaired,
            3 => Self::Description,
            _ => Self::Main,
        }
    }
}

/// An ISO 639-2 code: three lowercase letters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Language([u8; 3]);

/// The ISO 639-1 codes of common broadcast languages, each with its ISO 639-2 codes.
const SHORT_CODES: &str = "ar:ara bg:bul bn:ben bs:bos ca:cat cs:ces:cze cy:cym:wel da:dan de:deu:ger el:ell:gre en:eng \
    es:spa et:est eu:eus:baq fa:fas:per fi:fin fr:fra:fre ga:gle gd:gla gl:glg he:heb hi:hin hr:hrv hu:hun id:ind \
    is:isl:ice it:ita ja:jpn ko:kor lt:lit lv:lav mk:mkd:mac ms:msa:may nl:nld:dut no:nor pl:pol pt:por ro:ron:rum ru:rus \
    sk:slk:slo sl:slv sq:sqi:alb sr:srp sv:swe sw:swa ta:tam th:tha tr:tur uk:ukr ur:urd vi:vie zh:zho:chi";

impl Language {
    /// Accepts three letters in any case, except `und`, which means that the language is unknown.
    pub fn new(code: [u8; 3]) -> Option<Self> {
        let code = code.map(|letter| letter.to_ascii_lowercase());
        (code.iter().all(u8::is_ascii_lowercase) && code != *b"und").then_some(Self(code))
    }

    /// Parses a code of three letters, or a common one of two.
    pub fn named(name: &str) -> Option<Self> {
        let mut pairs = SHORT_CODES.split_whitespace().filter_map(|codes| codes.split_once(':'));
        let long = pairs.find(|(short, _)| short.eq_ignore_ascii_case(name)).map_or(name, |(_, long)| &long[..3]);
        Self::new(long.as_bytes().try_into().ok()?)
    }

    /// The three letters.
    pub const fn code(self) -> [u8; 3] {
        self.0
    }

    /// The code for a language tag (RFC 5646 section 2.2.1), which is the same for `ger` and `deu`.
    pub fn shortest(&self) -> &str {
        let codes = SHORT_CODES.split_whitespace().find(|codes| codes.split(':').any(|code| code == self.as_str()));
        codes.map_or(self.as_str(), |codes| &codes[..2])
    }

    fn as_str(&self) -> &str {
        str::from_utf8(&self.0).unwrap_or_default()
    }
}

impl fmt::Display for Language {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_of_one_language_agree() {
        for name in ["de", "DE", "deu", "GER"] {
            assert_eq!(Language::named(name).unwrap().shortest(), "de");
        }
        assert_eq!(Language::named("qaa").unwrap().shortest(), "qaa");
        assert_eq!(["und", "xx", "e\"n", "english", ""].map(Language::named), [None; 5]);
    }
}
