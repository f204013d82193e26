//! Begins a run of segments. Its stream id carries marks that playback can read from a list, without opening a file.

use std::sync::Arc;

use uuid::Uuid;
use weft_cluster::Clock;
use weft_cluster::stream::Entry;
use weft_config::record::RecordConfig;
use weft_proto::recording::{RecordingSegmenter, is_dated_live, stream_id, with_show_mark};
use weft_proto::time::WallClock;

use super::publisher::RecordedPublisher;
use crate::files::with_message_mark;

/// A change of these needs a new run.
#[derive(Clone, Copy)]
pub(super) struct RunMarks {
    /// Playback looks for messages in no other run.
    pub(super) has_messages: bool,
    /// Readers may rewind no other run.
    pub(super) is_of_show: bool,
}

pub(super) fn segmenter(config: &RecordConfig, publisher: &RecordedPublisher, marks: RunMarks) -> RecordingSegmenter {
    let mut stream = stream_id(publisher.id, Uuid::new_v4().into_bytes());
    if marks.has_messages {
        stream = with_message_mark(stream);
    }
    if marks.is_of_show {
        stream = with_show_mark(stream);
    }
    let segmenter = RecordingSegmenter::new(config.options, stream).omitting_audio(config.omits_audio);
    // A publisher's own clock jitters with each of its reports.
    let segmenter = if config.uses_capture_time { segmenter } else { segmenter.with_exact_dates() };
    if config.has_copy { segmenter.aligned() } else { segmenter }
}

/// Whether entries that were dated together can be part of a show. Those of a burst are, so an uploaded file is
/// recognised before its first frame is written.
pub(super) fn is_show_footage(entries: &[Arc<Entry>], zero: WallClock, clock: &Clock) -> bool {
    let now = clock.now();
    let now_micros = clock.wall().unix_micros();
    entries.iter().filter(|entry| !entry.unit.is_message()).all(|entry| {
        let arrival_micros = now_micros - now.since(entry.arrived).as_micros() as i64;
        is_dated_live(zero.unix_micros().saturating_add(entry.dts_micros), arrival_micros)
    })
}
