//! Decides which footage a reader may rewind to. It finds shows in the recordings themselves, so all nodes agree
//! without sharing any state, and footage that cannot be listed only ever shortens a show.
//!
//! That needs dates that say when the footage arrived, which those of an uploaded file or a wrong clock do not. So the
//! recorder marks the runs whose dates [do](is_dated_live), and only those count.

use core::ops::Range;

use super::copies::PublisherId;
use super::run::SegmentSummary;

/// Begins the publisher id of a recorded filler. A random id has it once in four billion times.
const FILLER_MARK: &[u8; 4] = b"fill";

/// Ends the stream id of a run that belongs to a show. A random id has it once in 16 million times.
const SHOW_MARK: &[u8; 3] = b"air";

/// The longest time without footage within a show. It covers a silent publisher's timeout, its reconnect and a part.
/// It is no setting, because a higher value would join shows that have already been recorded.
const BREAK_MICROS: i64 = 30_000_000;

/// Footage belongs to a show only if its date is this close to its arrival. HLS sources arrive a segment at a time.
const DATE_ERROR_MICROS_MAX: u64 = 15_000_000;

/// A chunk leaves the playlist this long before it expires, because players load it some time after the playlist.
const UNLISTED_MICROS_MAX: i64 = 10_000_000;

/// The settings of a path that its readers may rewind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RewindRule {
    /// How far back they may go.
    pub length_micros: i64,
}

/// The footage of a session at one moment. Dates are in Unix time.
#[derive(Debug)]
pub struct RewindWindow<T> {
    /// The files of its show, in their original order. They may begin before `earliest_micros`.
    pub segments: Vec<T>,
    /// Nothing before this date may be served.
    pub earliest_micros: i64,
    /// Playlists begin with the first chunk from this date on.
    pub listed_from_micros: i64,
    /// Whether the show may still continue.
    pub is_live: bool,
}

/// Marks the id of a filler, whose footage belongs to no show.
pub fn filler_id(mut publisher: PublisherId) -> PublisherId {
    publisher[..FILLER_MARK.len()].copy_from_slice(FILLER_MARK);
    publisher
}

/// Marks the id of a run whose footage belongs to a show.
pub fn with_show_mark(mut stream: [u8; 16]) -> [u8; 16] {
    stream[16 - SHOW_MARK.len()..].copy_from_slice(SHOW_MARK);
    stream
}

/// Whether a frame's date tells well enough when it arrived. Both are in Unix time.
pub const fn is_dated_live(date_micros: i64, arrival_micros: i64) -> bool {
    date_micros.abs_diff(arrival_micros) <= DATE_ERROR_MICROS_MAX
}

impl RewindRule {
    /// Returns the date at which a new session begins, if a show is on. `segments` are those of the last `length_micros`.
    pub fn session_start<T: AsRef<SegmentSummary>>(self, segments: &[T], now_micros: i64) -> Option<i64> {
        let show = newest_show(segments)?;
        is_live(&show, now_micros).then(|| show.start.max(now_micros.saturating_sub(self.length_micros)))
    }

    /// Returns what a session may play, from the segments since its start.
    ///
    /// A viewer who is behind may finish a show that has ended. The next show ends the session.
    pub fn window<T: AsRef<SegmentSummary>>(
        self,
        mut segments: Vec<T>,
        session_start: i64,
        now_micros: i64,
    ) -> Option<RewindWindow<T>> {
        let show = newest_show(&segments)?;
        // The session may have begun in a short break, or in an original that a copy has replaced since.
        if show.start > session_start.saturating_add(BREAK_MICROS) || show.end <= session_start {
            return None;
        }
        segments.retain(|segment| is_of_a_show(segment.as_ref()) && segment.as_ref().start_micros >= show.start);
        let oldest = now_micros.saturating_sub(self.length_micros);
        let unlisted = UNLISTED_MICROS_MAX.min(self.length_micros / 4);
        Some(RewindWindow {
            segments,
            earliest_micros: session_start.max(oldest),
            listed_from_micros: session_start.max(oldest.saturating_add(unlisted)),
            is_live: is_live(&show, now_micros),
        })
    }
}

/// The same limit separates two shows, so one is over before the next can have any footage.
const fn is_live(show: &Range<i64>, now_micros: i64) -> bool {
    now_micros.saturating_sub(show.end) <= BREAK_MICROS
}

