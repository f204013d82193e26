//! The names of recorded files, as in `./recordings/%path/%Y-%m-%d_%H-%M-%S-%f.mp4`.
//!
//! No name can escape the template's leading folder. A [`PathName`] has no empty, `.` or `..` segment and cannot form
//! one with the surrounding text, and the template has no `..` after its first variable.

use core::fmt::{self, Write as _};
use core::ops::Range;
use std::borrow::Cow;
use std::sync::Arc;

use super::copies::{COPY_MARK, is_copy};
use super::windows_names::{path_of_windows_name, windows_name, windows_template};
use crate::id::PathName;
use crate::time::{CivilTime, WallClock, zone_minutes};

/// A valid `recordPath` with its extension.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileTemplate {
    /// They end with [`MP4`] in either format.
    tokens: Arc<[NameToken]>,
    /// Names end with `.ts` instead.
    is_transport_stream: bool,
    /// Paths are spelled by [`windows_name`].
    is_windows: bool,
}

/// The reason why a template is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    /// Paths would share their files.
    #[error("it must contain %path")]
    NoPath,
    /// File names would not include the start time.
    #[error("it must contain %s, or all of %Y %m %d %H %M %S")]
    NoTime,
    /// Files could end up outside the leading folder.
    #[error("it must not contain `..` after a variable")]
    LeavesRoot,
    /// No file system accepts such a name.
    #[error("it must not be longer than {TEMPLATE_BYTES_MAX} bytes")]
    TooLong,
}

/// The information in a file name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedSegment {
    /// The path that was recorded.
    pub path: PathName,
    /// The segment's start.
    pub start: WallClock,
}

/// The starting point of a search for files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchRoot {
    /// The common prefix of their names: empty, or a folder with a trailing slash.
    pub folder: String,
    /// The number of folders between the root and a file, or `None` if that depends on the path.
    pub depth: Option<usize>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum NameToken {
    Text(String),
    Path,
    Zone,
    /// One of [`NUMBERS`].
    Number(usize),
}

/// The letters of the numeric variables, and their digits.
const NUMBERS: [(char, usize); 8] = [('Y', 4), ('m', 2), ('d', 2), ('H', 2), ('M', 2), ('S', 2), ('f', 6), ('s', 10)];

const MP4: &str = ".mp4";
const TS: &str = ".ts";

/// Linux's `PATH_MAX`. It also bounds the recursion of matching.
const TEMPLATE_BYTES_MAX: usize = 4096;

/// A name's time differs from the true one by less than this, in any pair of time zones.
const ZONE_SLACK_MICROS: i64 = 48 * 3_600_000_000;

/// The variables matched so far.
#[derive(Clone, Copy, Default)]
struct Captures<'a> {
    path: Option<&'a str>,
    zone_minutes: Option<i64>,
    numbers: [Option<i64>; NUMBERS.len()],
}

impl FileTemplate {
    /// Reads a template, and appends a dot and `extension`, which is `mp4` or `ts`.
    pub fn new(text: &str, extension: &str) -> Result<Self, TemplateError> {
        Self::read(text, extension, false)
    }

    /// Like [`Self::new`], for Windows. Both slashes separate folders, and names come out with forward ones.
    pub fn for_windows(text: &str, extension: &str) -> Result<Self, TemplateError> {
        Self::read(&windows_template(text), extension, true)
    }

    fn read(text: &str, extension: &str, is_windows: bool) -> Result<Self, TemplateError> {
        if text.len() > TEMPLATE_BYTES_MAX {
            return Err(TemplateError::TooLong);
        }
        // Normalize, because names are compared as text with those that a directory walk produces.
        let text = format!("{text}{MP4}");
        let kept = if is_windows && text.starts_with("//") { 2 } else { 1 };
        let parts = text.split('/').enumerate().filter(|(index, part)| *index < kept || !matches!(*part, "" | "."));
        let tokens = tokens(&parts.map(|(_, part)| part).collect::<Vec<_>>().join("/"));
        let has =
            |letter| tokens.iter().any(|token| matches!(token, NameToken::Number(at) if NUMBERS[*at].0 == letter));
        if !tokens.contains(&NameToken::Path) {
            Err(TemplateError::NoPath)
        } else if !has('s') && !"YmdHMS".chars().all(has) {
            Err(TemplateError::NoTime)
        } else if tokens.iter().skip(1).any(|token| matches!(token, NameToken::Text(text) if text.contains("/../"))) {
            Err(TemplateError::LeavesRoot)
        } else {
            Ok(Self { tokens: tokens.into(), is_transport_stream: extension == "ts", is_windows })
        }
    }

