//! Configuration errors and warnings, each with its location.
//!
//! A problem in a file is shown as `file:line:column: message`, followed by the line and a caret.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

/// A file's content, kept to quote its lines in messages.
#[derive(Debug, PartialEq, Eq)]
pub struct SourceFile {
    /// The path, as given by the user or found by the search.
    pub name: PathBuf,
    /// The whole text.
    pub text: String,
}

/// A location in a file. Lines and columns start at 1; columns count characters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Location {
    /// The line number.
    pub line: usize,
    /// Column of the first character.
    pub column: usize,
    /// Characters to underline on that line.
    pub width: usize,
}

/// Where a value came from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The default from the table of keys.
    Default,
    /// A location in a file.
    File(Arc<SourceFile>, Location),
    /// An environment variable.
    Environment(String),
    /// A command-line flag.
    CommandLine(String),
    /// A request to the API.
    Request,
    /// An API edit stored on this node.
    Edit,
    /// A revision of the replicated configuration.
    Agreed(u64),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File(file, location) => write!(f, "{}:{}:{}", file.name.display(), location.line, location.column),
            Self::Environment(name) => write!(f, "environment variable {name}"),
            Self::CommandLine(flag) => write!(f, "command line {flag}"),
            Self::Request => f.write_str("request"),
            Self::Edit => f.write_str("API change"),
            Self::Agreed(revision) => write!(f, "configuration revision {revision}"),
        }
    }
}

/// One error or warning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The source of the offending value.
    pub origin: Origin,
    /// The problem and how to fix it.
    pub message: String,
}

impl Problem {
    /// Creates a problem at `origin`.
    pub fn new(origin: &Origin, message: impl Into<String>) -> Self {
        Self { origin: origin.clone(), message: message.into() }
    }

    /// The source line with a caret, if the problem is in a file and the line holds no secret.
    pub(crate) fn snippet(&self) -> Option<String> {
        let Origin::File(file, location) = &self.origin else { return None };
        let line = file.text.lines().nth(location.line.checked_sub(1)?)?;
        let shown: String = line.chars().map(|c| if c.is_control() { ' ' } else { c }).take(SHOWN_MAX).collect();
        if location.column > SHOWN_MAX || may_hold_a_secret(line) {
            return None;
        }
        let number = location.line.to_string();
        let margin = " ".repeat(number.len());
        let indent = " ".repeat(location.column.saturating_sub(1));
        let room = shown.chars().count().saturating_sub(indent.len());
        let caret = "^".repeat(location.width.clamp(1, room.max(1)));
        Some(format!("  {number} | {shown}\n  {margin} | {indent}{caret}"))
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.origin {
            Origin::Default => f.write_str(&self.message),
            _ => write!(f, "{}: {}", self.origin, self.message),
        }
    }
}

/// All the errors of an invalid configuration; never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigErrors(pub Vec<Problem>);

impl fmt::Display for ConfigErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, problem) in self.0.iter().enumerate() {
            if i > 0 {
                f.write_str("\n")?;
            }
            write!(f, "{problem}")?;
            if let Some(snippet) = problem.snippet() {
                write!(f, "\n{snippet}")?;
            }
        }
        Ok(())
    }
}

impl std::error::Error for ConfigErrors {}

/// The maximum number of characters shown of a source line.
const SHOWN_MAX: usize = 160;

/// Lines with passwords, tokens, stream keys, `user:password@host` or `turn:user:password:host` are not quoted: errors are logged.
pub(crate) fn may_hold_a_secret(line: &str) -> bool {
    let line = line.to_lowercase();
    let stream_keys = ["dest:", "rtmp://", "rtmps://", "streamid=", "dest\""];
    ["pass", "secret", "token", "@", "turn:", "turns:"].iter().chain(&stream_keys).any(|word| line.contains(word))
}

/// Returns `; did you mean …?` with the closest name, or an empty string if none is close.
pub fn suggestion<'a>(wrong: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    let folded = wrong.to_lowercase();
    // Up to a third of the letters may differ; beyond that it is a different word.
    let allowed = (wrong.chars().count() / 3).clamp(1, 4);
    names
        .into_iter()
        .map(|name| (strsim::osa_distance(&folded, &name.to_lowercase()), name))
        .filter(|(distance, _)| *distance <= allowed)
        .min_by_key(|(distance, _)| *distance)
        .map_or_else(String::new, |(_, name)| format!("; did you mean `{name}`?"))
}

/// Why a change is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EditError {
    /// The change is invalid. The message explains the problem and the fix.
    #[error("{0}")]
    Invalid(String),
    /// The path cannot be added again.
    #[error("path already exists")]
    Exists,
    /// The path does not exist.
    #[error("path configuration not found")]
    NotFound,
    /// No user has this id.
    #[error("user not found")]
    NoUser,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_problem_shows_its_line() {
        let file = Arc::new(SourceFile { name: "weft.yml".into(), text: "a: 1\nrtsppp: yes\n".into() });
        let origin = Origin::File(file, Location { line: 2, column: 1, width: 6 });
        let errors = ConfigErrors(vec![Problem::new(&origin, "unknown key `rtsppp`")]);
        assert_eq!(errors.to_string(), "weft.yml:2:1: unknown key `rtsppp`\n  2 | rtsppp: yes\n    | ^^^^^^");
    }

    #[test]
    fn only_close_names_are_suggested() {
        let names = ["rtspAddress", "rtspsAddress", "logLevel"];
        assert_eq!(suggestion("rtspAdress", names), "; did you mean `rtspAddress`?");
        assert_eq!(suggestion("loglevel", names), "; did you mean `logLevel`?");
        assert_eq!(suggestion("banana", names), "");
    }
}
