//! Process-wide counters and histograms of events in the fabric.
//!
//! The fabric only writes to them, so they never affect its decisions or a simulation. State that can be read at scrape
//! time is not kept here.

use std::sync::LazyLock;
use std::time::Duration;

use prometheus::core::Collector;
use prometheus::proto::MetricFamily;
use prometheus::{Histogram, HistogramOpts, IntCounter, IntCounterVec, Opts, Registry};
use tokio::time::Instant;

/// The media path samples one in this many batches. A prime, so that sampling does not align with keyframes.
pub(crate) const SAMPLE_EVERY: u8 = 31;

pub(crate) static METRICS: LazyLock<FabricMetrics> = LazyLock::new(FabricMetrics::new);

/// Returns the current values of all fabric metrics.
pub fn gather() -> Vec<MetricFamily> {
    METRICS.registry.gather()
}

/// A histogram of durations from 100 µs to 10 s.
#[derive(Clone, Debug)]
pub struct DurationHistogram(Histogram);

impl DurationHistogram {
    /// Creates a histogram. Panics if `name` is not a valid metric name.
    pub fn new(name: &'static str, help: &'static str) -> Self {
        let seconds = [1e-4, 2.5e-4, 5e-4, 1e-3, 2.5e-3, 5e-3, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];
        Self(histogram(name, help, &seconds))
    }

    /// Records a duration.
    pub fn observe(&self, duration: Duration) {
        self.0.observe(duration.as_secs_f64());
    }

    /// Returns the current values.
    pub fn gather(&self) -> Vec<MetricFamily> {
        self.0.collect()
    }
}

/// Measures a frame's latency through this node. It is queued behind the frame's bytes, and records nothing if dropped.
#[derive(Debug)]
pub struct LatencySample {
    pub(crate) arrived: Instant,
}

impl LatencySample {
    /// Records the latency, once the frame has been written to the socket.
    pub fn finish(self) {
        METRICS.frame_latency.observe(self.arrived.elapsed());
    }
}

/// The reason that units were skipped.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SkipReason {
    /// A reader fell behind.
    SlowReader,
    /// The log evicted them before a reader reached them.
    Evicted,
    /// They were late, and no other unit refers to them.
    Discardable,
    /// A reader lost packets and resumed at a newer keyframe.
    Repair,
    /// The link to another node was too slow.
    SlowRelay,
    /// They were lost or damaged on the way from the publisher.
    InboundLoss,
}

impl SkipReason {
    /// In the order of the variants.
    const LABELS: [&str; 6] = ["slow_reader", "evicted", "discardable", "repair", "slow_relay", "inbound_loss"];

    /// Counts units, and returns their number.
    pub(crate) fn count(self, units: u64) -> u64 {
        METRICS.skipped[self as usize].inc_by(units);
        #[cfg(test)]
        SKIPPED.with_borrow_mut(|skipped| skipped[self as usize] += units);
        units
    }
}

/// How far failure detection went for a process that turned out to be alive.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FalseAlarm {
    /// This node suspected it.
    Suspected,
    /// This node voted it down.
    VotedDown,
    /// A majority declared this node down.
    DeclaredDown,
}

impl FalseAlarm {
    /// In the order of the variants.
    const LABELS: [&str; 3] = ["suspected", "voted_down", "declared_down"];

    pub(crate) fn count(self) {
        METRICS.false_alarms[self as usize].inc();
    }
}

/// The help texts in [`Self::new`] describe the fields.
pub(crate) struct FabricMetrics {
    registry: Registry,
    skipped: [IntCounter; 6],
    false_alarms: [IntCounter; 3],
    frame_latency: DurationHistogram,
    pub(crate) reader_queue: Histogram,
    pub(crate) relay_latency: DurationHistogram,
    pub(crate) relay_sent_bytes: IntCounter,
    pub(crate) relay_received_bytes: IntCounter,
    pub(crate) relay_sent_packets: IntCounter,
    pub(crate) relay_lost_packets: IntCounter,
    pub(crate) commit_duration: DurationHistogram,
    pub(crate) failed_proposals: IntCounter,
    pub(crate) takeovers: IntCounter,
}

impl FabricMetrics {
    fn new() -> Self {
        let registry = Registry::new();
        let counter = |name, help| register(&registry, IntCounter::new(name, help).expect("a valid name"));
        let duration = |name, help| DurationHistogram(register(&registry, DurationHistogram::new(name, help).0));
        let labelled = |name, help, label| {
            register(&registry, IntCounterVec::new(Opts::new(name, help), &[label]).expect("valid names"))
        };
        let skipped = labelled("weft_frames_skipped_total", "Frames left out, per reader or relay.", "reason");
        let alarms = labelled("weft_false_alarms_total", "Times that a live node was mistaken for dead.", "stage");
        let frames = [1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0];
        let queue = histogram("weft_reader_queue_frames", "Frames queued for a reader at each read; sampled.", &frames);
        Self {
            skipped: SkipReason::LABELS.map(|reason| skipped.with_label_values(&[reason])),
            false_alarms: FalseAlarm::LABELS.map(|stage| alarms.with_label_values(&[stage])),
            frame_latency: duration(
                "weft_frame_latency_seconds",
                "From a frame's arrival until it is written to a reader's socket; sampled.",
            ),
            reader_queue: register(&registry, queue),
            relay_latency: duration(
                "weft_relay_latency_seconds",
                "From a frame's arrival until it is written to another node; sampled.",
            ),
            relay_sent_bytes: counter("weft_relay_sent_bytes_total", "Bytes sent on relay connections."),
            relay_received_bytes: counter("weft_relay_received_bytes_total", "Bytes received on relay connections."),
            relay_sent_packets: counter("weft_relay_sent_packets_total", "Packets sent on relay connections."),
            relay_lost_packets: counter("weft_relay_lost_packets_total", "Packets lost on relay connections."),
            commit_duration: duration(
                "weft_raft_commit_duration_seconds",
                "From a proposal of this node to its commit, with retries.",
            ),
            failed_proposals: counter("weft_raft_failed_proposals_total", "Proposals that were not committed in time."),
            takeovers: counter("weft_takeovers_total", "Times that a standby on this node took over."),
            registry,
        }
    }
}

fn histogram(name: &str, help: &str, buckets: &[f64]) -> Histogram {
    Histogram::with_opts(HistogramOpts::new(name, help).buckets(buckets.to_vec())).expect("a valid name")
}

fn register<C: Collector + Clone + 'static>(registry: &Registry, collector: C) -> C {
    registry.register(Box::new(collector.clone())).expect("a unique name");
    collector
}

#[cfg(test)]
thread_local! {
    /// Tests share the process's counters, but each has its own thread.
    static SKIPPED: std::cell::RefCell<[u64; 6]> = const { std::cell::RefCell::new([0; 6]) };
}

/// Returns how much the current test has added to `weft_frames_skipped_total` for a reason.
#[cfg(test)]
pub(crate) fn skipped_on_this_thread(reason: &str) -> u64 {
    let index = SkipReason::LABELS.iter().position(|label| *label == reason).expect("a known reason");
    let units = SKIPPED.with_borrow(|skipped| skipped[index]);
    assert!(METRICS.skipped[index].get() >= units);
    units
}
