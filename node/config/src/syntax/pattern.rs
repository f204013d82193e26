//! Compiles the regular expressions of paths and permissions. MediaMTX's files and tokens use Go's syntax.

use regex::Regex;

/// Compiles an expression, falling back to a translation from Go's syntax. Errors refer to the original expression.
pub(crate) fn compile(expression: &str) -> Result<Regex, regex::Error> {
    Regex::new(expression).or_else(|error| Regex::new(&from_go(expression)).map_err(|_| error))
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
        ] {
            let compiled = compile(expression).unwrap();
            assert!(compiled.is_match(matching) && !compiled.is_match(other), "{expression}");
        }
        assert!(["(", "[a", "\\"].into_iter().all(|expression| compile(expression).is_err()));
    }

    proptest::proptest! {
        #[test]
        fn translation_never_panics(expression in r"[\[\]\\{}:^QEpw1,ä-]{0,12}") {
            from_go(&expression);
        }
    }
}
