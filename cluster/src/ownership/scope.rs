//! An edge's scope: the paths that it may publish, read, list and play back.
//!
//! The state machine only stores scopes. It never matches them, because two releases could read a regular expression
//! differently.

use std::sync::{Arc, LazyLock, OnceLock};

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use regex::{Regex, RegexBuilder};
use sha2::{Digest as _, Sha256};
use weft_proto::id::PathName;
use weft_proto::wire::to_bytes;

use crate::limits::{SCOPE_PATTERN_BYTES_MAX, SCOPE_PATTERNS_MAX};

/// The memory that one compiled expression may take.
const REGEX_BYTES_MAX: usize = 256 << 10;

/// A set of paths, given as names, as prefixes that end in `*`, and as regular expressions that begin with `~`. Cheap to
/// clone.
#[derive(Clone, Debug)]
pub struct PathScope(Arc<[ScopePattern]>);

#[derive(Debug)]
struct ScopePattern {
    text: String,
    /// Compiled on first use. An invalid expression matches nothing.
    regex: OnceLock<Option<Regex>>,
}

/// Why a list of patterns is no scope.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ScopeError {
    /// There are too many patterns, or one is too long.
    #[error("a scope has at most {SCOPE_PATTERNS_MAX} patterns of {SCOPE_PATTERN_BYTES_MAX} bytes each")]
    TooLarge,
    /// A pattern can match no path.
    #[error("{0:?} is not a path name, a prefix such as `shop-1/*`, or a regular expression such as `~^shop-1/`")]
    BadPattern(String),
    /// A regular expression does not compile.
    #[error("{0:?} is not a valid regular expression: {1}")]
    BadRegex(String, String),
}

impl PathScope {
    /// The scope of core nodes and of edges that were given none.
    pub fn all() -> &'static Self {
        static ALL: LazyLock<PathScope> = LazyLock::new(|| PathScope::of(&["*".to_owned()]));
        &ALL
    }

    /// The empty scope.
    pub fn none() -> &'static Self {
        static NONE: LazyLock<PathScope> = LazyLock::new(|| PathScope::of(&[]));
        &NONE
    }

    /// Checks the patterns that an administrator has given.
    pub fn parse(patterns: &[String]) -> Result<Self, ScopeError> {
        if patterns.len() > SCOPE_PATTERNS_MAX || patterns.iter().any(|text| text.len() > SCOPE_PATTERN_BYTES_MAX) {
            return Err(ScopeError::TooLarge);
        }
        // As in the configuration, `all` is not the name of one path.
        if patterns.iter().any(|text| text == "all") {
            return Ok(Self::all().clone());
        }
        for text in patterns {
            if let Some(expression) = text.strip_prefix('~') {
                compile(expression).map_err(|error| ScopeError::BadRegex(text.clone(), error.to_string()))?;
                continue;
            }
            let example = text.strip_suffix('*').map_or_else(|| text.clone(), |prefix| format!("{prefix}a"));
            PathName::new(&example).map_err(|_| ScopeError::BadPattern(text.clone()))?;
        }
        Ok(Self::of(patterns))
    }

    pub(super) fn of(patterns: &[String]) -> Self {
        Self(patterns.iter().map(|text| ScopePattern { text: text.clone(), regex: OnceLock::new() }).collect())
    }

    /// Returns the patterns as they were given.
    pub fn patterns(&self) -> Vec<String> {
        self.0.iter().map(|pattern| pattern.text.clone()).collect()
    }

    /// Whether it is unlimited.
    pub fn is_all(&self) -> bool {
        self.0.iter().any(|pattern| pattern.text == "*")
    }

    /// Whether it has no pattern.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a path is in the scope.
    pub fn contains(&self, path: &str) -> bool {
        self.0.iter().any(|pattern| pattern.matches(weft_proto::id::original_name(path)))
    }

    /// Whether a pattern may match a path in the scope. Of a regular expression, only its literal beginning counts.
    pub fn may_overlap(&self, pattern: &str) -> bool {
        let Some(theirs) = prefix_of(pattern) else { return self.contains(pattern) };
        self.0.iter().any(|own| match prefix_of(&own.text) {
            Some(ours) => ours.starts_with(theirs) || theirs.starts_with(ours),
            None => own.text.starts_with(theirs),
        })
    }

    /// Whether two scopes may have a path in common.
    pub fn may_share(&self, other: &Self) -> bool {
        other.0.iter().any(|pattern| self.may_overlap(&pattern.text))
    }

    pub(crate) fn digest(&self) -> [u8; 16] {
        Sha256::digest(to_bytes(self)).first_chunk().copied().unwrap_or_default()
    }
}

