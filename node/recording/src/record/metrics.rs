//! The recording metrics of this process.

use std::sync::LazyLock;

use prometheus::core::Collector as _;
use prometheus::proto::MetricFamily;
use prometheus::{IntCounter, IntGauge};

pub(super) static METRICS: LazyLock<RecordMetrics> = LazyLock::new(RecordMetrics::new);

/// The help texts in [`Self::new`] describe the fields.
pub(super) struct RecordMetrics {
    pub(super) open_segments: IntGauge,
    pub(super) copies: IntGauge,
    pub(super) copies_missing: IntGauge,
    pub(super) uploads_pending: IntGauge,
    pub(super) uploads: IntCounter,
    pub(super) upload_errors: IntCounter,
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
    let RecordMetrics { open_segments, copies, copies_missing, uploads_pending, uploads, upload_errors, .. } =
        &*METRICS;
    let RecordMetrics { segments, bytes, errors, skipped, late, expired, evicted, .. } = &*METRICS;
    let gauges = [open_segments, copies, copies_missing, uploads_pending].into_iter().flat_map(IntGauge::collect);
    let counters = [segments, bytes, errors, skipped, late, expired, evicted, uploads, upload_errors];
    gauges.chain(counters.into_iter().flat_map(IntCounter::collect)).collect()
}

/// Returns the least free space of any disk that is being recorded to, and the number of recordings that have stopped
/// for lack of space.
pub fn disk_status() -> (Option<u64>, usize) {
    super::space::summary()
}

impl RecordMetrics {
    fn new() -> Self {
        let counter = |name, help| IntCounter::new(name, help).expect("a valid name");
        let gauge = |name, help| IntGauge::new(name, help).expect("a valid name");
        Self {
            open_segments: gauge("weft_record_open_segments", "Files being written."),
            copies: gauge("weft_record_copies", "Publishers of other nodes of which this node records a copy."),
            copies_missing: gauge("weft_record_copies_missing", "Publishers of this node that lack their copy."),
            uploads_pending: gauge("weft_record_uploads_pending", "Files not yet safe in the second storage."),
            uploads: counter("weft_record_uploads_total", "Files uploaded to the second storage."),
            upload_errors: counter("weft_record_upload_errors_total", "Attempts to upload a file that failed."),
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
