//! Statistics aggregated over all readers.

use serde::Serialize;

use crate::probe::reader::{EndpointMeter, Measurements, ReaderStats, Stall};

/// The median, 99th percentile and maximum of a set of values, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Percentiles {
    /// The median.
    pub p50: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The maximum.
    pub max: f64,
}

impl Percentiles {
    /// Computes the percentiles of `values`, given in nanoseconds. Returns `None` if there are no values.
    pub fn of(mut values: Vec<u64>) -> Option<Self> {
        values.sort_unstable();
        let max = *values.last()?;
        let at = |share: f64| values[((values.len() as f64 * share).ceil() as usize).clamp(1, values.len()) - 1];
        let ms = |ns: u64| ns as f64 / 1e6;
        Some(Self { p50: ms(at(0.5)), p99: ms(at(0.99)), max: ms(max) })
    }
}

/// The sum of all readers' statistics.
#[derive(Debug, Default)]
pub struct ReaderTotals {
    /// Number of readers.
    pub readers: u64,
    /// Bytes received during the measurement window.
    pub window_bytes: u64,
    /// Complete video units.
    pub units: u64,
    /// Units that were skipped or had not arrived by the end.
    pub units_lost: u64,
    /// Lost units that arrived only partially.
    pub incomplete: u64,
    /// Lost units that were still outstanding when the test ended.
    pub tail: u64,
    /// Units seen more than once.
    pub duplicates: u64,
    /// Units that arrived out of order.
    pub reordered: u64,
    /// Live units that exceeded the latency limit.
    pub late: u64,
    /// Units with corrupt payloads. Only some readers verify them.
    pub corrupt: u64,
    /// HLS parts received.
    pub parts: u64,
    /// AAC frames received.
    pub audio_frames: u64,
    /// AAC frames lost.
    pub audio_lost: u64,
    /// Missing RTP packets, across both tracks.
    pub packets_lost: u64,
    /// Lost video RTP packets that were recovered by retransmission.
    pub packets_repaired: u64,
    /// Reordered RTP packets, across both tracks.
    pub packets_reordered: u64,
    /// Readers without a single decodable frame.
    pub without_video: u64,
    /// Connections that ended early.
    pub ended: u64,
    /// Time from the first request until the reader was accepted.
    pub joined: Option<Percentiles>,
    /// Readers accepted per second, from the first request until the last reader was accepted.
    pub joins_per_second: Option<f64>,
    /// Time from the first request to the first decodable frame.
    pub first_frame: Option<Percentiles>,
    /// Delay behind live, two seconds after the first frame.
    pub behind: Option<Percentiles>,
    /// Longest gap of each reader.
    pub gap: Option<Percentiles>,
    /// Latency of live units during the measurement window.
    pub latency: Option<Percentiles>,
    /// Number of units sampled for `latency`.
    pub latency_units: u64,
    /// Intervals in which a reader received nothing, each with its path and endpoint.
    pub stalls: Vec<((u16, u16), Stall)>,
}

impl ReaderTotals {
    /// Sums the statistics of all readers. `sent[path]` is the number of units that the publisher had sent shortly
    /// before the readers were stopped; any of those that a reader did not receive count as lost.
    pub fn of(measurements: &[Measurements], sent: &[u32]) -> Self {
        Self::over(measurements, sent, |_| true)
    }

    /// Sums the statistics of one endpoint's readers.
    pub fn of_endpoint(measurements: &[Measurements], sent: &[u32], endpoint: usize) -> Self {
        Self::over(measurements, sent, |at| at == endpoint)
    }

    fn over(measurements: &[Measurements], sent: &[u32], counts: impl Fn(usize) -> bool) -> Self {
        let mut total = Self::default();
        let reader_stats = measurements.iter().flat_map(|measured| &measured.reader_stats);
        let reader_stats: Vec<&ReaderStats> =
            reader_stats.filter(|stats| counts(usize::from(stats.endpoint))).collect();
        for stats in &reader_stats {
            total.add(stats, sent.get(usize::from(stats.path)).copied());
        }
        let percentiles = |value: fn(&ReaderStats) -> Option<u64>| {
            Percentiles::of(reader_stats.iter().filter_map(|one| value(one)).collect())
        };
        total.joined = percentiles(|stats| Some(stats.joined_ns.saturating_sub(stats.requested_ns)));
        total.joins_per_second = joins_per_second(&reader_stats);
        total.first_frame = percentiles(|stats| Some(stats.first_frame_ns?.saturating_sub(stats.requested_ns)));
        total.behind = percentiles(|stats| stats.behind_ns);
        total.gap = percentiles(|stats| (stats.gap_ns > 0).then_some(stats.gap_ns));
        let mut sum = EndpointMeter::new(0);
        let meters = measurements.iter().flat_map(|measured| measured.meters.iter().enumerate());
        for (_, meter) in meters.filter(|(endpoint, _)| counts(*endpoint)) {
            // All histograms have the same bounds, so adding cannot fail.
            let _ = sum.latency.add(&meter.latency);
            sum.units += meter.units;
            sum.bytes += meter.bytes;
        }
        total.units = sum.units;
        total.window_bytes = sum.bytes;
        total.latency_units = sum.latency.len();
        let ms = |share| sum.latency.value_at_quantile(share) as f64 / 1e3;
        total.latency = (!sum.latency.is_empty()).then(|| Percentiles { p50: ms(0.5), p99: ms(0.99), max: ms(1.0) });
        total
    }

