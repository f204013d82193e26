//! Gives a converted track silence where the original was filled. Only the publisher's audio passes the codecs.

use weft_cluster::stream::Entry;
use weft_config::audio::{AudioTarget, OUTPUT_RATE};
use weft_proto::bitstream::continuous_audio::ContinuousAudio;
use weft_proto::media::Unit;

/// The codecs conceal a shorter gap themselves.
const CONCEALED_MICROS_MAX: i64 = 1_000_000;

/// Silence that starts later than this after the audio follows a pause, which is not filled.
const PAUSE_MICROS: i64 = 2 * CONCEALED_MICROS_MAX;

/// An encoder returns its last milliseconds only when the audio continues. After this long, no reader can use them.
const TAIL_AGE_MICROS_MAX: i64 = 10_000_000;

pub(super) struct ConvertedSilence(ContinuousAudio);

impl ConvertedSilence {
    pub(super) fn new(target: AudioTarget) -> Self {
        Self(ContinuousAudio::new(&target.track()).expect("AAC and Opus have silence"))
    }

    /// Appends silence up to that of the original.
    pub(super) fn fill(&mut self, silence: &Entry, out: &mut Vec<Unit>) {
        let gap = self.0.end_micros().map_or(i64::MAX, |end| silence.dts_micros.saturating_sub(end));
        if gap > PAUSE_MICROS {
            self.0.skip_to(silence.dts_micros);
        } else if gap > CONCEALED_MICROS_MAX || self.0.ends_with_silence() {
            self.0.fill(silence.unit.track, silence.dts_micros, out);
        }
    }

    /// Marks those of the frames that an entry has yielded whose time was filled.
    pub(super) fn mark_covered(&mut self, entry: &Entry, frames: &mut Vec<Unit>) {
        let oldest = OUTPUT_RATE.from_micros(entry.dts_micros.saturating_sub(TAIL_AGE_MICROS_MAX));
        frames.retain_mut(|frame| {
            self.0.add(frame);
            !frame.discardable || frame.dts >= oldest
        });
    }
}
