//! The WebVTT rendition of a replay.

use core::ops::Range;

use crate::hls::{CaptionCues, SUBTITLES_ATTRIBUTE, SUBTITLES_TAG};
use crate::media::TimedMessage;
use crate::mp4::HEAD_START_MICROS;

/// Adds the rendition to a multivariant playlist's tags, and to the attributes of its variant.
pub fn offer_captions(uri: &str, tags: &mut String, attributes: &mut String) {
    *tags += &format!("{SUBTITLES_TAG}URI=\"{uri}\"\n");
    *attributes += SUBTITLES_ATTRIBUTE;
}

/// Writes the segment for these dates. `captions` are in the order of their dates, and `shift_micros` turns a date into
/// a time of the playlist.
pub fn caption_segment(captions: &[TimedMessage], dates: &Range<i64>, shift_micros: i64) -> String {
    // The cues add the head start of live segments, which chunks do not have.
    let time = |date: i64| date.saturating_add(shift_micros).saturating_sub(HEAD_START_MICROS);
    let mut cues = CaptionCues::default();
    for caption in captions {
        let micros = time(caption.date.unix_micros());
        cues.push(&caption.content, micros, micros..micros);
    }
    cues.forget_until(time(dates.start));
    cues.segment(time(dates.start)..time(dates.end))
}