    /// Returns the lost units as a percentage of all units.
    pub fn loss_percent(&self) -> f64 {
        self.units_lost as f64 * 100.0 / (self.units + self.units_lost).max(1) as f64
    }

    fn add(&mut self, stats: &ReaderStats, sent: Option<u32>) {
        let tail = match (sent, stats.units.highest()) {
            (Some(sent), Some(highest)) => u64::from(sent.saturating_sub(highest + 1)),
            _ => 0,
        };
        self.readers += 1;
        self.tail += tail;
        self.incomplete += stats.incomplete;
        self.units_lost += stats.units_lost() + tail;
        self.duplicates += stats.units.duplicates;
        self.reordered += stats.units.reordered;
        self.late += stats.late;
        self.corrupt += stats.corrupt;
        self.parts += stats.parts;
        self.audio_frames += stats.audio_frames;
        self.audio_lost += stats.audio_lost();
        self.packets_lost += stats.video.missing + stats.audio.missing;
        self.packets_repaired += stats.repaired;
        self.packets_reordered += stats.video.reordered + stats.audio.reordered;
        self.without_video += u64::from(stats.first_frame_ns.is_none());
        self.ended += u64::from(stats.ended);
        self.stalls.extend(stats.stalls.iter().map(|stall| ((stats.path, stats.endpoint), *stall)));
    }
}

fn joins_per_second(reader_stats: &[&ReaderStats]) -> Option<f64> {
    let from = reader_stats.iter().map(|stats| stats.requested_ns).min()?;
    let to = reader_stats.iter().map(|stats| stats.joined_ns).max()?;
    (to > from).then(|| reader_stats.len() as f64 * 1e9 / (to - from) as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn join_rate_spans_all_readers() {
        let reader_stats: Vec<ReaderStats> =
            (0..4).map(|n| ReaderStats::new(0, n * 100_000_000, n * 100_000_000 + 500_000, false)).collect();
        let measurements = [Measurements { reader_stats, meters: vec![EndpointMeter::new(1)] }];
        let total = ReaderTotals::of(&measurements, &[]);
        assert_eq!(total.joined, Some(Percentiles { p50: 0.5, p99: 0.5, max: 0.5 }));
        assert!((total.joins_per_second.unwrap() - 13.31).abs() < 0.01);
        assert_eq!(ReaderTotals::of(&[], &[]).joins_per_second, None);
    }

    #[test]
    fn percentiles_use_nearest_rank() {
        let percentiles = Percentiles::of((1..=200).rev().map(|ms| ms * 1_000_000).collect()).unwrap();
        assert_eq!(percentiles, Percentiles { p50: 100.0, p99: 198.0, max: 200.0 });
        assert_eq!(Percentiles::of(vec![7_000_000]).unwrap().p50, 7.0);
        assert_eq!(Percentiles::of(Vec::new()), None);
    }

    #[test]
    fn missing_tail_counts_as_lost() {
        let mut stats = ReaderStats::new(1, 0, 0, false);
        for seq in 0..10 {
            stats.units.note(seq);
        }
        let mut meter = EndpointMeter::new(1);
        meter.units = 10;
        let elsewhere = ReaderStats::new(1, 0, 0, false).at(1);
        let mut there = EndpointMeter::new(1);
        (there.units, there.bytes) = (3, 30);
        let measurements = [Measurements { reader_stats: vec![stats, elsewhere], meters: vec![meter, there] }];
        let total = ReaderTotals::of_endpoint(&measurements, &[99, 15], 0);
        assert_eq!((total.tail, total.units_lost, total.without_video), (5, 5, 1));
        let whole = ReaderTotals::of(&measurements, &[99, 15]);
        assert_eq!((whole.units, whole.readers, whole.window_bytes), (13, 2, 30));
        assert!((total.loss_percent() - 33.333).abs() < 0.01);
    }
}
