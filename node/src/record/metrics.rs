//! What the recorders of this process have done.

use std::sync::LazyLock;

use prometheus::core::Collector as _;
use prometheus::proto::MetricFamily;
use prometheus::{IntCounter, IntGauge};

pub(super) static METRICS: LazyLock<RecordMetrics> = LazyLock::new(RecordMetrics::new);

/// The help texts in [`Self::new`] describe the fields.
pub(super) struct RecordMetrics {
    pub(super) open_segments: IntGauge,
    pub(super) segments: IntCounter,
    pub(super) bytes: IntCounter,
    pub(super) errors: IntCounter,
    pub(super) skipped: IntCounter,
    pub(super) expired: IntCounter,
}

/// The present values.
pub fn gather() -> Vec<MetricFamily> {
    let RecordMetrics { open_segments, segments, bytes, errors, skipped, expired } = &*METRICS;
    let counters = [segments, bytes, errors, skipped, expired].into_iter().flat_map(IntCounter::collect);
    open_segments.collect().into_iter().chain(counters).collect()
}

impl RecordMetrics {
    fn new() -> Self {
        let counter = |name, help| IntCounter::new(name, help).expect("a valid name");
        Self {
            open_segments: IntGauge::new("weft_record_open_segments", "Files being written.").expect("a valid name"),
            segments: counter("weft_record_segments_total", "Files that were completed."),
            bytes: counter("weft_record_bytes_total", "Bytes written to recordings."),
            errors: counter("weft_record_errors_total", "Attempts to write or delete a recording that failed."),
            skipped: counter("weft_record_frames_skipped_total", "Frames not recorded because the disk was too slow."),
            expired: counter("weft_record_expired_segments_total", "Files deleted after recordDeleteAfter."),
        }
    }
}
