//! Comma-separated `name=value` and `name="value"` parameters (RFC 7235 section 2.1).

/// The parameters of a challenge or of credentials.
pub(super) struct AuthParams(Vec<(String, String)>);

impl AuthParams {
    /// Parses a parameter list, skipping malformed input.
    pub(super) fn parse(text: &str) -> Self {
        let mut rest = text;
        let mut out = Vec::new();
        while let Some((name, after)) = rest.split_once('=') {
            if out.len() == PARAMETERS_MAX {
                break;
            }
            let (value, after) = value(after.trim_start());
            let name = name.trim_matches(|c: char| c == ',' || c.is_whitespace());
            out.push((name.to_ascii_lowercase(), value));
            rest = after;
        }
        Self(out)
    }

    /// The value of the parameter with this lower-case name.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }
}

/// Splits the leading value from the rest of the text.
fn value(text: &str) -> (String, &str) {
    let Some(quoted) = text.strip_prefix('"') else {
        let end = text.find(',').unwrap_or(text.len());
        return (text[..end].trim().to_owned(), &text[end..]);
    };
    let mut out = String::new();
    let mut chars = quoted.char_indices();
    while let Some((at, c)) = chars.next() {
        match c {
            '"' => return (out, &quoted[at + 1..]),
            '\\' => out.extend(chars.next().map(|(_, escaped)| escaped)),
            _ => out.push(c),
        }
    }
    (out, "")
}

/// RFC 7616 defines about a dozen parameters.
const PARAMETERS_MAX: usize = 32;
