//! The WebVTT rendition (section 3.1.4), which has a path's messages named `captions`.

use core::fmt::{self, Write as _};
use core::ops::Range;
use core::time::Duration;

use super::rendition::Rendition;
use super::template::PlaylistTemplate;
use crate::media::MessageContent;
use crate::mp4::HEAD_START_MICROS;

/// How long a caption without a duration stays, as in Weft's player.
const DEFAULT_DURATION: Duration = Duration::from_secs(4);

/// The most cues that wait or are shown, and the most text of one. Beyond that, the oldest cue goes, and text is cut.
const CUES_MAX: usize = 128;
const TEXT_BYTES_MAX: usize = 2_000;

/// The captions that belong into the next segments.
#[derive(Debug, Default)]
pub struct CaptionCues(Vec<CaptionCue>);

#[derive(Debug)]
struct CaptionCue {
    /// In microseconds of path time.
    shown: Range<i64>,
    language: Option<String>,
    text: String,
    /// Players have it, so its times must not change.
    is_published: bool,
}

impl CaptionCues {
    /// Adds a caption for a path time. It ends the previous one of its language, as far as that is still possible.
    ///
    /// `open` is the time of the open segment so far. A caption that was over before it is shown now instead.
    pub fn push(&mut self, content: &MessageContent, micros: i64, open: Range<i64>) {
        let duration = content.duration.unwrap_or(DEFAULT_DURATION).as_micros() as i64;
        let start = if micros.saturating_add(duration) <= open.start { open.end } else { micros };
        for earlier in &mut self.0 {
            if !earlier.is_published && earlier.language == content.language && earlier.shown.contains(&start) {
                earlier.shown.end = start;
            }
        }
        let text = cue_text(&String::from_utf8_lossy(&content.payload));
        if text.is_empty() {
            return;
        }
        if self.0.len() == CUES_MAX {
            self.0.remove(0);
        }
        let shown = start..start.saturating_add(duration);
        self.0.push(CaptionCue { shown, language: content.language.clone(), text, is_published: false });
    }

    /// Writes the segment for this span of path time. A cue that continues is repeated in the next one.
    pub fn segment(&mut self, span: Range<i64>) -> String {
        // The map has only 33 bits, so players need one that is near the segment to count the wraps.
        let start = CueTime::of(span.start);
        let ticks = start.0.wrapping_mul(90) % (1 << 33);
        let mut text = format!("WEBVTT\nX-TIMESTAMP-MAP=MPEGTS:{ticks},LOCAL:{start}\n\n");
        self.0.sort_by_key(|cue| cue.shown.start);
        for cue in self.0.iter_mut().filter(|cue| cue.shown.start < span.end && !cue.shown.is_empty()) {
            cue.is_published = true;
            let _ = write!(text, "{} --> {}\n{}\n", CueTime::of(cue.shown.start), CueTime::of(cue.shown.end), cue.text);
        }
        self.forget_until(span.end);
        text
    }

    /// Drops the cues that are over at this path time.
    pub fn forget_until(&mut self, micros: i64) {
        self.0.retain(|cue| cue.shown.end > micros);
    }
}

/// The tag of the WebVTT rendition, up to its `URI`.
pub(crate) const SUBTITLES_TAG: &str =
    "#EXT-X-MEDIA:TYPE=SUBTITLES,GROUP-ID=\"subtitles\",NAME=\"Subtitles\",LANGUAGE=\"und\",DEFAULT=NO,AUTOSELECT=YES,";

/// The attribute by which a variant refers to it.
pub(crate) const SUBTITLES_ATTRIBUTE: &str = ",SUBTITLES=\"subtitles\"";

/// Returns a multivariant playlist in which every variant has the WebVTT rendition.
pub fn with_subtitles(playlist: &PlaylistTemplate) -> PlaylistTemplate {
    const VARIANT: &str = "#EXT-X-STREAM-INF";
    let text = playlist.plain();
    let mut out = PlaylistTemplate::default();
    let mut done = 0;
    for (index, (at, _)) in text.match_indices(VARIANT).enumerate() {
        out.copy(playlist, done..at);
        if index == 0 {
            out.tag(format_args!("{SUBTITLES_TAG}"), format_args!("{}_stream.m3u8", Rendition::Captions), "");
        }
        let line = text[at..].lines().next().unwrap_or_default();
        out.line(format_args!("{line}{SUBTITLES_ATTRIBUTE}"));
        done = at + line.len() + 1;
    }
    out.copy(playlist, done..text.len());
    out
}

/// Returns a media playlist that states its discontinuity sequence of 0, or `None` if it does not need that tag.
///
/// Shaka Player takes a missing one for -1. It then counts the video and the captions differently, and shows none.
pub fn with_discontinuity_sequence(playlist: &PlaylistTemplate) -> Option<PlaylistTemplate> {
    let text = playlist.plain();
    let sequence = text.find("#EXT-X-MEDIA-SEQUENCE:")?;
    let next_line = sequence + text[sequence..].find('\n')? + 1;
    if text[next_line..].starts_with("#EXT-X-DISCONTINUITY-SEQUENCE:") || !text.contains("#EXT-X-DISCONTINUITY\n") {
        return None;
    }
    let mut out = PlaylistTemplate::default();
    out.copy(playlist, 0..next_line);
    out.line(format_args!("#EXT-X-DISCONTINUITY-SEQUENCE:0"));
    out.copy(playlist, next_line..text.len());
    Some(out)
}

