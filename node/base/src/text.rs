//! Sanitizes untrusted text for terminals and logs. Letters of all languages are preserved.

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_controls_and_keeps_letters() {
        assert_eq!(sanitize("Büro 東京 \u{1b}[31m\n\u{202e}"), r"Büro 東京 \u{1b}[31m\n\u{202e}");
    }
}
