//! Sanitizes untrusted text for terminals and logs. Letters of all languages are preserved.

use std::time::Duration;

/// Escapes characters that could move the cursor, change colours, start a new line or change the text direction.
pub fn sanitize(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    escape(&mut escaped, text);
    escaped
}

/// Appends a text, escaped as by [`sanitize`].
pub fn escape(into: &mut String, text: &str) {
    for c in text.chars() {
        if is_dangerous(c) {
            into.extend(c.escape_default());
        } else {
            into.push(c);
        }
    }
}

/// Redacts passwords, tokens and signatures in a URL's query.
pub fn redact_query(query: &str) -> String {
    const SECRETS: [&str; 12] = [
        "pass",
        "password",
        "pwd",
        "token",
        "jwt",
        "access_token",
        "auth",
        "key",
        "secret",
        "sig",
        "signature",
        "hdnts",
    ];
    let is_secret = |name: &str| {
        let name = percent_encoding::percent_decode_str(name).decode_utf8_lossy();
        SECRETS.iter().any(|secret| secret.eq_ignore_ascii_case(&name))
    };
    let shown = query.split('&').map(|pair| match pair.split_once('=') {
        Some((name, _)) if is_secret(name) => format!("{name}=<redacted>"),
        _ => pair.to_owned(),
    });
    shown.collect::<Vec<_>>().join("&")
}

/// Matches control characters, line and paragraph separators, and bidirectional controls.
fn is_dangerous(c: char) -> bool {
    c.is_control() || matches!(c, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Cuts every URL in a text down to its scheme and host. Any other part may be a stream key or a password.
pub fn without_url_paths(text: &str) -> String {
    let shorten = |word: &str| {
        let Some((scheme, rest)) = word.split_once("://") else { return word.to_owned() };
        let (authority, tail) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let host = authority.rsplit('@').next().unwrap_or(authority);
        let punctuation = &tail[tail.trim_end_matches([':', ';', ',', ')', '"', '`']).len()..];
        format!("{scheme}://{host}{punctuation}")
    };
    text.split(' ').map(shorten).collect::<Vec<_>>().join(" ")
}

/// Formats an amount with the largest fitting unit. Each unit is a thousand times the one before.
pub fn scaled(mut amount: f64, units: &[&str]) -> String {
    let mut unit = 0;
    while amount >= 1000.0 && unit + 1 < units.len() {
        amount /= 1000.0;
        unit += 1;
    }
    let digits = usize::from(unit > 0);
    format!("{amount:.digits$} {}", units[unit])
}

/// Formats bytes with a decimal unit.
pub fn size(bytes: u64) -> String {
    scaled(bytes as f64, &["B", "KB", "MB", "GB", "TB", "PB"])
}

/// Formats a number with its noun.
pub fn count(n: usize, what: &str) -> String {
    format!("{n} {what}{}", if n == 1 { "" } else { "s" })
}

/// Formats a duration in its largest unit, adding the next unit if the amount is below 10.
pub fn length(time: Duration) -> String {
    let seconds = time.as_secs();
    let units = [(86_400, "d"), (3_600, "h"), (60, "m"), (1, "s")];
    let Some(first) = units.iter().position(|(length, _)| seconds >= *length) else { return "0s".to_owned() };
    let (length, name) = units[first];
    let amount = seconds / length;
    match units.get(first + 1).map(|(next, name)| (seconds % length / next, name)) {
        Some((rest @ 1.., next)) if amount < 10 => format!("{amount}{name} {rest}{next}"),
        _ => format!("{amount}{name}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_controls_and_keeps_letters() {
        assert_eq!(sanitize("Büro 東京 \u{1b}[31m\n\u{202e}"), r"Büro 東京 \u{1b}[31m\n\u{202e}");
    }

    #[test]
    fn urls_keep_only_scheme_and_host() {
        for (text, shown) in [
            ("rtsp://u:pw@h:554/live/KEY: closed", "rtsp://h:554: closed"),
            ("404 (rtsp://h/user=admin&password=PW), or whip://h?KEY", "404 (rtsp://h), or whip://h"),
            ("cannot connect to h:554", "cannot connect to h:554"),
        ] {
            assert_eq!(without_url_paths(text), shown);
        }
    }
}
