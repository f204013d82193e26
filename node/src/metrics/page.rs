//! Prometheus's text format, written in pieces.
//!
//! An item's labels are escaped once and shared by all its series; `prometheus::TextEncoder` needs a copy of them for each series.

use std::fmt::Write as _;

use bytes::Bytes;
use prometheus::TextEncoder;
use prometheus::proto::MetricFamily;

/// A page grows by pieces of this size, so that megabytes are never copied to make room.
const PIECE_BYTES: usize = 64 << 10;

/// Room for a line's value. A longer one only makes its piece grow.
const VALUE_BYTES: usize = 32;

/// The answer to a scrape.
#[derive(Default)]
pub(super) struct MetricsPage {
    pieces: Vec<Bytes>,
    text: String,
}

/// Writes the series of one name.
pub(super) struct FamilyWriter<'a> {
    page: &'a mut MetricsPage,
    name: &'a str,
}

/// Labels as they stand on the page, with their braces.
#[derive(Default)]
pub(super) struct LabelSet(String);

/// A number. `Display` would take longer for it than for the rest of its line.
pub(super) trait SeriesValue {
    fn write(self, text: &mut String);
}

macro_rules! integer_values {
    ($($integer:ty),+) => {$(
        impl SeriesValue for $integer {
            fn write(self, text: &mut String) {
                text.push_str(itoa::Buffer::new().format(self));
            }
        }
    )+};
}

integer_values!(u8, i32, u32, u64, usize);

impl SeriesValue for f64 {
    fn write(self, text: &mut String) {
        // The jitter of every reader.
        if self == 0.0 {
            return text.push('0');
        }
        // Writing to a string cannot fail.
        let _ = write!(text, "{self}");
    }
}

impl MetricsPage {
    pub(super) fn gauge<'a>(&'a mut self, name: &'a str, help: &str) -> FamilyWriter<'a> {
        self.family(name, "gauge", help)
    }

    pub(super) fn counter<'a>(&'a mut self, name: &'a str, help: &str) -> FamilyWriter<'a> {
        self.family(name, "counter", help)
    }

    fn family<'a>(&'a mut self, name: &'a str, kind: &str, help: &str) -> FamilyWriter<'a> {
        self.text.extend(["# HELP ", name, " ", help, "\n# TYPE ", name, " ", kind, "\n"]);
        FamilyWriter { page: self, name }
    }

    /// Adds what the `prometheus` crate has counted.
    pub(super) fn encode(&mut self, families: &[MetricFamily]) {
        // It fails only for a family without a name or without series.
        let _ = TextEncoder::new().encode_utf8(families, &mut self.text);
    }

    /// The full pieces, and the last one.
    pub(super) fn finish(self) -> (Vec<Bytes>, String) {
        (self.pieces, self.text)
    }
}

impl FamilyWriter<'_> {
    /// One series.
    pub(super) fn series(&mut self, labels: &LabelSet, value: impl SeriesValue) {
        let MetricsPage { pieces, text } = self.page;
        if text.len() + self.name.len() + labels.0.len() + VALUE_BYTES > PIECE_BYTES {
            pieces.push(std::mem::replace(text, String::with_capacity(PIECE_BYTES)).into());
        }
        text.push_str(self.name);
        text.push_str(&labels.0);
        text.push(' ');
        value.write(text);
        text.push('\n');
    }

    /// The only series, without labels.
    pub(super) fn value(mut self, value: impl SeriesValue) {
        self.series(&LabelSet::default(), value);
    }

    /// A series for each value of one label.
    pub(super) fn by<'v>(mut self, label: &str, all: impl IntoIterator<Item = (&'v str, impl SeriesValue)>) {
        for (text, value) in all {
            self.series(&LabelSet::new([(label, text)]), value);
        }
    }

    /// A series for each item.
    pub(super) fn each<T, V: SeriesValue>(mut self, items: &[(LabelSet, T)], value: impl Fn(&T) -> V) {
        for (labels, item) in items {
            self.series(labels, value(item));
        }
    }

    /// The same; without items a zero without labels, as MediaMTX writes it.
    pub(super) fn each_or_zero<T, V: SeriesValue>(self, items: &[(LabelSet, T)], value: impl Fn(&T) -> V) {
        if items.is_empty() { self.value(0) } else { self.each(items, value) }
    }
}

impl LabelSet {
    /// From names and values.
    pub(super) fn new<'a>(labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let mut text = String::with_capacity(128);
        for (name, value) in labels {
            text.extend([if text.is_empty() { "{" } else { "," }, name, "=\""]);
            if value.bytes().any(|byte| matches!(byte, b'\\' | b'"' | b'\n')) {
                text.push_str(&value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"));
            } else {
                text.push_str(value);
            }
            text.push('"');
        }
        if !text.is_empty() {
            text.push('}');
        }
        Self(text)
    }
}

#[cfg(test)]
mod tests {
    use prometheus::core::Collector as _;
    use prometheus::{IntGauge, Opts};

    use super::*;

    #[test]
    fn labels_are_escaped_as_the_prometheus_crate_does() {
        let label = "a\"} 1\nforged{b=\"\\é";
        let (mut ours, mut theirs) = (MetricsPage::default(), MetricsPage::default());
        ours.gauge("name", "Help.").by("label", [(label, 0)]);
        theirs.encode(&IntGauge::with_opts(Opts::new("name", "Help.").const_label("label", label)).unwrap().collect());
        assert_eq!(ours.finish(), theirs.finish());
    }
}