impl ScopePattern {
    fn matches(&self, path: &str) -> bool {
        match (self.text.strip_prefix('~'), self.text.strip_suffix('*')) {
            (Some(expression), _) => {
                self.regex.get_or_init(|| compile(expression).ok()).as_ref().is_some_and(|regex| regex.is_match(path))
            }
            (None, Some(prefix)) => path.starts_with(prefix),
            (None, None) => path == self.text,
        }
    }
}

fn compile(expression: &str) -> Result<Regex, regex::Error> {
    RegexBuilder::new(expression).size_limit(REGEX_BYTES_MAX).build()
}

/// The text that all matches of a pattern begin with, or `None` if the pattern is a name.
fn prefix_of(pattern: &str) -> Option<&str> {
    let Some(expression) = pattern.strip_prefix('~') else { return pattern.strip_suffix('*') };
    let Some(anchored) = expression.strip_prefix('^').filter(|rest| !may_have_branches(rest)) else { return Some("") };
    let end = anchored.find(|c: char| !c.is_ascii_alphanumeric() && !"_-/".contains(c)).unwrap_or(anchored.len());
    let is_last_optional = anchored[end..].starts_with(['?', '*', '{', '+']);
    Some(&anchored[..end.saturating_sub(is_last_optional.into())])
}

/// Whether an expression may have a `|` outside all groups.
fn may_have_branches(expression: &str) -> bool {
    // A class or an escape can hide a parenthesis.
    let is_plain = !expression.contains(['[', '\\', '#']);
    let mut depth = 0;
    expression.chars().any(|c| {
        depth += i32::from(c == '(') - i32::from(c == ')');
        c == '|' && (depth == 0 || !is_plain)
    })
}

impl PartialEq for PathScope {
    fn eq(&self, other: &Self) -> bool {
        self.0.iter().map(|pattern| &pattern.text).eq(other.0.iter().map(|pattern| &pattern.text))
    }
}

impl Eq for PathScope {}

impl Encode for PathScope {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        self.patterns().encode(encoder)
    }
}

impl<Context> Decode<Context> for PathScope {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        Vec::decode(decoder).map(|patterns| Self::of(&patterns))
    }
}

bincode::impl_borrow_decode!(PathScope);

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(patterns: &[&str]) -> Result<PathScope, ScopeError> {
        PathScope::parse(&patterns.iter().map(ToString::to_string).collect::<Vec<_>>())
    }

    #[test]
    fn matches_names_prefixes_and_expressions() {
        let scope = parse(&["lobby", "shop-1/*", "~^ship-[0-9]+/deck$"]).unwrap();
        assert!(["lobby", "shop-1/door", "shop-1/a/b", "ship-12/deck"].iter().all(|path| scope.contains(path)));
        assert!(!["lobby/2", "shop-1", "shop-10/door", "ship-x/deck"].iter().any(|path| scope.contains(path)));
        assert!(PathScope::all().contains("any") && !PathScope::none().contains("any"));
    }

    #[test]
    fn refuses_patterns_that_match_nothing() {
        for pattern in ["", "shop/", "/shop*", "shop/*/door", "a b", "~(", "a,b"] {
            assert!(parse(&[pattern]).is_err(), "{pattern}");
        }
        assert_eq!(parse(&["a"; SCOPE_PATTERNS_MAX + 1]), Err(ScopeError::TooLarge));
    }

    #[test]
    fn patterns_with_a_common_path_overlap() {
        let patterns = [
            "*", "ab", "ab/*", "a*", "b/c", "~b", "~^ab/", "~^ab?$", "~^a+b", "~^ab{0}/", "~^c|b", "~^a(b|c)",
            "~^c[(]|b", "~^c\\(|b", "~^a.", "~^(?i)AB", "~^ac+*",
        ];
        let paths = ["a", "ab", "aab", "ab/c", "a/c", "ac", "b", "b/c", "c"];
        for (one, other) in patterns.iter().flat_map(|one| patterns.map(|other| (one, other))) {
            let (one, other) = (parse(&[one]).unwrap(), parse(&[other]).unwrap());
            let is_shared = paths.iter().any(|path| one.contains(path) && other.contains(path));
            assert!(one.may_share(&other) || !is_shared, "{one:?} and {other:?}");
        }
    }

    #[test]
    fn sites_do_not_overlap() {
        let own = parse(&["shop-1/*", "~^yard-1/(in|out)$"]).unwrap();
        for other in ["shop-10/*", "shop-2/door", "~^shop-2/", "~^yard-2/(in|out)$"] {
            assert!(!own.may_overlap(other), "{other}");
        }
    }
}