/// Returns the dates of the newest footage that has no break.
fn newest_show<T: AsRef<SegmentSummary>>(segments: &[T]) -> Option<Range<i64>> {
    let files = segments.iter().map(AsRef::as_ref).filter(|file| is_of_a_show(file));
    let mut dates = Vec::from_iter(files.map(|file| file.start_micros..file.end_micros()));
    dates.sort_by_key(|file| file.start);
    dates.into_iter().reduce(
        |show, next| {
            if is_live(&show, next.start) { show.start..show.end.max(next.end) } else { next }
        },
    )
}

/// A file without a link is MPEG-TS, whose tracks cannot be chosen, or is not Weft's.
fn is_of_a_show(file: &SegmentSummary) -> bool {
    file.link.is_some_and(|link| link.stream.ends_with(SHOW_MARK) && !link.stream.starts_with(FILLER_MARK))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mp4::SegmentLink;
    use crate::recording::stream_id;

    const SECOND: i64 = 1_000_000;
    const RULE: RewindRule = RewindRule { length_micros: 100 * SECOND };

    /// Parses files such as `0-60`, in seconds. `f` is a filler, `t` MPEG-TS, and `u` an upload, which has no mark.
    fn footage(text: &str) -> Vec<SegmentSummary> {
        let file = |word: &str| {
            let (start, end) = word.trim_start_matches(['f', 't', 'u']).split_once('-').unwrap();
            let start_micros = start.parse::<i64>().unwrap() * SECOND;
            let stream = match &word[..1] {
                "f" => with_show_mark(stream_id(filler_id([7; 8]), [0; 16])),
                "u" => stream_id([8; 8], [0; 16]),
                _ => with_show_mark(stream_id([7; 8], [0; 16])),
            };
            let link = SegmentLink { stream, number: 0, dts_micros: start_micros, wall_micros: 0 };
            SegmentSummary {
                file: word.to_owned(),
                start_micros,
                duration_micros: end.parse::<i64>().unwrap() * SECOND - start_micros,
                link: (!word.starts_with('t')).then_some(link),
                tracks_checksum: 0,
            }
        };
        text.split_whitespace().map(file).collect()
    }

    #[test]
    fn session_begins_within_the_present_show() {
        for (files, now, expected) in [
            ("", 50, None),
            ("10-50", 51, Some(10)),
            ("10-150", 151, Some(51)),
            ("10-20 50-60", 61, Some(10)),
            ("51-60 10-20", 61, Some(51)),
            ("10-40 12-14 70-80", 81, Some(10)),
            ("10-50", 80, Some(10)),
            ("10-50", 81, None),
            ("f0-10 10-20 f20-25 25-50", 51, Some(10)),
            ("10-20 f20-60 60-70", 71, Some(60)),
            ("10-20 f20-60", 61, None),
            ("t10-40 40-50", 51, Some(40)),
            ("u0-300 f2-290", 291, None),
            ("0-10 u10-300 280-290", 291, Some(280)),
        ] {
            let start = RULE.session_start(&footage(files), now * SECOND);
            assert_eq!(start, expected.map(|seconds| seconds * SECOND), "{files} at {now}");
        }
    }

    #[test]
    fn window_slides_until_the_next_show() {
        for (files, now, expected) in [
            ("20-50", 51, Some(("20-50", 20, 20, true))),
            ("20-30 f30-35 35-150", 151, Some(("20-30 35-150", 51, 61, true))),
            ("20-50 f50-90", 91, Some(("20-50", 20, 20, false))),
            ("20-50 85-90", 91, None),
            ("u0-30 u30-60 u60-90 20-90", 91, Some(("20-90", 20, 20, true))),
            // The node with the session's show is down, and another has an earlier one.
            ("0-4", 51, None),
        ] {
            let window = RULE.window(footage(files), 20 * SECOND, now * SECOND);
            let found = window.map(|window| {
                let names = Vec::from_iter(window.segments.iter().map(|it| it.file.as_str())).join(" ");
                (names, window.earliest_micros / SECOND, window.listed_from_micros / SECOND, window.is_live)
            });
            let expected = expected.map(|(names, earliest, listed, is_live)| (names.into(), earliest, listed, is_live));
            assert_eq!(found, expected, "{files} at {now}");
        }
    }
}
