//! Parses playlists. It rejects only what it cannot represent; everything else is for the rules to judge.

use std::collections::HashMap;
use std::str::FromStr;

/// An attribute list (section 4.2), without the quotes.
pub(super) type Attributes = HashMap<String, String>;

/// A parsed media playlist.
#[derive(Clone, Debug, Default)]
pub struct Playlist {
    /// The text that was parsed.
    pub text: String,
    /// `EXT-X-VERSION`, or 0.
    pub version: u64,
    /// `EXT-X-TARGETDURATION`.
    pub target: u64,
    /// `EXT-X-PART-INF`.
    pub part_target: Option<f64>,
    /// `EXT-X-MEDIA-SEQUENCE`.
    pub sequence: u64,
    /// `EXT-X-DISCONTINUITY-SEQUENCE`.
    pub discontinuities: u64,
    /// `EXT-X-SERVER-CONTROL`.
    pub control: Attributes,
    /// Segments that are complete.
    pub segments: Vec<Segment>,
    /// The incomplete segment. It has no name yet, and may have no parts.
    pub open: Segment,
    /// How many segments a delta update leaves out.
    pub skipped: usize,
}

/// A segment.
#[derive(Clone, Debug, Default)]
pub struct Segment {
    /// Its name.
    pub uri: String,
    /// Its initialisation segment.
    pub map: Option<String>,
    /// `EXTINF`.
    pub duration: Option<f64>,
    /// `EXT-X-PROGRAM-DATE-TIME`.
    pub date: Option<String>,
    /// Whether `EXT-X-DISCONTINUITY` precedes it.
    pub discontinuity: bool,
    /// Its discontinuity sequence number. Each tag counts, even several in a row (section 6.2.1).
    pub timeline: u64,
    /// `EXT-X-GAP`.
    pub gap: bool,
    /// Its parts, where they are listed.
    pub parts: Vec<Part>,
}

/// A part.
#[derive(Clone, Debug, PartialEq)]
pub struct Part {
    /// Its name.
    pub uri: String,
    /// `DURATION`.
    pub duration: f64,
    /// `INDEPENDENT=YES`.
    pub independent: bool,
    /// `GAP=YES`.
    pub gap: bool,
}

impl Playlist {
    /// Parses a playlist. Panics if it is malformed.
    pub fn parse(text: &str) -> Self {
        Self::try_parse(text).unwrap_or_else(|error| panic!("{error}:\n{text}"))
    }

    pub(super) fn try_parse(text: &str) -> Result<Self, String> {
        require_header(text)?;
        let mut list = Self { text: text.to_owned(), ..Self::default() };
        for line in text.lines().filter(|line| !line.is_empty()) {
            list.take_line(line).ok_or_else(|| format!("RFC 4.4: a malformed line [{line}]"))?;
        }
        Ok(list)
    }

    fn take_line(&mut self, line: &str) -> Option<()> {
        let (tag, value) = line.split_once(':').unwrap_or((line, ""));
        match tag {
            "#EXT-X-VERSION" => self.version = value.parse().ok()?,
            "#EXT-X-TARGETDURATION" => self.target = value.parse().ok()?,
            "#EXT-X-MEDIA-SEQUENCE" => self.sequence = value.parse().ok()?,
            "#EXT-X-DISCONTINUITY-SEQUENCE" => {
                self.discontinuities = value.parse().ok()?;
                self.open.timeline += self.discontinuities;
            }
            "#EXT-X-PART-INF" => self.part_target = Some(attribute(value, "PART-TARGET")?),
            "#EXT-X-SERVER-CONTROL" => self.control = attributes(value)?,
            "#EXT-X-SKIP" => self.skipped = attribute(value, "SKIPPED-SEGMENTS")?,
            "#EXT-X-MAP" => self.open.map = Some(attribute(value, "URI")?),
            "#EXT-X-DISCONTINUITY" => {
                self.open.discontinuity = true;
                self.open.timeline += 1;
            }
            "#EXT-X-GAP" => self.open.gap = true,
            "#EXT-X-PROGRAM-DATE-TIME" => self.open.date = Some(value.to_owned()),
            "#EXTINF" => self.open.duration = Some(value.split(',').next()?.parse().ok()?),
            "#EXT-X-PRELOAD-HINT" => drop(attribute::<String>(value, "URI")?),
            "#EXT-X-PART" => {
                let is_set = |name| attribute::<String>(value, name).is_some_and(|flag| flag == "YES");
                self.open.parts.push(Part {
                    uri: attribute(value, "URI")?,
                    duration: attribute(value, "DURATION")?,
                    independent: is_set("INDEPENDENT"),
                    gap: is_set("GAP"),
                });
            }
            _ if line.starts_with('#') => {}
            _ => {
                let next = Segment { map: self.open.map.clone(), timeline: self.open.timeline, ..Segment::default() };
                let complete = std::mem::replace(&mut self.open, next);
                self.segments.push(Segment { uri: line.to_owned(), ..complete });
            }
        }
        Some(())
    }

    /// The number of the incomplete segment.
    pub(super) fn end(&self) -> u64 {
        self.sequence + self.segments.len() as u64
    }

    /// The complete segments, and the incomplete one if it has parts.
    pub(super) fn listed(&self) -> impl Iterator<Item = &Segment> {
        let open = (!self.open.parts.is_empty()).then_some(&self.open);
        self.segments.iter().chain(open)
    }

    /// Whether it has the tag `EXT-X-<name>`.
    pub(super) fn has(&self, name: &str) -> bool {
        tag_values(&self.text, name).next().is_some()
    }
}

impl Segment {
    /// `EXTINF`, or 0 without it.
    pub(super) fn seconds(&self) -> f64 {
        self.duration.unwrap_or(0.0)
    }
}

pub(super) fn require_header(text: &str) -> Result<(), String> {
    if text.starts_with("#EXTM3U\n") { Ok(()) } else { Err("RFC 4.4.1.1: the first line is not EXTM3U".to_owned()) }
}

/// The value of each tag `EXT-X-<name>`.
pub(super) fn tag_values<'a>(text: &'a str, name: &'a str) -> impl Iterator<Item = &'a str> {
    text.lines().filter_map(move |line| {
        let rest = line.strip_prefix("#EXT-X-")?.strip_prefix(name)?;
        if rest.is_empty() { Some(rest) } else { rest.strip_prefix(':') }
    })
}

/// Returns `None` if a quote is not closed.
pub(super) fn attributes(text: &str) -> Option<Attributes> {
    let mut found = Attributes::new();
    let mut rest = text;
    while let Some((name, after)) = rest.split_once('=') {
        let (value, after) = match after.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"')?,
            None => after.split_at(after.find(',').unwrap_or(after.len())),
        };
        found.insert(name.trim_start_matches(',').to_owned(), value.to_owned());
        rest = after;
    }
    Some(found)
}

fn attribute<T: FromStr>(text: &str, name: &str) -> Option<T> {
    attributes(text)?.get(name)?.parse().ok()
}
