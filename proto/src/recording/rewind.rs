//! Decides which footage a reader may rewind to. It finds shows in the recordings themselves, so all nodes agree
//! without sharing any state, and footage that cannot be listed only ever shortens a show.

use std::collections::BTreeMap;

use super::copies::PublisherId;
use super::run::SegmentSummary;

/// Begins the publisher id of a recorded filler. A random id has it once in four billion times.
const FILLER_MARK: &[u8; 4] = b"fill";

/// A chunk leaves the playlist this long before it expires, because players load it some time after the playlist.
const UNLISTED_MICROS_MAX: i64 = 10_000_000;

/// The settings of a path that its readers may rewind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RewindRule {
    /// How far back they may go.
    pub length_micros: i64,
    /// The longest time without footage within a show.
    pub break_micros: i64,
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

/// Consecutive footage. Dates are in Unix time.
struct Show {
    start: i64,
    end: i64,
    /// The date of path time zero in its last file.
    zero: i64,
    publishers: Vec<PublisherId>,
}

/// Marks the id of a filler, whose footage belongs to no show.
pub fn filler_id(mut publisher: PublisherId) -> PublisherId {
    publisher[..FILLER_MARK.len()].copy_from_slice(FILLER_MARK);
    publisher
}

impl RewindRule {
    /// Returns the date at which a new session begins, if a show is on. `segments` are those of the last `length_micros`.
    pub fn session_start<T: AsRef<SegmentSummary>>(self, segments: &[T], now_micros: i64) -> Option<i64> {
        let show = self.newest_show(segments, now_micros)?;
        self.is_live(&show, now_micros).then(|| show.start.max(now_micros.saturating_sub(self.length_micros)))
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
        let show = self.newest_show(&segments, now_micros)?;
        // The session may have begun in a short break, or in an original that a copy has replaced since.
        if show.start > session_start.saturating_add(self.break_micros) || show.end <= session_start {
            return None;
        }
        segments.retain(|segment| show.includes(segment.as_ref()));
        let oldest = now_micros.saturating_sub(self.length_micros);
        let unlisted = UNLISTED_MICROS_MAX.min(self.length_micros / 4);
        Some(RewindWindow {
            segments,
            earliest_micros: session_start.max(oldest),
            listed_from_micros: session_start.max(oldest.saturating_add(unlisted)),
            is_live: self.is_live(&show, now_micros),
        })
    }

    /// The same limit separates two shows, so one is over before the next can have any footage.
    const fn is_live(self, show: &Show, now_micros: i64) -> bool {
        now_micros.saturating_sub(show.end) <= self.break_micros
    }

    fn newest_show<T: AsRef<SegmentSummary>>(self, segments: &[T], now_micros: i64) -> Option<Show> {
        let mut by_publisher = BTreeMap::<PublisherId, Vec<Show>>::new();
        for footage in segments.iter().filter_map(|segment| Show::of_file(segment.as_ref())) {
            by_publisher.entry(footage.publishers[0]).or_default().push(footage);
        }
        // A publisher that is faster than real time has files that are dated after the start of the next one. So files
        // are ordered by their publisher first, and those from the future belong to no show.
        let latest = now_micros.saturating_add(self.break_micros);
        let mut publishers = Vec::from_iter(by_publisher.into_values());
        publishers.retain(|files| files.iter().all(|file| file.end <= latest));
        publishers.iter_mut().for_each(|files| files.sort_by_key(|file| file.start));
        publishers.sort_by_key(|files| files[0].start);
        publishers.into_iter().flatten().reduce(|show, next| self.follow(show, next))
    }

    /// Returns the show that `next` belongs to.
    fn follow(self, mut show: Show, next: Show) -> Show {
        let gap = next.start.saturating_sub(show.end);
        // An owner that is cut off may overlap its successor for long, but they agree on the dates of their frames.
        let is_misdated = gap < -self.break_micros && next.zero.abs_diff(show.zero) > self.break_micros.unsigned_abs();
        if gap > self.break_micros || is_misdated {
            return next;
        }
        show.end = show.end.max(next.end);
        show.zero = next.zero;
        show.publishers.extend(next.publishers);
        show.publishers.dedup();
        show
    }
}

impl Show {
    /// Returns `None` for a filler. A file without a link is MPEG-TS, whose tracks cannot be chosen, or is not Weft's.
    fn of_file(segment: &SegmentSummary) -> Option<Self> {
        let publisher = segment.publisher().filter(|id| !id.starts_with(FILLER_MARK))?;
        let zero = segment.start_micros.saturating_sub(segment.link?.dts_micros);
        Some(Self { start: segment.start_micros, end: segment.end_micros(), zero, publishers: vec![publisher] })
    }

    fn includes(&self, segment: &SegmentSummary) -> bool {
        segment.start_micros >= self.start && segment.publisher().is_some_and(|id| self.publishers.contains(&id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mp4::SegmentLink;
    use crate::recording::stream_id;

    const SECOND: i64 = 1_000_000;
    const RULE: RewindRule = RewindRule { length_micros: 100 * SECOND, break_micros: 15 * SECOND };

    /// Parses files such as `0-60`, in seconds. `f` marks a filler, `t` MPEG-TS, `s` a successor at a takeover, and `n` a
    /// publisher with a new path time.
    fn footage(text: &str) -> Vec<SegmentSummary> {
        let file = |word: &str| {
            let (start, end) = word.trim_start_matches(['f', 't', 's', 'n']).split_once('-').unwrap();
            let start_micros = start.parse::<i64>().unwrap() * SECOND;
            let (publisher, dts_micros) = match &word[..1] {
                "f" => (filler_id([7; 8]), start_micros),
                "s" => ([8; 8], start_micros),
                "n" => ([9; 8], 0),
                _ => ([7; 8], start_micros),
            };
            let link = SegmentLink { stream: stream_id(publisher, [0; 16]), number: 0, dts_micros, wall_micros: 0 };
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
            ("10-20 35-50", 51, Some(10)),
            ("36-50 10-20", 51, Some(36)),
            ("10-40 12-14 50-60", 61, Some(10)),
            ("10-50", 65, Some(10)),
            ("10-50", 66, None),
            ("f0-10 10-20 f20-25 25-50", 51, Some(10)),
            ("10-20 f20-40 40-50", 51, Some(40)),
            ("10-20 f20-50", 51, None),
            ("t10-40 40-50", 51, Some(40)),
            ("10-90 s30-90", 91, Some(10)),
            // The first publisher has sent 300 s at once.
            ("0-300", 60, None),
            ("0-100 100-200 200-300 n80-90", 91, Some(80)),
            ("0-300 n80-290", 291, Some(191)),
        ] {
            let start = RULE.session_start(&footage(files), now * SECOND);
            assert_eq!(start, expected.map(|seconds| seconds * SECOND), "{files} at {now}");
        }
    }

    #[test]
    fn window_slides_until_the_next_show() {
        for (files, now, expected) in [
            ("0-4 20-50", 51, Some(("20-50", 20, 20, true))),
            ("20-30 f30-35 35-150", 151, Some(("20-30 35-150", 51, 61, true))),
            ("20-50 f50-90", 91, Some(("20-50", 20, 20, false))),
            ("20-50 80-90", 91, None),
            ("0-30 30-60 60-90 n20-90", 91, Some(("n20-90", 20, 20, true))),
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