/// Returns the playlist of the captions with each segment also as its only part.
///
/// Shaka Player times captions by the video of the same discontinuity, and takes all parts for one of their own. Beside
/// video in parts, it therefore shows only captions in parts.
pub fn with_whole_parts(playlist: &PlaylistTemplate) -> PlaylistTemplate {
    let mut out = PlaylistTemplate::default();
    let mut lines = playlist.plain().lines();
    while let Some(line) = lines.next() {
        if let Some(duration) = line.strip_prefix("#EXTINF:") {
            let uri = lines.next().unwrap_or_default();
            out.tag(format_args!("#EXT-X-PART:DURATION={duration}"), format_args!("{uri}"), ",INDEPENDENT=YES");
            out.line(format_args!("{line}"));
            out.uri(format_args!("{uri}"));
            continue;
        }
        out.line(format_args!("{line}"));
        if let Some(Ok(seconds)) = line.strip_prefix("#EXT-X-TARGETDURATION:").map(str::parse::<u32>) {
            out.line(format_args!("#EXT-X-SERVER-CONTROL:PART-HOLD-BACK={}", seconds.saturating_mul(2)));
            out.line(format_args!("#EXT-X-PART-INF:PART-TARGET={seconds}"));
        }
    }
    // If no line follows it, hls.js takes the last segment for the next one too.
    out.line(format_args!("# End"));
    out
}

/// Escapes markup, and leaves out empty lines, which would end the cue. Each line gets a line break.
fn cue_text(text: &str) -> String {
    let text = &text[..text.floor_char_boundary(TEXT_BYTES_MAX)];
    let lines = text.split(['\r', '\n']).filter(|line| !line.trim().is_empty());
    lines.map(|line| line.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;") + "\n").collect()
}

/// Milliseconds on the timeline of the audio and video segments.
#[derive(Clone, Copy)]
struct CueTime(u64);

impl CueTime {
    fn of(path_micros: i64) -> Self {
        Self(u64::try_from(path_micros.saturating_add(HEAD_START_MICROS) / 1_000).unwrap_or(0))
    }
}

impl fmt::Display for CueTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.0 / 1_000;
        write!(f, "{:02}:{:02}:{:02}.{:03}", seconds / 3_600, seconds / 60 % 60, seconds % 60, self.0 % 1_000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::media::MessageFormat;

    const SECOND: i64 = 1_000_000;

    fn caption(text: &str) -> MessageContent {
        MessageContent::new("captions", MessageFormat::Text, text.to_owned())
    }

    fn cues(segment: &str) -> Vec<&str> {
        segment.split_terminator("\n\n").skip(1).collect()
    }

    #[test]
    fn cue_is_repeated_until_it_ends() {
        let mut all = CaptionCues::default();
        all.push(&caption("one"), 0, 0..0);
        all.push(&caption("two"), SECOND, 0..SECOND);
        let two = "00:00:11.000 --> 00:00:15.000\ntwo";
        assert_eq!(cues(&all.segment(0..2 * SECOND)), ["00:00:10.000 --> 00:00:11.000\none", two]);
        all.push(&caption(""), 3 * SECOND, 2 * SECOND..3 * SECOND);
        assert_eq!(cues(&all.segment(2 * SECOND..6 * SECOND)), [two]);
        let empty = "WEBVTT\nX-TIMESTAMP-MAP=MPEGTS:1440000,LOCAL:00:00:16.000\n\n";
        assert_eq!(all.segment(6 * SECOND..8 * SECOND), empty);
    }

    #[test]
    fn caption_that_is_over_is_shown_on_arrival() {
        let mut all = CaptionCues::default();
        all.push(&caption("late"), 0, 20 * SECOND..21 * SECOND);
        assert_eq!(cues(&all.segment(20 * SECOND..22 * SECOND)), ["00:00:31.000 --> 00:00:35.000\nlate"]);
    }

    #[test]
    fn text_cannot_add_a_cue_or_markup() {
        let mut all = CaptionCues::default();
        all.push(&caption("<b>&\r\n\n00:01.000 --> 00:02.000\n \nx"), 0, 0..0);
        let cue = "00:00:10.000 --> 00:00:14.000\n&lt;b&gt;&amp;\n00:01.000 --&gt; 00:02.000\nx";
        assert_eq!(cues(&all.segment(0..SECOND)), [cue]);
    }

    #[test]
    fn map_wraps_with_the_timestamps() {
        let day_and_a_half = 36 * 3_600 * SECOND;
        let segment = CaptionCues::default().segment(day_and_a_half..day_and_a_half + SECOND);
        assert!(segment.contains("MPEGTS:3074965408,LOCAL:36:00:10.000"), "{segment}");
    }
}
