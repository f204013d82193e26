//! Human-readable tables, which typically fit in 80 columns. On a terminal, long cells wrap. Otherwise each row stays
//! on one line, for `grep`.

use std::io::IsTerminal as _;
use std::time::{Duration, SystemTime};

use comfy_table::{ColumnConstraint, ContentArrangement, Table, presets};
use serde_json::Value;
use weft_base::clock;
use weft_base::text::{length, sanitize, scaled, size};

/// Formats a JSON value for a table cell.
pub(super) fn text(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Formats rows under the given column headers.
pub(super) fn table(heads: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(heads);
    for row in rows {
        table.add_row(row.iter().map(|cell| sanitize(cell)));
    }
    // A serial line or a new pseudo-terminal has no size.
    if std::io::stdout().is_terminal() && table.width().is_some_and(|width| width > 0) {
        table.set_content_arrangement(ContentArrangement::Dynamic);
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    // Never wrap the first column, so that names can be copied.
    if let Some(first) = table.column_mut(0) {
        first.set_constraint(ColumnConstraint::ContentWidth);
    }
    table.trim_fmt()
}

/// Bytes with a unit.
pub(super) fn bytes(value: &Value) -> String {
    value.as_f64().map_or_else(|| text(value), |bytes| size(bytes as u64))
}

/// Bits per second with a unit.
pub(super) fn bit_rate(bits: f64) -> String {
    scaled(bits, &["bit/s", "kbit/s", "Mbit/s", "Gbit/s"])
}

/// Wraps a text at 80 columns, with a prefix and a matching hanging indent.
pub(super) fn wrapped(prefix: &str, text: &str) -> String {
    let mut lines = vec![String::new()];
    for word in text.split_whitespace().map(sanitize) {
        match lines.last_mut() {
            Some(line) if line.is_empty() => *line = word,
            Some(line) if prefix.len() + line.len() + word.len() < 80 => line.extend([" ", &word]),
            _ => lines.push(word),
        }
    }
    format!("{prefix}{}", lines.join(&format!("\n{}", " ".repeat(prefix.len()))))
}

/// Formats the time elapsed since an API timestamp.
pub(super) fn age(value: &Value) -> String {
    let since = value.as_str().and_then(clock::parse_seconds);
    let Some(since) = since else { return text(value) };
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    length(now.saturating_sub(Duration::from_secs(since)))
}

/// Formats an API timestamp without fractional seconds.
pub(super) fn time(value: &Value) -> String {
    let text = text(value);
    text.split_once('.').map_or(text.clone(), |(seconds, _)| format!("{seconds}Z"))
}

/// Joins as many words as fit into `width`, followed by the number omitted.
pub(super) fn some(words: &[String], width: usize) -> String {
    let mut shown = String::new();
    for (at, word) in words.iter().enumerate() {
        if at > 0 && shown.len() + word.len() + 2 > width {
            return format!("{shown}, +{}", words.len() - at);
        }
        shown.push_str(if at > 0 { ", " } else { "" });
        shown.push_str(word);
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_have_a_unit() {
        let shown = [0_u64, 999, 1_000, 1_550_000, u64::MAX].map(|value| bytes(&value.into()));
        assert_eq!(shown, ["0 B", "999 B", "1.0 KB", "1.6 MB", "18446.7 PB"]);
        assert_eq!(bytes(&Value::Null), "-");
    }

    #[test]
    fn times_are_short() {
        let shown =
            [0, 59, 60, 3_600, 3_725, 90_000, 86_400 * 400 + 7_200].map(|seconds| length(Duration::from_secs(seconds)));
        assert_eq!(shown, ["0s", "59s", "1m", "1h", "1h 2m", "1d 1h", "400d"]);
        assert_eq!(age(&Value::Null), "-");
        assert_eq!(time(&"2026-12-01T08:00:00.123456Z".into()), "2026-12-01T08:00:00Z");
    }

    #[test]
    fn long_lists_are_truncated() {
        let words = ["one", "two", "three"].map(str::to_owned);
        assert_eq!([some(&words, 20), some(&words, 9), some(&[], 9)], ["one, two, three", "one, two, +1", ""]);
    }
}
