//! Hints for misplaced keys. Most such mistakes are wrong indentation.

use super::Key;
use super::layers::KeyLevel;
use crate::keys;
use crate::syntax::error::suggestion;
use crate::syntax::tree::{YamlEntry, YamlNode, YamlValue};

/// The message for a value that should be a map but is not.
pub(crate) fn expected_map(level: KeyLevel<'_>, node: &YamlNode) -> String {
    if matches!(&node.body, YamlValue::Scalar(text, _) if text.contains('\u{a0}')) {
        return "this is a no-break space, perhaps copied from a web page: replace it with a plain space".to_owned();
    }
    let (place, example) = match level {
        KeyLevel::Global => return "expected keys and values, as in `logLevel: debug`".to_owned(),
        KeyLevel::PathDefaults => ("`pathDefaults`".to_owned(), "maxReaders: 5"),
        KeyLevel::Path(name) => (format!("path `{name}`"), "source: publisher"),
    };
    let instead = if matches!(node.body, YamlValue::List(_)) { ", without dashes" } else { "" };
    format!("the keys of {place} go on the lines below it, indented further{instead}, as in `{example}`")
}

/// A hint for an unknown key.
pub(crate) fn hint(level: KeyLevel<'_>, name: &str, value: &YamlNode) -> String {
    match level {
        KeyLevel::Global if is_path_key(name) => "; it belongs to a path or to `pathDefaults`".to_owned(),
        KeyLevel::Global if is_path(name, value) => {
            format!("; if it is a path, it belongs below `paths`: indent `{name}:` and its keys further")
        }
        KeyLevel::PathDefaults | KeyLevel::Path(_) if keys::GLOBAL.find(name).is_some() => {
            "; it belongs to the top level".to_owned()
        }
        KeyLevel::PathDefaults | KeyLevel::Path(_) if is_path(name, value) => {
            "; if it is a path, it belongs right below `paths`: indent it less".to_owned()
        }
        KeyLevel::Path(_) if ["url", "uri", "address"].iter().any(|word| name.eq_ignore_ascii_case(word)) => {
            "; the URL of a camera or server goes in `source`".to_owned()
        }
        _ => suggestion(name, level.table().keys().map(|key| key.name)),
    }
}

/// The message for an entry of `paths` that is really a key of the last path in `before`.
pub(crate) fn key_for_path(entry: &YamlEntry, before: &[YamlEntry]) -> Option<String> {
    if !is_key_for_path(entry) {
        return None;
    }
    let path = before.iter().rev().find(|before| !is_key_for_path(before)).filter(|path| path.value.is_null());
    let path = path.map_or_else(|| "a path".to_owned(), |path| format!("path `{}`", path.key));
    let name = &entry.key;
    Some(format!("`{name}` is a key of a path, not a path: indent it further, so that it is below {path}"))
}

/// `record:` may be a path, but `record: yes` is not.
fn is_key_for_path(entry: &YamlEntry) -> bool {
    is_path_key(&entry.key) && !matches!(entry.value.body, YamlValue::Map(_)) && !entry.value.is_null()
}

fn is_path_key(name: &str) -> bool {
    keys::PATH.find(name).is_some() || keys::PATH.find_deprecated(name).is_some()
}

/// Guesses from its value whether an unknown key is a path name.
fn is_path(name: &str, value: &YamlNode) -> bool {
    match &value.body {
        YamlValue::Map(entries) => entries.iter().any(|entry| is_path_key(&entry.key)),
        // A bare `cam:` could also be a misspelled key.
        _ => value.is_null() && suggestion(name, all_keys().map(|key| key.name)).is_empty(),
    }
}

fn all_keys() -> impl Iterator<Item = &'static Key> {
    keys::GLOBAL.keys().chain(keys::PATH.keys())
}

#[cfg(test)]
mod tests {
    use crate::load;

    /// The first problem of a file, without its location.
    fn first_problem(text: &str) -> String {
        let error = load::text("f", text).expect_err("refused").0.remove(0);
        error.message
    }

    #[test]
    fn wrong_indentation_is_explained() {
        let below = |path: &str| format!("indent it further, so that it is below {path}");
        assert!(first_problem("paths:\n  yard:\n  source: rtsp://h/x\n").ends_with(&below("path `yard`")));
        let both = load::text("f", "paths:\n  yard:\n  source: rtsp://h/x\n  maxReaders: 3\n").unwrap_err().0;
        assert!(both.len() == 2 && both[1].message.ends_with(&below("path `yard`")), "{both:?}");
        assert!(first_problem("paths:\n  source: rtsp://h/x\n").ends_with(&below("a path")));
        assert!(first_problem("paths:\n  cam: {}\n  record: yes\n").ends_with(&below("a path")));
        let error = first_problem("paths:\ncam:\n  source: rtsp://h/x\n");
        assert!(error.contains("`cam`") && error.contains("belongs below `paths`"), "{error}");
        assert!(first_problem("paths:\n  cam:\n    url: rtsp://h/x\n").ends_with("goes in `source`"));
        assert!(first_problem("yard:\n").contains("belongs below `paths`"));
        assert!(first_problem("pathDefaults:\n  yard:\n    record: yes\n").contains("indent it less"));
        assert!(first_problem("rtspAdress:\n").ends_with("did you mean `rtspAddress`?"));
        assert!(
            first_problem("paths:\n  cam: rtsp://h/x\n").starts_with("the keys of path `cam` go on the lines below it")
        );
        assert!(first_problem("paths:\n  cam:\n  - source: rtsp://h/x\n").contains("without dashes"));
    }

    #[test]
    fn syntax_errors_include_a_hint() {
        for (text, advice) in [
            ("paths:\n\tcam:\n", "indent with spaces"),
            ("hlsAllowOrigins: [*]\n", "in quotes"),
            ("logLevel: debug\nrtsp:yes\nhls: no\n", "a space after the colon, as in `logLevel: debug`"),
            (
                "paths:\n  cam:\n    source: publisher\n   maxReaders: 3\n",
                "indent this line like the other keys of its level",
            ),
        ] {
            assert!(first_problem(text).ends_with(advice), "{text}: {}", first_problem(text));
        }
    }

    #[test]
    fn no_break_spaces_are_explained() {
        assert!(first_problem("logLevel:\u{a0}debug\n").starts_with("this is a no-break space"));
    }

    #[test]
    fn paths_may_be_named_like_keys() {
        load::text("f", "paths:\n  source:\n  record: {maxReaders: 1}\n").unwrap();
    }
}
