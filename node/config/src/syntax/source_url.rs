//! Expands variables in a source URL. Readers control the values, so a value must not escape its URL component.

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

/// The variable for a reader's query.
pub(crate) const QUERY: &str = "$MTX_QUERY";

const ESCAPED_IN_QUERY: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'#').add(b'<').add(b'>');
const ESCAPED_IN_PATH: &AsciiSet = &ESCAPED_IN_QUERY.add(b'/').add(b'\\').add(b'?').add(b'%');

/// Replaces `$MTX_PATH` and `$G1`, `$G2`, …; `None` if a value is not allowed in its place.
pub(crate) fn with_path(template: &str, name: &str, groups: &[String]) -> Option<String> {
    // In reverse order, because `$G1` is a prefix of `$G10`.
    let groups = groups.iter().enumerate().rev().map(|(index, text)| (format!("G{}", index + 1), text.as_str()));
    let variables: Vec<(String, &str)> = groups.chain([("MTX_PATH".to_owned(), name)]).collect();
    let (mut url, mut rest) = (String::new(), template);
    while let Some((literal, tail)) = rest.split_once('$') {
        url.push_str(literal);
        let found = variables.iter().find_map(|(name, value)| Some((*value, tail.strip_prefix(name.as_str())?)));
        let (value, after) = found.unwrap_or(("$", tail));
        if value.split('/').any(|segment| segment == "..")
            || ends_in_authority(&url) && !fits_authority(&url, value, after)
        {
            return None;
        }
        url.push_str(value);
        rest = after;
    }
    Some(url + rest)
}

/// Replaces `$MTX_QUERY`.
pub(crate) fn with_query(template: &str, query: &str) -> String {
    let mut literals = template.split(QUERY);
    let mut url = literals.next().unwrap_or_default().to_owned();
    for literal in literals {
        if url.contains('?') {
            url.extend(utf8_percent_encode(query, ESCAPED_IN_QUERY));
        } else if !ends_in_authority(&url) && query != ".." {
            url.extend(utf8_percent_encode(query, ESCAPED_IN_PATH));
        }
        url.push_str(literal);
    }
    if query.is_empty() && template.ends_with(QUERY) && url.ends_with(['?', '&']) {
        url.pop();
    }
    url
}

/// Whether `$MTX_QUERY` is part of the user, host or port.
pub(crate) fn has_query_in_authority(template: &str) -> bool {
    template.split_once(QUERY).is_some_and(|(before, _)| ends_in_authority(before))
}

fn ends_in_authority(url: &str) -> bool {
    url.split_once("://").is_some_and(|(_, rest)| !rest.contains(['/', '?', '#']))
}

/// A value may neither cut off the rest of the authority (`$G1.lan`) nor add a domain to a host (`10.0.0.$G1`).
fn fits_authority(before: &str, value: &str, after: &str) -> bool {
    let rest = after.split(['/', '?', '#']).next().unwrap_or_default();
    let inside = value.split('/').next().unwrap_or_default();
    let cuts_off = inside != value && !rest.is_empty();
    let ends_host = !before.ends_with(['/', '@']) && !rest.contains(['.', '@']);
    let is_domain = inside.contains('.') && inside.contains(char::is_alphabetic);
    !(cuts_off || ends_host && is_domain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_cannot_escape_url_component() {
        for (template, group, is_allowed) in [
            ("rtsp://$G1/x", "cam.example", true),
            ("rtsp://$G1", "cam.example/x", true),
            ("rtsp://10.0.$G1:554/x", "3.7", true),
            ("rtsp://me:pa$$@$G1.lan/x", "a.b", true),
            ("rtsp://host:554$G1", "/a.b", true),
            ("rtsp://me:secret@$G1.lan/x", "other.example/", false),
            ("rtsp://me:secret@10.0.0.$G1/x", "1.other.example", false),
            ("rtsp://$G1:secret@host/x", "other.example/", false),
            ("http://host/public/$G1/index.m3u8", "../private", false),
        ] {
            let expected = is_allowed.then(|| template.replace("$G1", group));
            assert_eq!(with_path(template, "cam", &[group.to_owned()]), expected, "{template}");
        }
    }

    #[test]
    fn query_cannot_escape_url_component() {
        assert_eq!(with_query("rtsp://h/x?$MTX_QUERY&c=1", "a=%20&b=/ #\r\n"), "rtsp://h/x?a=%20&b=/%20%23%0D%0A&c=1");
        assert_eq!(with_query("rtsp://h/x?$MTX_QUERY", ""), "rtsp://h/x");
        assert_eq!(with_query("rtsp://h/x/$MTX_QUERY", "../%2e?"), "rtsp://h/x/..%2F%252e%3F");
        assert_eq!(with_query("rtsp://h$MTX_QUERY/x", "@other"), "rtsp://h/x");
        assert!(has_query_in_authority("rtsp://h$MTX_QUERY") && !has_query_in_authority("rtsp://h?$MTX_QUERY"));
    }
}
