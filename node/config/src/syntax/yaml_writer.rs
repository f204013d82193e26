//! Writes YAML in block style, with maps in a given order and quotes only where they are needed.

use std::fmt::Write as _;

use serde_json::Value as Json;

use super::value::parse_bool;

/// A value to be written.
pub(crate) enum Yaml {
    Scalar(Json),
    List(Vec<Self>),
    Map(Vec<(String, Self)>),
}

impl Yaml {
    pub(crate) const fn is_empty(&self) -> bool {
        matches!(self, Self::Map(entries) if entries.is_empty())
    }

    /// The text of a whole file.
    pub(crate) fn document(&self) -> String {
        let mut text = String::new();
        self.write_block(&mut text, 0);
        text + "\n"
    }

    /// The value on one line, if it has no map with entries.
    fn inline(&self) -> Option<String> {
        match self {
            Self::Scalar(Json::String(text)) => Some(quoted(text)),
            Self::Scalar(Json::Bool(is_on)) => Some(if *is_on { "yes" } else { "no" }.to_owned()),
            Self::Scalar(other) => Some(other.to_string()),
            Self::List(items) => {
                Some(format!("[{}]", items.iter().map(Self::inline).collect::<Option<Vec<_>>>()?.join(", ")))
            }
            Self::Map(_) => self.is_empty().then(|| "{}".to_owned()),
        }
    }

    /// Continues a line that is indented by `indent` already.
    fn write_block(&self, text: &mut String, indent: usize) {
        let new_line = |text: &mut String, indent: usize| _ = write!(text, "\n{:indent$}", "");
        match (self.inline(), self) {
            (Some(line), _) => *text += &line,
            (None, Self::List(items)) => {
                for (index, item) in items.iter().enumerate() {
                    if index > 0 {
                        new_line(text, indent);
                    }
                    *text += "- ";
                    item.write_block(text, indent + 2);
                }
            }
            (None, Self::Map(entries)) => {
                for (index, (key, value)) in entries.iter().enumerate() {
                    if index > 0 {
                        new_line(text, indent);
                    }
                    *text += &(quoted(key) + ":");
                    if value.inline().is_some() {
                        text.push(' ');
                    } else {
                        new_line(text, indent + 2);
                    }
                    value.write_block(text, indent + 2);
                }
            }
            (None, Self::Scalar(_)) => {}
        }
    }
}

/// Quotes a text that any YAML parser could take for something else.
fn quoted(text: &str) -> String {
    let is_invisible =
        |c: char| c.is_control() || ['\u{2028}', '\u{2029}', '\u{feff}', '\u{fffe}', '\u{ffff}'].contains(&c);
    if text.contains(is_invisible) {
        let escape = |c: char| match c {
            '"' | '\\' => format!("\\{c}"),
            '\n' => "\\n".to_owned(),
            _ if is_invisible(c) => format!("\\u{:04x}", u32::from(c)),
            _ => c.to_string(),
        };
        return format!("\"{}\"", text.chars().map(escape).collect::<String>());
    }
    let is_word = parse_bool(&text.to_lowercase()).is_some() || text.eq_ignore_ascii_case("null");
    let is_number = text.parse::<f64>().is_ok() || text.starts_with("0x") || text.starts_with("0o");
    let is_plain = (text.starts_with(|c: char| c.is_alphanumeric() || "/_<".contains(c)) || text.starts_with("./"))
        && text.chars().all(|c| c.is_alphanumeric() || " ._-/:%@+=<>$".contains(c))
        && !text.ends_with([' ', ':'])
        && !text.contains(": ")
        && text != "<<";
    if is_plain && !is_word && !is_number { text.to_owned() } else { format!("'{}'", text.replace('\'', "''")) }
}
