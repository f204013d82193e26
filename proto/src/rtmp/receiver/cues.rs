//! The data messages that are timed data: `onCuePoint` (FLV 10.1, annex E.4) and `onTextData`.

use crate::rtmp::amf0::{AmfError, AmfReader, Value};

/// A publisher's message of timed data.
#[derive(Clone, Debug, PartialEq)]
pub struct Cue {
    /// Its time on the publisher's timeline.
    pub micros: i64,
    /// The cue point or caption.
    pub content: CueContent,
}

/// The kinds of [`Cue`].
#[derive(Clone, Debug, PartialEq)]
pub enum CueContent {
    /// The argument of `onCuePoint`.
    Point(Value),
    /// A caption.
    Text {
        /// Its words. An empty one ends the last.
        text: String,
        /// Its language, as the publisher has named it.
        language: Option<String>,
    },
}

impl CueContent {
    /// Reads the argument of a data message with this name, if that is timed data.
    pub(super) fn read(name: &str, reader: &mut AmfReader<'_>) -> Result<Option<Self>, AmfError> {
        Ok(match name {
            "onCuePoint" => Some(Self::Point(reader.value()?)),
            "onTextData" => {
                let value = reader.value()?;
                let field = |name| Some(value.as_object()?.get(name)?.as_str()?.to_owned());
                field("text").map(|text| Self::Text { text, language: field("language") })
            }
            _ => None,
        })
    }
}