    /// Formats a segment's name, in the time zone `offset_seconds` east of UTC.
    pub fn format(&self, path: &PathName, start: WallClock, offset_seconds: i64) -> String {
        let local = WallClock::from_unix_micros(start.unix_micros() + offset_seconds * 1_000_000);
        let CivilTime { year, month, day, hour, minute, second, micros } = CivilTime::in_utc(local);
        let numbers = [year, month, day, hour, minute, second, micros, start.unix_micros().div_euclid(1_000_000)];
        let (sign, minutes) = (if offset_seconds < 0 { '-' } else { '+' }, offset_seconds.abs() / 60);
        let mut name = String::new();
        for token in &*self.tokens {
            // Writing to a string does not fail.
            let _ = match token {
                NameToken::Text(text) => name.write_str(text),
                NameToken::Path => name.write_str(&self.spell(path)),
                NameToken::Zone if minutes == 0 => name.write_str("Z"),
                NameToken::Zone => write!(name, "{sign}{:02}{:02}", minutes / 60, minutes % 60),
                NameToken::Number(at) => write!(name, "{:0digits$}", numbers[*at], digits = NUMBERS[*at].1),
            };
        }
        if self.is_transport_stream {
            name.replace_range(name.len() - MP4.len().., TS);
        }
        name
    }

    /// The template for MP4. All formats are [parsed](Self::parse) alike, so it stands for them in searches.
    #[must_use]
    pub fn for_search(&self) -> Self {
        Self { is_transport_stream: false, ..self.clone() }
    }

    /// Parses the name of a segment or of a copy, in either format. Returns `None` if it does not match the template or
    /// `path`.
    /// `offset_at` gives the local UTC offset in seconds, for names without a zone.
    pub fn parse(
        &self,
        name: &str,
        path: Option<&PathName>,
        offset_at: impl Fn(WallClock) -> i64,
    ) -> Option<NamedSegment> {
        let path = path.map(|path| self.spell(path));
        let as_mp4 = name.strip_suffix(TS).map(|stem| [stem, MP4].concat());
        let name = as_mp4.as_deref().unwrap_or(name);
        let original = name.rsplit_once(COPY_MARK).filter(|_| is_copy(name)).map(|(stem, rest)| [stem, rest].concat());
        let name = original.as_deref().unwrap_or(name);
        let found = capture(&self.tokens, name, Captures { path: path.as_deref(), ..Captures::default() })?;
        let [year, month, day, hour, minute, second, micros, unix] = found.numbers;
        let micros = micros.unwrap_or(0);
        let start = match unix {
            Some(seconds) => WallClock::from_unix_micros(seconds * 1_000_000 + micros),
            None => {
                let (year, month, day, hour, minute, second) = (year?, month?, day?, hour?, minute?, second?);
                let shown = CivilTime { year, month, day, hour, minute, second, micros }.as_utc()?;
                let less = |seconds: i64| WallClock::from_unix_micros(shown.unix_micros() - seconds * 1_000_000);
                // The offset depends on the unknown instant. The first guess is wrong only near a change of offset.
                less(found.zone_minutes.map_or_else(|| offset_at(less(offset_at(shown))), |minutes| minutes * 60))
            }
        };
        let path = if self.is_windows { path_of_windows_name(found.path?) } else { PathName::new(found.path?).ok() };
        Some(NamedSegment { path: path?, start })
    }

    /// Returns the search root for one path, or for all paths.
    pub fn root(&self, path: Option<&PathName>) -> SearchRoot {
        let spelled = path.map(|path| self.spell(path));
        let known = |token| known_text(token, spelled.as_deref());
        let mut folder: String = self.tokens.iter().map_while(known).collect();
        folder.truncate(folder.rfind('/').map_or(0, |slash| slash + 1));
        let slashes: usize = self.tokens.iter().filter_map(known).map(|text| text.matches('/').count()).sum();
        SearchRoot { depth: path.map(|_| slashes - folder.matches('/').count()), folder }
    }

    /// Returns an interval that contains the start of every segment of `path` in or below `folder`, which ends with a
    /// slash. Returns `None` if the folder cannot have any.
    pub fn folder_times(&self, folder: &str, path: &PathName) -> Option<Range<i64>> {
        let (spelled, mut rest, mut found) = (self.spell(path), folder, Captures::default());
        for token in &*self.tokens {
            rest = match known_text(token, Some(&spelled)) {
                _ if rest.is_empty() => break,
                Some(text) if text.starts_with(rest) => "",
                Some(text) => rest.strip_prefix(text)?,
                None => capture_time(token, rest, &mut found)?,
            };
        }
        let times = found.times().map(|times| times.start - ZONE_SLACK_MICROS..times.end + ZONE_SLACK_MICROS);
        rest.is_empty().then(|| times.unwrap_or(i64::MIN..i64::MAX))
    }

