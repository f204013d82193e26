//! Writes Prometheus's text format in chunks, as fast as the scraper reads them.
//!
//! A whole page is 40 MB at 10,000 publishers. The allocator would release that much memory on whichever thread runs
//! next, which could delay a joining reader by milliseconds.
//!
//! An item's labels are escaped once and shared by all its series; `prometheus::TextEncoder` needs a copy of them for
//! each series.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::future::ready;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::stream::{self, Stream, StreamExt as _};
use prometheus::TextEncoder;
use prometheus::proto::MetricFamily;
use tokio::sync::mpsc;

/// A page is sent in pieces of this size.
const PIECE_BYTES: usize = 64 << 10;

/// The space allowed for a line's value. A longer value just makes its chunk grow.
const VALUE_BYTES: usize = 32;

/// The response to a scrape.
pub(super) struct MetricsPage {
    /// Full chunks that have not been sent.
    pieces: Vec<Bytes>,
    text: String,
    scraper: mpsc::Sender<Bytes>,
    /// The start time, advanced by all time spent waiting for the scraper.
    begun: Instant,
    /// The series of other nodes, which are written with their family.
    added: BTreeMap<&'static str, Vec<(LabelSet, f64)>>,
}

/// Writes the series of one name.
pub(super) struct FamilyWriter<'a> {
    page: &'a mut MetricsPage,
    name: &'a str,
}

/// Formatted labels, including the braces.
#[derive(Default)]
pub(super) struct LabelSet(String);

/// A sample value. Formatting it with `Display` would take longer than the rest of its line.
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
        // Fast path: the jitter of every reader is zero.
        if self == 0.0 {
            return text.push('0');
        }
        // Writing to a string cannot fail.
        let _ = write!(text, "{self}");
    }
}

impl MetricsPage {
    /// Streams the page that `write` produces. Writing advances only while the stream is polled.
    pub(super) fn stream<F>(write: impl FnOnce(Self) -> F) -> impl Stream<Item = Bytes>
    where
        F: Future<Output = Self>,
    {
        let (scraper, mut sent) = mpsc::channel(1);
        let written = write(Self {
            pieces: Vec::new(),
            text: String::new(),
            scraper,
            begun: Instant::now(),
            added: BTreeMap::new(),
        });
        let writing = stream::once(async { written.await.finish().await }).filter_map(|()| ready(None));
        stream::select(stream::poll_fn(move |cx| sent.poll_recv(cx)), writing)
    }

    /// The time spent writing, excluding waits for the scraper.
    pub(super) fn time_spent(&self) -> Duration {
        self.begun.elapsed()
    }

    pub(super) fn gauge<'a>(&'a mut self, name: &'a str, help: &str) -> FamilyWriter<'a> {
        self.family(name, "gauge", help)
    }

    pub(super) fn counter<'a>(&'a mut self, name: &'a str, help: &str) -> FamilyWriter<'a> {
        self.family(name, "counter", help)
    }

    fn family<'a>(&'a mut self, name: &'a str, kind: &str, help: &str) -> FamilyWriter<'a> {
        self.text.extend(["# HELP ", name, " ", help, "\n# TYPE ", name, " ", kind, "\n"]);
        self.write_added(name);
        FamilyWriter { page: self, name }
    }

    /// Appends metrics that the `prometheus` crate collected.
    pub(super) fn encode(&mut self, families: &[MetricFamily]) {
        for family in families {
            // It fails only for a family without a name or without series.
            let _ = TextEncoder::new().encode_utf8(std::slice::from_ref(family), &mut self.text);
            self.write_added(family.name());
        }
    }

    /// Adds a series to a family that has not been written yet.
    pub(super) fn add_to_family(&mut self, name: &'static str, labels: LabelSet, value: f64) {
        self.added.entry(name).or_default().push((labels, value));
    }

    /// Waits for something that does not count as writing.
    pub(super) async fn wait_for<T>(&mut self, future: impl Future<Output = T>) -> T {
        let waiting = Instant::now();
        let output = future.await;
        self.begun += waiting.elapsed();
        output
    }

    fn write_added(&mut self, name: &str) {
        let added = self.added.remove(name).unwrap_or_default();
        FamilyWriter { page: self, name }.each(&added, |value| *value);
    }

    async fn send_pieces(&mut self) {
        for piece in self.pieces.drain(..) {
            let waiting = Instant::now();
            // The receiver is dropped together with this future.
            let _ = self.scraper.send(piece).await;
            self.begun += waiting.elapsed();
        }
    }

    async fn finish(mut self) {
        self.pieces.push(std::mem::take(&mut self.text).into());
        self.send_pieces().await;
    }
}

impl FamilyWriter<'_> {
    /// One series.
    pub(super) fn series(&mut self, labels: &LabelSet, value: impl SeriesValue) {
        let MetricsPage { pieces, text, .. } = self.page;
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

    /// Like [`Self::each`], but sends full chunks as it goes, because there may be many items. Without items it writes
    /// an unlabelled zero, as MediaMTX does.
    pub(super) async fn each_or_zero<T, V: SeriesValue>(mut self, items: &[(LabelSet, T)], value: impl Fn(&T) -> V) {
        if items.is_empty() {
            return self.value(0);
        }
        for (labels, item) in items {
            self.series(labels, value(item));
            if !self.page.pieces.is_empty() {
                self.page.send_pieces().await;
            }
        }
    }
}

impl LabelSet {
    /// Formats pairs of names and values.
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
    use std::cell::Cell;
    use std::pin::pin;

    use prometheus::core::Collector as _;
    use prometheus::{IntGauge, Opts};

    use super::*;

    async fn text_of(write: impl FnOnce(&mut MetricsPage)) -> Vec<u8> {
        let pieces = MetricsPage::stream(|mut page| {
            write(&mut page);
            ready(page)
        });
        pieces.collect::<Vec<_>>().await.concat()
    }

    #[tokio::test]
    async fn labels_are_escaped() {
        let label = "a\"} 1\nforged{b=\"\\é";
        let theirs = IntGauge::with_opts(Opts::new("name", "Help.").const_label("label", label)).unwrap().collect();
        let ours = text_of(|page| page.gauge("name", "Help.").by("label", [(label, 0)])).await;
        assert_eq!(ours, text_of(|page| page.encode(&theirs)).await);
    }

    #[tokio::test]
    async fn long_page_applies_backpressure() {
        const LINE_BYTES: usize = r#"name{id="000000"} 1"#.len() + 1;
        let items: Vec<_> = (0..100_000).map(|id| (LabelSet::new([("id", &*format!("{id:06}"))]), ())).collect();
        let written_bytes = Cell::new(0);
        let one = |(): &()| {
            written_bytes.set(written_bytes.get() + LINE_BYTES);
            1
        };
        let mut pieces = pin!(MetricsPage::stream(|mut page| async {
            page.gauge("name", "Help.").each_or_zero(&items, one).await;
            page
        }));
        let mut read = Vec::new();
        while let Some(piece) = pieces.next().await {
            assert!(written_bytes.get() <= read.len() + 3 * PIECE_BYTES, "{written_bytes:?} for {}", read.len());
            read.extend(piece);
        }
        assert_eq!(read, text_of(|page| page.gauge("name", "Help.").each(&items, |()| 1)).await);
    }
}
