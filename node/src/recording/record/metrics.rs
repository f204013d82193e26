//! The recording metrics of this process.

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
    pub(super) late: IntCounter,
    pub(super) expired: IntCounter,
    pub(super) evicted: IntCounter,
}

/// Returns the current values.
pub fn gather() -> Vec<MetricFamily> {
    let RecordMetrics { open_segments, segments, bytes, errors, skipped, late, expired, evicted } = &*METRICS;
    let counters = [segments, bytes, errors, skipped, late, expired, evicted].into_iter().flat_map(IntCounter::collect);
    open_segments.collect().into_iter().chain(counters).collect()
}

/// Returns the least free space of any disk that is being recorded to, and the number of recordings that have stopped
/// for lack of space.
pub fn disk_status() -> (Option<u64>, usize) {
    super::space::summary()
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
            late: counter("weft_record_frames_late_total", "Frames not recorded because their track lagged too far."),
            evicted: counter("weft_record_evicted_segments_total", "Files deleted to keep recordMinFree free."),
            expired: counter("weft_record_expired_segments_total", "Files deleted after recordDeleteAfter."),
        }
    }
}