    /// Whether names show local time without a zone, so that their meaning depends on the reader's time zone.
    pub fn is_local_time(&self) -> bool {
        let is_unix_time = |token: &NameToken| matches!(token, NameToken::Number(at) if NUMBERS[*at].0 == 's');
        !self.tokens.iter().any(|token| *token == NameToken::Zone || is_unix_time(token))
    }

    /// The resolution of the time in names, in microseconds.
    pub fn resolution_micros(&self) -> i64 {
        let is_fraction = |token: &NameToken| matches!(token, NameToken::Number(at) if NUMBERS[*at].0 == 'f');
        if self.tokens.iter().any(is_fraction) { 1 } else { 1_000_000 }
    }

    fn spell<'a>(&self, path: &'a PathName) -> Cow<'a, str> {
        if self.is_windows { windows_name(path) } else { path.as_str().into() }
    }
}

/// Writes the `recordPath`.
impl fmt::Display for FileTemplate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |token: &NameToken| match token {
            NameToken::Text(text) => text.clone(),
            NameToken::Path => "%path".into(),
            NameToken::Zone => "%z".into(),
            NameToken::Number(at) => format!("%{}", NUMBERS[*at].0),
        };
        let text: String = self.tokens.iter().map(text).collect();
        f.write_str(&text[..text.len() - MP4.len()])
    }
}

impl Captures<'_> {
    /// The times that the leading variables leave possible, if they are read as UTC.
    fn times(&self) -> Option<Range<i64>> {
        let [year, month, day, .., unix] = self.numbers;
        if let Some(seconds) = unix {
            return Some(seconds * 1_000_000..(seconds + 1) * 1_000_000);
        }
        let (month, day, days) = match (month, day) {
            (Some(month), Some(day)) => (month, day, 1),
            (Some(month), None) => (month, 1, 31),
            (None, _) => (1, 1, 366),
        };
        let first = CivilTime { year: year?, month, day, hour: 0, minute: 0, second: 0, micros: 0 }.as_utc()?;
        Some(first.unix_micros()..first.unix_micros() + days * 86_400_000_000)
    }
}

fn known_text<'a>(token: &'a NameToken, path: Option<&'a str>) -> Option<&'a str> {
    match token {
        NameToken::Text(text) => Some(text),
        NameToken::Path => path,
        NameToken::Zone | NameToken::Number(_) => None,
    }
}

/// Splits a template into tokens. A `%` that starts no variable is literal.
fn tokens(mut text: &str) -> Vec<NameToken> {
    let mut tokens = Vec::new();
    while let Some(first) = text.chars().next() {
        let (token, rest) = text.strip_prefix('%').and_then(variable).unzip();
        match (token, tokens.last_mut()) {
            (Some(token), _) => tokens.push(token),
            (None, Some(NameToken::Text(before))) => before.push(first),
            (None, _) => tokens.push(NameToken::Text(first.into())),
        }
        text = rest.unwrap_or(&text[first.len_utf8()..]);
    }
    tokens
}

/// Parses the variable at the start of `text` and returns it with the remainder.
fn variable(text: &str) -> Option<(NameToken, &str)> {
    let number =
        |(at, (letter, _)): (usize, &(char, usize))| Some((NameToken::Number(at), text.strip_prefix(*letter)?));
    let named = |name: &str, token| Some((token, text.strip_prefix(name)?));
    named("path", NameToken::Path)
        .or_else(|| named("z", NameToken::Zone))
        .or_else(|| NUMBERS.iter().enumerate().find_map(number))
}

/// Matches all of `name`. Only the first `%path` backtracks, so the time is at most quadratic in the name's length.
fn capture<'a>(tokens: &[NameToken], mut name: &'a str, mut found: Captures<'a>) -> Option<Captures<'a>> {
    for (index, token) in tokens.iter().enumerate() {
        name = match (token, found.path) {
            (NameToken::Text(text), _) => name.strip_prefix(text.as_str())?,
            (NameToken::Path, Some(path)) => name.strip_prefix(path)?,
            (NameToken::Path, None) => {
                let with_path = |(path, rest)| {
                    found.path = Some(path);
                    capture(&tokens[index + 1..], rest, found)
                };
                return (1..name.len()).filter_map(|length| name.split_at_checked(length)).find_map(with_path);
            }
            (NameToken::Zone | NameToken::Number(_), _) => capture_time(token, name, &mut found)?,
        };
    }
    name.is_empty().then_some(found)
}

