//! The recording metrics of a node.

use prometheus::core::Collector as _;
use prometheus::proto::MetricFamily;
use prometheus::{IntCounter, IntGauge, IntGaugeVec, Opts};
use weft_problems::{ProblemCode, Problems};

use crate::problems::kind_of;

/// The help texts in [`Self::new`] describe the fields.
pub(crate) struct RecordMetrics {
    pub(crate) open_segments: IntGauge,
    pub(crate) copies: IntGauge,
    pub(crate) copies_missing: IntGauge,
    pub(crate) uploads_pending: IntGauge,
    pub(crate) held_bytes: IntGauge,
    pub(crate) undeletable: IntGauge,
    problems: IntGaugeVec,
    pub(crate) uploads: IntCounter,
    pub(crate) upload_errors: IntCounter,
    pub(crate) segments: IntCounter,
    pub(crate) bytes: IntCounter,
    pub(crate) errors: IntCounter,
    pub(crate) skipped: IntCounter,
    pub(crate) late: IntCounter,
    pub(crate) expired: IntCounter,
    pub(crate) evicted: IntCounter,
}

impl RecordMetrics {
    /// Returns the current values.
    pub(crate) fn gather(&self, problems: &Problems) -> Vec<MetricFamily> {
        for code in ProblemCode::ALL {
            let Some(kind) = kind_of(*code) else { continue };
            self.problems.with_label_values(&[kind]).set(problems.count_raised(*code) as i64);
        }
        let Self { open_segments, copies, copies_missing, uploads_pending, held_bytes, undeletable, .. } = self;
        let Self { segments, bytes, errors, skipped, late, expired, evicted, uploads, upload_errors, .. } = self;
        let gauges = [open_segments, copies, copies_missing, uploads_pending, held_bytes, undeletable];
        let counters = [segments, bytes, errors, skipped, late, expired, evicted, uploads, upload_errors];
        let plain =
            gauges.into_iter().flat_map(IntGauge::collect).chain(counters.into_iter().flat_map(IntCounter::collect));
        plain.chain(self.problems.collect()).collect()
    }

    pub(crate) fn new() -> Self {
        let counter = |name, help| IntCounter::new(name, help).expect("a valid name");
        let gauge = |name, help| IntGauge::new(name, help).expect("a valid name");
        Self {
            open_segments: gauge("weft_record_open_segments", "Files being written."),
            copies: gauge("weft_record_copies", "Publishers of other nodes of which this node records a copy."),
            copies_missing: gauge("weft_record_copies_missing", "Publishers of this node that lack their copy."),
            uploads_pending: gauge("weft_record_uploads_pending", "Files not yet safe in the second storage."),
            held_bytes: gauge(
                "weft_record_held_bytes",
                "Footage that only an earlier retention or a doubtful clock keeps.",
            ),
            undeletable: gauge(
                "weft_record_undeletable_segments",
                "Expired files that the last round could not delete.",
            ),
            problems: IntGaugeVec::new(Opts::new("weft_record_problems", "Problems with recordings."), &["kind"])
                .expect("a valid name"),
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
