//! Playlist text with insertion points for each viewer's query string.

use core::fmt::{self, Write};
use core::ops::Range;

use super::browser::Outline;
use super::file::BlockingReload;

/// A rendered playlist and the offsets at which a viewer's query string is inserted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlaylistTemplate {
    text: String,
    places: Vec<u32>,
    /// Empty unless it is a shared media playlist.
    pub(super) outline: Outline,
}

impl PlaylistTemplate {
    /// Returns the text without any query string.
    pub fn plain(&self) -> &str {
        &self.text
    }

    /// Returns the text with `words` (`?session=…`) appended to each URI.
    pub fn fill(&self, words: &str) -> String {
        let mut filled = String::with_capacity(self.text.len() + words.len() * self.places.len());
        let mut done = 0;
        for place in &self.places {
            let place = *place as usize;
            filled.push_str(self.text.get(done..place).unwrap_or_default());
            filled.push_str(words);
            done = place;
        }
        filled.push_str(self.text.get(done..).unwrap_or_default());
        filled
    }

    /// The offset at which the first query string is inserted, if the playlist has a URI.
    pub fn first_query_offset(&self) -> Option<usize> {
        self.places.first().map(|place| *place as usize)
    }

    /// Whether this is a shared playlist that lists the segment or part that a blocking reload waits for.
    pub fn satisfies(&self, reload: BlockingReload) -> bool {
        let Outline { edge, segments, .. } = &self.outline;
        let Some(number) = reload.segment else { return false };
        let Some(part) = reload.part else { return number < edge.segment };
        if number >= edge.segment {
            return number == edge.segment && part < edge.parts;
        }
        // A part beyond the end of a segment means the first part of the next (section 6.2.5.2).
        let is_listed =
            segments.iter().any(|it| it.number == number && u64::from(part) < it.parts.end - it.parts.start);
        is_listed || edge.parts > 0 || number + 1 < edge.segment
    }

    /// Returns the final version of a media playlist, which must not have a preload hint (section 4.4.5.3).
    #[must_use]
    pub fn ended(&self) -> Self {
        let mut ended = Self::default();
        ended.copy(self, 0..self.text.find("#EXT-X-PRELOAD-HINT").unwrap_or(self.text.len()));
        ended.line(format_args!("#EXT-X-ENDLIST"));
        ended
    }

    /// Returns the URIs in the playlist.
    pub fn uris(&self) -> impl Iterator<Item = &str> {
        self.places.iter().filter_map(|end| self.text.get(..*end as usize)?.rsplit(['\n', '"']).next())
    }

    /// Adds whole lines of another playlist.
    pub(super) fn copy(&mut self, other: &Self, lines: Range<usize>) {
        let places = other.places.iter().map(|place| *place as usize).filter(|place| lines.contains(place));
        self.places.extend(places.map(|place| (place - lines.start + self.text.len()) as u32));
        self.text.push_str(other.text.get(lines).unwrap_or_default());
    }

    /// Adds a line without a URI.
    pub(super) fn line(&mut self, line: fmt::Arguments<'_>) {
        // Writing to a string does not fail.
        let _ = self.text.write_fmt(line);
        self.text.push('\n');
    }

    /// Adds a tag with a `URI` attribute, followed by `rest`.
    pub(super) fn tag(&mut self, tag: fmt::Arguments<'_>, uri: fmt::Arguments<'_>, rest: &str) {
        let _ = self.text.write_fmt(tag);
        self.text.push_str("URI=\"");
        let _ = self.text.write_fmt(uri);
        self.places.push(self.text.len() as u32);
        self.text.push('"');
        self.text.push_str(rest);
        self.text.push('\n');
    }

    /// Adds a URI on its own line.
    pub(super) fn uri(&mut self, uri: fmt::Arguments<'_>) {
        let _ = self.text.write_fmt(uri);
        self.places.push(self.text.len() as u32);
        self.text.push('\n');
    }
}
