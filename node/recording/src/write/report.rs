//! Reports on a recorder to the operator: log lines, metrics, and the problem that its path is not being recorded.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};
use weft_cluster::LogThrottle;
use weft_config::record::RecordConfig;
use weft_proto::id::PathName;
use weft_proto::media::{Kind, MessageAssembler, Track, Tracks};

use super::WriteContext;
use super::stop::StopReport;
use crate::local::GapCause;

/// The shortest interval between two warnings about lost frames.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// The reports of one recorder.
pub(super) struct RecorderReport {
    context: Arc<WriteContext>,
    path: PathName,
    is_copy: bool,
    /// `None` for a copy, whose owner reports that it is missing.
    stop: Option<StopReport>,
    /// The last checked track list, and the names of its codecs that the format cannot carry.
    left_out: Option<(Tracks, Vec<&'static str>)>,
    slow_warnings: LogThrottle,
    late_warnings: LogThrottle,
    has_warned_of_memory: bool,
}

impl RecorderReport {
    pub(super) fn new(context: Arc<WriteContext>, path: PathName, is_copy: bool) -> Self {
        Self {
            stop: (!is_copy).then(|| StopReport::new(context.clone(), path.clone())),
            context,
            path,
            is_copy,
            left_out: None,
            slow_warnings: LogThrottle::new(WARN_EVERY),
            late_warnings: LogThrottle::new(WARN_EVERY),
            has_warned_of_memory: false,
        }
    }

    pub(super) fn state(&self, state: &str) {
        info!(path = %self.path, "{} {state}", if self.is_copy { "copy" } else { "recording" });
    }

    pub(super) fn stop(&mut self, reason: &str) {
        self.stop.iter_mut().for_each(|report| report.stop(reason));
    }

    pub(super) fn resume(&mut self) {
        self.stop.iter_mut().for_each(StopReport::resume);
    }

    /// The publisher has left, so its path can no longer count as stopped.
    pub(super) fn end_stop(&mut self) {
        self.stop = None;
    }

    pub(super) fn skipped(&mut self, skipped: u64) {
        self.context.metrics.skipped.inc_by(skipped);
        if self.slow_warnings.allows(Instant::now()) {
            let advice = "frames wait for it for up to a minute, if `logBudget` has space; use a faster disk";
            warn!(path = %self.path, skipped, "the disk is too slow, the recording has a gap: {advice}");
        }
    }

    pub(super) fn slow_conversion(&mut self) {
        if self.slow_warnings.allows(Instant::now()) {
            let advice = "free some CPU time, or set `recordAudio: original`";
            warn!(path = %self.path, "the audio conversion is too slow, the recording has a gap: {advice}");
        }
    }

    pub(super) fn late(&mut self, frames: u64) {
        self.context.metrics.late.inc_by(frames);
        if frames > 0 && self.late_warnings.allows(Instant::now()) {
            let advice = "check the synchronization of the publisher's audio and video";
            warn!(path = %self.path, frames, "frames arrived too late for their segment and were not recorded: {advice}");
        }
    }

    pub(super) fn short_pre_roll(&mut self) {
        if !std::mem::replace(&mut self.has_warned_of_memory, true) {
            let advice = "lower it, the bitrate or the keyframe interval";
            warn!(path = %self.path, "the pre-roll is shorter than `recordPreRoll` for lack of memory: {advice}");
        }
    }

    /// Has the tracks checked again, because the settings have changed.
    pub(super) fn forget_tracks(&mut self) {
        self.left_out = None;
    }

    /// Reports the tracks of a new list that are not recorded. Returns the cause of a gap if the format takes none.
    pub(super) fn left_out(&mut self, tracks: &Tracks, config: &RecordConfig) -> Option<GapCause> {
        if self.left_out.as_ref().is_some_and(|(known, _)| known.is_same_list(tracks)) {
            return None;
        }
        let format = config.options.format;
        let data_names = self.context.stored_data_names(&self.path, format);
        let becomes_data = |track: &Track| {
            MessageAssembler::name_of(track).is_some_and(|name| data_names.iter().any(|listed| listed == name))
        };
        let codecs = tracks.iter().filter(|(_, track)| !becomes_data(track)).map(|(_, track)| &track.codec);
        let names: Vec<_> = codecs.filter(|codec| !format.carries(codec)).map(|codec| codec.label()).collect();
        if !names.is_empty() && self.left_out.as_ref().is_none_or(|(_, told)| *told != names) {
            warn!(path = %self.path, codecs = names.join(", "), "not recorded: this `recordFormat` cannot carry them");
        }
        let is_unfit = !tracks.iter().any(|(_, track)| format.carries(&track.codec));
        if is_unfit {
            self.stop(&format!("this `recordFormat` cannot carry {}", names.join(", ")));
        }
        if config.omits_audio && tracks.iter().all(|(_, track)| track.kind() == Kind::Audio) {
            self.stop("the stream has only audio, and `recordAudio` is `none`");
        }
        self.left_out = Some((tracks.clone(), names));
        is_unfit.then_some(GapCause::FormatUnfit)
    }
}

#[cfg(test)]
mod tests {
    use weft_media::testing::cam;
    use weft_proto::sdp::track_of;

    use super::*;
    use crate::testing::Disk;

    #[actix::test]
    async fn metadata_is_left_out_unless_it_becomes_messages() {
        let tracks = Tracks::new(vec![track_of(Kind::Data, 107, "vnd.onvif.metadata/90000", None)]).unwrap();
        for (keys, count) in [("data: [onvif]", 0), ("data: [onvif], recordFormat: mpegts", 1), ("data: []", 1)] {
            let disk = Disk::new(&format!("paths: {{cam: {{{keys}}}}}"));
            let mut report = RecorderReport::new(disk.context.clone(), cam(), true);
            report.left_out(&tracks, disk.context.files.config.load().record(&cam()));
            assert_eq!(report.left_out.unwrap().1.len(), count, "{keys}");
        }
    }
}
