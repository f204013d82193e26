//! Formats an event as one line of text or JSON.
//!
//! Much of the logged data comes from the network. Terminal control sequences, line breaks and bidirectional overrides
//! are escaped to prevent log injection.

use std::fmt::{self, Write};
use std::time::SystemTime;

use serde_json::{Map, Value};
use tracing::Level;
use tracing::field::{Field, Visit};
use weft_base::clock::{rfc3339, rfc3339_millis};
use weft_base::text::{escape, sanitize};

/// An event on its way to the log thread.
#[derive(Debug)]
pub(super) struct LogRecord {
    pub(super) time: SystemTime,
    pub(super) level: Level,
    pub(super) fields: LogFields,
}

impl LogRecord {
    /// Creates a warning about the logging system itself.
    pub(super) fn warning(message: String) -> Self {
        Self { time: SystemTime::now(), level: Level::WARN, fields: LogFields { message, others: Vec::new() } }
    }
}

/// The fields of an event or span, in order, with `message` kept separately.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct LogFields {
    message: String,
    others: Vec<(&'static str, Value)>,
}

impl LogFields {
    /// Adds the fields of an enclosing span.
    pub(super) fn extend(&mut self, other: &Self) {
        self.others.extend(other.others.iter().cloned());
    }

    /// Sets a field and moves it to the end.
    pub(super) fn set(&mut self, name: &'static str, value: Value) {
        self.others.retain(|(have, _)| *have != name);
        self.others.push((name, value));
    }

    /// Adds the local node's name. An existing `node` field refers to another node and is renamed to `member`.
    pub(super) fn set_node(&mut self, node: &str) {
        self.others.iter_mut().filter(|(name, _)| *name == "node").for_each(|(name, _)| *name = "member");
        self.set("node", node.into());
    }

    /// Whether the line is an entry of the audit trail, which has its own limits.
    pub(super) fn is_audit(&self) -> bool {
        self.message == "audit"
    }

    /// Iterates over all fields except the message.
    pub(super) fn iter(&self) -> impl Iterator<Item = &(&'static str, Value)> {
        self.others.iter()
    }

    fn add(&mut self, field: &Field, value: Value) {
        match (field.name(), value) {
            ("message", Value::String(text)) => self.message = text,
            ("message", other) => self.message = other.to_string(),
            (name, value) => self.set(name, value),
        }
    }
}

impl Visit for LogFields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let text = limited(format_args!("{value:?}"));
        // The message is already plain text, but other fields may be in `Debug` form.
        let text = if field.name() == "message" { Some(text) } else { plain(&text) };
        if let Some(text) = text {
            self.add(field, Value::String(text));
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field, Value::String(limited(format_args!("{value}"))));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, value.into());
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, value.into());
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.add(field, value.into());
    }
}

/// Simplifies `Debug` output: `Some("timed out")` becomes `timed out`, `["a", "b"]` becomes `a, b`, `None` is omitted.
fn plain(text: &str) -> Option<String> {
    if text == "None" {
        return None;
    }
    let inner = text.strip_prefix("Some(").and_then(|rest| rest.strip_suffix(')')).unwrap_or(text);
    if let Ok(list) = serde_json::from_str::<Vec<String>>(inner) {
        return Some(list.join(", "));
    }
    // A string with escapes that JSON lacks keeps its quotes.
    Some(serde_json::from_str::<String>(inner).unwrap_or_else(|_| inner.to_owned()))
}

/// Returns the three-letter level name that MediaMTX uses.
fn word(level: Level) -> &'static str {
    match level {
        Level::ERROR => "ERR",
        Level::WARN => "WAR",
        Level::INFO => "INF",
        _ => "DEB",
    }
}

/// `2026-11-23T22:30:00.123Z INF message key=value`.
pub(super) fn text(record: &LogRecord) -> String {
    format!("{} {} {}\n", rfc3339_millis(record.time), word(record.level), body(&record.fields))
}

/// `message key=value`.
pub(super) fn body(fields: &LogFields) -> String {
    let mut line = sanitize(&fields.message);
    for (name, value) in &fields.others {
        let _ = write!(line, " {name}=");
        match value {
            Value::String(text) if is_bare(text) => line.push_str(text),
            Value::String(text) => {
                line.push('"');
                escape(&mut line, &text.replace('\\', "\\\\").replace('"', "\\\""));
                line.push('"');
            }
            other => {
                let _ = write!(line, "{other}");
            }
        }
    }
    line
}

/// `{"timestamp":…,"level":"INF","message":…,"key":value}`.
pub(super) fn json(LogRecord { time, level, fields }: &LogRecord) -> String {
    let mut object = Map::new();
    object.insert("timestamp".into(), rfc3339(*time).into());
    object.insert("level".into(), word(*level).into());
    object.insert("message".into(), sanitize(&fields.message).into());
    for (name, value) in &fields.others {
        let value = if let Value::String(text) = value { sanitize(text).into() } else { value.clone() };
        // A field must not overwrite the three keys above.
        let name = if object.contains_key(*name) { format!("field_{name}") } else { (*name).to_owned() };
        object.insert(name, value);
    }
    let mut line = Value::Object(object).to_string();
    line.push('\n');
    line
}

fn is_bare(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_graphic() && !matches!(c, '"' | '=' | '\\'))
}

/// Formats a value, truncated to [`VALUE_BYTES_MAX`].
fn limited(arguments: fmt::Arguments<'_>) -> String {
    struct TruncatingWriter(String);
    impl Write for TruncatingWriter {
        fn write_str(&mut self, piece: &str) -> fmt::Result {
            let room = VALUE_BYTES_MAX - self.0.len();
            if piece.len() <= room {
                self.0.push_str(piece);
                return Ok(());
            }
            self.0.push_str(&piece[..piece.floor_char_boundary(room)]);
            Err(fmt::Error)
        }
    }
    let mut limited = TruncatingWriter(String::new());
    if limited.write_fmt(arguments).is_err() {
        limited.0.push('…');
    }
    limited.0
}

/// Maximum length of a logged value. URLs and SDP lines are shorter.
const VALUE_BYTES_MAX: usize = 4096;