/// Matches a number or else the zone at the start of `name`, and returns the remainder.
fn capture_time<'a>(token: &NameToken, name: &'a str, found: &mut Captures<'_>) -> Option<&'a str> {
    if let NameToken::Number(at) = token {
        let (digits, rest) = name.split_at_checked(NUMBERS[*at].1)?;
        let is_number = digits.bytes().all(|digit| digit.is_ascii_digit());
        found.numbers[*at] = Some(digits.parse().ok().filter(|_| is_number)?);
        return Some(rest);
    }
    let (zone, rest) = name.split_at_checked(if name.starts_with('Z') { 1 } else { 5 })?;
    found.zone_minutes = Some(zone_minutes(zone)?);
    Some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-11-27T07:40:36.000123Z.
    const START: WallClock = WallClock::from_unix_micros(1_795_765_236_000_123);

    fn template(text: &str) -> FileTemplate {
        FileTemplate::new(text, "mp4").unwrap()
    }

    fn path(name: &str) -> PathName {
        PathName::new(name).unwrap()
    }

    #[test]
    fn names_round_trip() {
        for (text, offset, name) in [
            ("./r/%path/%Y-%m-%d_%H-%M-%S-%f", 0, "./r/a/1/2026-11-27_07-40-36-000123.mp4"),
            ("/r//%Y/%m/./%d/%path_%H%M%S.%f", 3600, "/r/2026/11/27/a/1_084036.000123.mp4"),
            ("%path/%Y%m%d%H%M%S%f%z", -19_800, "a/1/20261127021036000123-0530.mp4"),
            ("../100%/%path/%path-%s%f%z", 0, "../100%/a/1/a/1-1795765236000123Z.mp4"),
        ] {
            let (template, path) = (template(text), path("a/1"));
            assert_eq!(template.format(&path, START, offset), name);
            for known in [None, Some(&path)] {
                let expected = NamedSegment { path: path.clone(), start: START };
                for name in [name, &super::super::copy_name(name)] {
                    assert_eq!(template.parse(name, known, |_| offset).as_ref(), Some(&expected), "{name}");
                }
                assert!(name.starts_with(&template.root(known).folder), "{name}");
            }
        }
    }

    #[test]
    fn formats_share_a_template() {
        let text = "./100%/%path/%Y%m%d_%H%M%S-%f%z";
        let transport = FileTemplate::new(text, "ts").unwrap();
        let name = transport.format(&path("a"), START, 0);
        assert_eq!(name, "./100%/a/20261127_074036-000123Z.ts");
        assert_eq!(template(text).parse(&name, None, |_| 0).map(|named| named.start), Some(START));
        assert_eq!((transport.for_search(), transport.to_string()), (template(text), text.to_owned()));
    }

    #[test]
    fn other_files_do_not_match() {
        let template = template("r/%path/%s");
        for name in
            ["r/a/1795765236.mp4.bak", "r/a/1795765236.mkv", "r/a/+795765236.mp4", "r/../1795765236.mp4", "r/ä", ""]
        {
            assert_eq!(template.parse(name, None, |_| 0), None, "{name}");
        }
        assert_eq!(template.parse("r/a/b/1795765236.mp4", Some(&path("a")), |_| 0), None);
    }

    #[test]
    fn search_root_is_deepest_folder() {
        let root = |text, name: Option<&str>| {
            let SearchRoot { folder, depth } = template(text).root(name.map(path).as_ref());
            (folder, depth)
        };
        assert_eq!(root("./r/%path/%s", Some("a/b")), ("./r/a/b/".into(), Some(0)));
        assert_eq!(root("/r/%Y/%path/%s", Some("a/b")), ("/r/".into(), Some(3)));
        assert_eq!(root("x%path-%s", None), (String::new(), None));
    }

    #[test]
    fn folders_narrow_the_time() {
        let days = |text, folder| {
            let times = template(text).folder_times(folder, &path("a/b"))?;
            assert!(times.contains(&START.unix_micros()), "{folder}");
            Some(times.end.saturating_sub(times.start) / 86_400_000_000)
        };
        let by_day = "r/%Y/%m/%d/%path/%H%M%S";
        let folders = ["r/2026/", "r/2026/11/", "r/2026/11/27/", "r/2026/11/27/a/", "r/2026/11/27/a/b/"];
        assert_eq!(folders.map(|folder| days(by_day, folder)), [370, 35, 5, 5, 5].map(Some));
        for other in ["r/lost+found/", "r/2026/11/27/c/", "r/2026/11/27/a/b/c/", "r/20261/"] {
            assert_eq!(days(by_day, other), None, "{other}");
        }
        assert!(days("r/%d/%path/%s", "r/27/").unwrap() > 100_000);
        assert_eq!(days("%path/%s%z/x", "a/b/1795765236Z/"), Some(4));
    }

    #[test]
    fn invalid_templates_are_rejected() {
        let error = |text| FileTemplate::new(text, "ts").unwrap_err();
        assert_eq!(error("r/%s"), TemplateError::NoPath);
        assert_eq!(error("r/%path/%Y%m%d%H%M"), TemplateError::NoTime);
        assert_eq!(error("r/%path/../../%s"), TemplateError::LeavesRoot);
        assert_eq!(error("%path/..//%s"), TemplateError::LeavesRoot);
    }
}
