//! Compiles the regular expressions of paths and permissions. MediaMTX's files and tokens use Go's syntax.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;
use regex::bytes::{Regex, RegexBuilder};

/// The expressions that nothing uses any more are dropped after this many new ones. Tokens bring such expressions.
const UNUSED_MAX: usize = 1024;

/// Each change of the configuration parses all permissions again, and each request those of its token.
static COMPILED: LazyLock<Mutex<PatternCache>> = LazyLock::new(Mutex::default);

/// A regular expression for the names of paths.
#[derive(Clone, Debug)]
pub(crate) struct Pattern(Arc<Regex>);

#[derive(Default)]
struct PatternCache {
    patterns: HashMap<Box<str>, Pattern>,
    /// How many were in use when the others were last dropped.
    used: usize,
}

impl Pattern {
    pub(crate) fn as_str(&self) -> &str {
        self.0.as_str()
    }

    pub(crate) fn is_match(&self, name: &str) -> bool {
        self.0.is_match(name.as_bytes())
    }

    /// The text of each capture group, or nothing if the name does not match.
    pub(crate) fn groups(&self, name: &str) -> Vec<String> {
        let Some(captures) = self.0.captures(name.as_bytes()) else { return Vec::new() };
        let texts = captures.iter().skip(1).map(|group| name.get(group?.range()));
        texts.map(|text| text.unwrap_or_default().to_owned()).collect()
    }
}

impl PatternCache {
    fn insert(&mut self, expression: &str, pattern: Pattern) {
        if self.patterns.len() >= self.used + UNUSED_MAX {
            self.patterns.retain(|_, pattern| Arc::strong_count(&pattern.0) > 1);
            self.used = self.patterns.len();
        }
        self.patterns.insert(expression.into(), pattern);
    }
}

/// Compiles an expression, falling back to a translation from Go's syntax. Errors refer to the original expression.
pub(crate) fn compile(expression: &str) -> Result<Pattern, regex::Error> {
    if let Some(known) = COMPILED.lock().patterns.get(expression) {
        return Ok(known.clone());
    }
    let regex = build(expression).or_else(|error| build(&from_go(expression)).map_err(|_| error))?;
    let pattern = Pattern(Arc::new(regex));
    COMPILED.lock().insert(expression, pattern.clone());
    Ok(pattern)
}

/// Names are ASCII, and Unicode makes `\w` a hundred times as large. Only an expression such as `\pL` needs it.
fn build(expression: &str) -> Result<Regex, regex::Error> {
    RegexBuilder::new(expression).unicode(false).build().or_else(|_| Regex::new(expression))
}

/// Expands `\Q…\E`, and escapes the characters that only Go takes literally.
fn from_go(expression: &str) -> String {
    let (mut translated, mut rest) = (String::new(), expression);
    // The position of the first item, while inside a bracket expression.
    let mut class_start = None;
    while let Some(first) = rest.chars().next() {
        if let Some(quoted) = rest.strip_prefix(r"\Q") {
            let (literal, after) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
            translated += &regex::escape(literal);
            rest = after;
            continue;
        }
        let length = token_length(rest, class_start.is_some()).unwrap_or(first.len_utf8());
        let (token, after) = rest.split_at(length);
        let is_literal = match (token, class_start) {
            ("[" | "[^", None) => {
                class_start = Some(translated.len() + length);
                false
            }
            ("]", Some(start)) if translated.len() > start => {
                class_start = None;
                false
            }
            ("-", Some(_)) => PERL_CLASSES.iter().any(|class| translated.ends_with(class) || after.starts_with(class)),
            ("[" | "]" | "&" | "~", Some(_)) | ("{", None) => true,
            _ => false,
        };
        translated.extend(is_literal.then_some('\\'));
        translated += token;
        rest = after;
    }
    translated
}

/// The length of the token at the start, if it has more than one character.
fn token_length(text: &str, in_class: bool) -> Option<usize> {
    let through = |end: &str| text.find(end).map(|at| at + end.len());
    match text.as_bytes() {
        [b'\\', b'p' | b'P' | b'x', b'{', ..] => through("}"),
        [b'\\', ..] => text[1..].chars().next().map(|escaped| 1 + escaped.len_utf8()),
        [b'[', b':', ..] if in_class => through(":]"),
        [b'[', b'^', ..] if !in_class => Some(2),
        [b'{', b'0'..=b'9', ..] if !in_class => {
            through("}").filter(|end| text[1..end - 1].bytes().all(|byte| byte.is_ascii_digit() || byte == b','))
        }
        _ => None,
    }
}

const PERL_CLASSES: [&str; 6] = [r"\w", r"\W", r"\d", r"\D", r"\s", r"\S"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn go_syntax_compiles() {
        for (expression, matching, other) in [
            (r"^[\w-.]+$", "a-b.c", "a/b"),
            (r"^[^\d-x]{2}[[:alpha:]]$", "abc", "a-c"),
            (r"^\Qa.b\E/(\d{1,2})$", "a.b/12", "axb/12"),
            (r"^x\Q.(", "x.(", "xa("),
            (r"^[a[]{id}$", "a{id}", "aid"),
            (r"^\pL+/[^ä/]+$", "a/b", "1/b"),
        ] {
            let compiled = compile(expression).unwrap();
            assert!(compiled.is_match(matching) && !compiled.is_match(other), "{expression}");
        }
        assert!(["(", "[a", "\\"].into_iter().all(|expression| compile(expression).is_err()));
    }

    #[test]
    fn expression_is_compiled_once() {
        let [first, second] = [(); 2].map(|()| compile(r"^shop1/(\w+)(-x)?$").unwrap());
        assert!(Arc::ptr_eq(&first.0, &second.0));
        assert_eq!(first.groups("shop1/door"), ["door", ""]);
    }

    #[test]
    fn cache_drops_only_unused_expressions() {
        let mut cache = PatternCache::default();
        let regex = build("a").unwrap();
        let used = Pattern(Arc::new(regex.clone()));
        cache.insert("used", used.clone());
        for number in 0..3 * UNUSED_MAX {
            cache.insert(&number.to_string(), Pattern(Arc::new(regex.clone())));
            assert!(cache.patterns.len() <= UNUSED_MAX + 1);
        }
        assert!(Arc::ptr_eq(&cache.patterns["used"].0, &used.0));
    }

    proptest::proptest! {
        #[test]
        fn translation_never_panics(expression in r"[\[\]\\{}:^QEpw1,ä-]{0,12}") {
            from_go(&expression);
        }
    }
}
