//! The rules of RFC 8216bis ("RFC") and of Apple's HLS authoring specification ("Apple") for playlists. Performs no I/O.
//!
//! Rules on the timing of updates are not checked, because the load on the machine would decide them. A violation ends
//! with its details in brackets, so that the matrix can count the violations of each rule.

use std::collections::{BTreeMap, BTreeSet};

use super::playlist::{Attributes, Playlist, Segment, attributes, require_header, tag_values};

/// Durations are rounded in a playlist.
const ROUNDING: f64 = 0.001;

/// `hlsPartDuration`. The lower bound on parts stays with it when the part target rises, which departs from the RFC.
const PART_SECONDS: f64 = 0.2;

const SINGLE_TAGS: [&str; 6] =
    ["VERSION", "TARGETDURATION", "MEDIA-SEQUENCE", "DISCONTINUITY-SEQUENCE", "PART-INF", "SERVER-CONTROL"];

/// The circumstances that decide which rules apply.
#[derive(Clone, Copy, Debug, Default)]
pub struct Conditions {
    /// The client is one of Apple's players.
    pub is_native: bool,
    /// The feed has no long frames or pauses, and the client keeps up. Otherwise the targets of a low-latency playlist
    /// may rise, and it may have gaps.
    pub is_steady: bool,
    /// The node was partitioned, so it may turn its last segments into gaps.
    pub was_cut_off: bool,
    /// Requests go to several nodes, and one may lag behind another.
    pub has_several_nodes: bool,
}

/// Checks the playlists that one client gets, and remembers them.
#[derive(Debug, Default)]
pub struct PlaylistChecker {
    /// Which rules apply.
    pub conditions: Conditions,
    /// The last version of each media playlist. The first is the one that the others must match.
    last: BTreeMap<u64, Playlist>,
    /// The last version of each segment, by playlist and number.
    known: BTreeMap<(u64, u64), Segment>,
    broken: Vec<String>,
}

/// Records a violation unless the condition holds.
macro_rules! rule {
    ($checker:ident, $holds:expr, $($message:tt)+) => {{
        let holds: bool = $holds;
        if !holds {
            $checker.broken.push(format!($($message)+));
        }
    }};
}

impl PlaylistChecker {
    /// A checker that has seen no playlist.
    pub fn new(conditions: Conditions) -> Self {
        Self { conditions, ..Self::default() }
    }

    /// Returns the rules that a multivariant playlist breaks.
    pub fn multivariant(&mut self, text: &str) -> Vec<String> {
        self.broken.extend(require_header(text).err());
        self.check_single_tags(text);
        let lists = |tag| tag_values(text, tag).map(|value| attributes(value).unwrap_or_default()).collect::<Vec<_>>();
        let variants = lists("STREAM-INF");
        let renditions = lists("MEDIA");
        let has_target = tag_values(text, "TARGETDURATION").next().is_some();
        rule!(self, !variants.is_empty() && !has_target, "RFC 4.4.6: not a multivariant playlist");

        let mut names = BTreeSet::new();
        for rendition in &renditions {
            let name = ["TYPE", "GROUP-ID", "NAME"].map(|key| value_of(rendition, key));
            let is_unique = !name.contains(&"") && names.insert(name);
            rule!(self, is_unique, "RFC 4.4.6.1: a rendition needs a TYPE, a GROUP-ID and a unique NAME");
            let needs_language = self.conditions.is_native && name[0] != "VIDEO";
            rule!(
                self,
                !needs_language || rendition.contains_key("LANGUAGE"),
                "Apple 8.10: a rendition has no LANGUAGE"
            );
        }

        let mut lines = text.lines().filter(|line| !line.is_empty());
        for variant in &variants {
            lines.find(|line| line.starts_with("#EXT-X-STREAM-INF"));
            let has_uri = lines.clone().next().is_some_and(|line| !line.starts_with('#'));
            let has_bandwidth = value_of(variant, "BANDWIDTH").parse::<u64>().is_ok_and(|rate| rate > 0);
            rule!(self, has_bandwidth && has_uri, "RFC 4.4.6.2: a variant needs a BANDWIDTH and a URI");
            if let Some(group) = variant.get("AUDIO") {
                let is_known = names.iter().any(|name| name[..2] == ["AUDIO", group]);
                rule!(self, is_known, "RFC 4.4.6.2: a variant names an unknown audio group");
            }
            rule!(self, !value_of(variant, "CODECS").is_empty(), "RFC 4.4.6.2: a variant has no CODECS");
            for name in ["RESOLUTION", "AVERAGE-BANDWIDTH", "FRAME-RATE"] {
                rule!(
                    self,
                    !self.conditions.is_native || variant.contains_key(name),
                    "Apple 9: a variant has no {name}"
                );
            }
        }
        std::mem::take(&mut self.broken)
    }

    /// Returns the rules that a version of the media playlist `id` breaks, alone or beside the playlists before it.
    pub fn media(&mut self, id: u64, text: &str) -> Vec<String> {
        let list = match Playlist::try_parse(text) {
            Ok(list) => list,
            Err(error) => return vec![error],
        };
        self.check_single_tags(text);
        self.check_segments(&list);
        self.check_parts(&list);
        if self.conditions.is_native {
            self.check_native(&list);
        }
        if self.conditions.is_steady {
            self.check_steady(&list);
            self.check_steady_parts(&list);
        }
        if let Some(old) = self.last.remove(&id) {
            self.check_update(&old, &list);
        }
        for (number, segment) in (list.sequence..).zip(list.listed()) {
            let old = self.known.remove(&(id, number)).unwrap_or_else(|| segment.clone());
            self.check_same_segment(number, &old, segment);
            // A node that lags may list a segment as incomplete again.
            let newest = if segment.uri.is_empty() && !old.uri.is_empty() { old } else { segment.clone() };
            self.known.insert((id, number), newest);
        }
        if let Some(first) = self.last.get(&0).cloned() {
            self.check_siblings(&first, &list);
        }
        self.last.insert(id, list);
        std::mem::take(&mut self.broken)
    }

    /// The last version of a segment of the media playlist `id`, if it was complete.
    pub(super) fn known_segment(&self, id: u64, number: u64) -> Option<&Segment> {
        self.known.get(&(id, number)).filter(|segment| !segment.uri.is_empty())
    }

    /// How much a bound on durations may be missed by.
    const fn tolerance(&self) -> f64 {
        if self.conditions.is_steady { 0.0 } else { ROUNDING }
    }

    fn check_single_tags(&mut self, text: &str) {
        for tag in SINGLE_TAGS {
            rule!(self, tag_values(text, tag).count() <= 1, "RFC 4.4: EXT-X-{tag} is repeated");
        }
    }

    fn check_segments(&mut self, list: &Playlist) {
        let target = list.target as f64;
        rule!(self, list.target >= 1, "RFC 4.4.3.1: the target duration is not a positive integer");
        rule!(self, !list.has("MAP") || list.version >= 6, "RFC 8: EXT-X-MAP needs version 6");
        for segment in &list.segments {
            let uri = &segment.uri;
            rule!(self, segment.duration.is_some(), "RFC 4.4.4.1: a segment has no EXTINF [{uri}]");
            rule!(
                self,
                segment.seconds().round() <= target,
                "RFC 4.4.3.1: a segment exceeds the target duration [{uri}]"
            );
        }
        for (name, factor) in [("HOLD-BACK", 3.0), ("CAN-SKIP-UNTIL", 6.0)] {
            let is_long_enough = !list.control.contains_key(name) || control(list, name) >= factor * target;
            rule!(self, is_long_enough, "RFC 4.4.3.8: {name} is under {factor} target durations");
        }
    }

    fn check_parts(&mut self, list: &Playlist) {
        let Some(target) = list.part_target.filter(|target| *target > 0.0) else {
            rule!(self, !list.has("PART") && !list.has("PART-INF"), "RFC 4.4.3.7: parts without a part target");
            return;
        };
        let tolerance = self.tolerance();
        let hold_back = control(list, "PART-HOLD-BACK");
        rule!(self, hold_back + tolerance >= 2.0 * target, "RFC 4.4.3.8: PART-HOLD-BACK is under two part targets");
        for segment in list.listed() {
            for part in &segment.parts {
                rule!(
                    self,
                    part.duration <= target + tolerance,
                    "RFC 4.4.4.9: a part exceeds the part target [{part:?}]"
                );
            }
            for (part, following) in segment.parts.iter().zip(segment.parts.iter().skip(1)) {
                let is_exempt = part.independent || part.gap || following.gap;
                let is_long_enough = part.duration + ROUNDING >= 0.85 * target.min(PART_SECONDS);
                rule!(
                    self,
                    is_exempt || is_long_enough,
                    "RFC 4.4.4.9: a part is under 85% of the part target [{part:?}]"
                );
            }
        }
    }

    fn check_native(&mut self, list: &Playlist) {
        let has_parts = ["PART", "PART-INF", "PRELOAD-HINT"].iter().any(|tag| list.has(tag));
        rule!(self, !has_parts, "a native player got parts");
        rule!(self, list.segments.len() >= 6, "Apple 8.11: fewer than six segments");
        rule!(self, list.has("PROGRAM-DATE-TIME"), "Apple 8.4: no EXT-X-PROGRAM-DATE-TIME");
    }

    fn check_steady(&mut self, list: &Playlist) {
        rule!(self, !list.segments.is_empty(), "a playlist has no segments");
        for segment in &list.segments {
            let uri = &segment.uri;
            rule!(self, segment.seconds() > 0.0, "a segment is empty [{uri}]");
            rule!(self, !segment.gap || self.conditions.was_cut_off, "a segment is a gap [{uri}]");
        }
        // Without a discontinuity, each segment must start when the previous one ends.
        for pair in list.segments.windows(2).filter(|pair| !pair[1].discontinuity) {
            let uri = &pair[1].uri;
            let (Some(first), Some(second)) = (milliseconds_of_day(&pair[0]), milliseconds_of_day(&pair[1])) else {
                self.broken.push(format!("a segment has no date in UTC [{uri} or the one before]"));
                continue;
            };
            let is_midnight = second < first;
            let jump = second - first - pair[0].seconds() * 1_000.0;
            rule!(self, is_midnight || jump.abs() < 2.0, "the date jumps [by {jump:.1} ms before {uri}]");
        }
    }

    fn check_steady_parts(&mut self, list: &Playlist) {
        let Some(target) = list.part_target else { return };
        rule!(self, value_of(&list.control, "CAN-BLOCK-RELOAD") == "YES", "parts without blocking reloads");
        rule!(self, list.control.contains_key("CAN-SKIP-UNTIL"), "parts without delta updates");
        rule!(self, list.has("PRELOAD-HINT"), "parts without a preload hint");
        for segment in list.segments.iter().filter(|segment| !segment.gap) {
            let Some((_, full)) = segment.parts.split_last() else { continue };
            let uri = &segment.uri;
            let are_full = full.iter().all(|part| part.duration >= 0.85 * target);
            rule!(self, are_full, "RFC 4.4.4.9: a part of a steady feed is under 85% of the part target [{uri}]");
            rule!(self, segment.parts.iter().all(|part| !part.gap), "a part is a gap [{uri}]");
            let can_start = segment.parts[0].independent || !list.has("INDEPENDENT-SEGMENTS");
            rule!(self, can_start, "RFC 4.4.2.1: decoding cannot start with a segment [{uri}]");
            let sum: f64 = segment.parts.iter().map(|part| part.duration).sum();
            rule!(self, (sum - segment.seconds()).abs() < ROUNDING, "the parts do not add up to their segment [{uri}]");
        }
    }

    fn check_update(&mut self, old: &Playlist, new: &Playlist) {
        let Conditions { is_native, is_steady, has_several_nodes, .. } = self.conditions;
        let step = format!("from {} to {}", old.sequence, new.sequence);
        rule!(self, new.sequence >= old.sequence, "RFC 6.2.2: the media sequence went back [{step}]");
        rule!(self, !is_steady || new.sequence <= old.end() + 1, "segments were skipped [{step}]");
        rule!(self, has_several_nodes || new.end() >= old.end(), "RFC 6.2.1: a segment was removed from the end");
        if new.sequence > old.sequence && (is_steady || !new.has("ENDLIST")) {
            let seconds: f64 = new.segments.iter().map(Segment::seconds).sum();
            let is_long_enough = seconds + self.tolerance() >= 3.0 * new.target as f64;
            rule!(self, is_long_enough, "RFC 6.2.2: a removal left less than three target durations [{seconds} s]");
        }
        rule!(self, !old.has("ENDLIST") || new.text == old.text, "RFC 6.2.1: the playlist changed after its end");
        if is_native || is_steady {
            rule!(self, new.target == old.target, "RFC 6.2.1: the target duration changed");
        }
        if is_native {
            let is_same = new.part_target == old.part_target && new.control == old.control;
            rule!(self, is_same, "RFC 6.2.1: the part target or the server control changed");
        }
    }

    fn check_same_segment(&mut self, number: u64, old: &Segment, new: &Segment) {
        let Conditions { was_cut_off, has_several_nodes, .. } = self.conditions;
        let are_complete = !old.uri.is_empty() && !new.uri.is_empty();
        // Such a node may withdraw the incomplete segment, and another node may have less of it.
        let has_stable_parts = !was_cut_off && !has_several_nodes;
        let differ = |old: &Option<String>, new: &Option<String>| old.is_some() && new.is_some() && old != new;
        let changes = [
            ("discontinuity number", (are_complete || has_stable_parts) && old.timeline != new.timeline),
            ("uri", are_complete && old.uri != new.uri),
            ("duration", are_complete && old.duration != new.duration),
            ("gap", are_complete && !was_cut_off && old.gap != new.gap),
            ("map", are_complete && differ(&old.map, &new.map)),
            ("date", are_complete && differ(&old.date, &new.date)),
            ("parts", has_stable_parts && !new.parts.is_empty() && !new.parts.starts_with(&old.parts)),
        ];
        for (name, has_changed) in changes {
            rule!(self, !has_changed, "RFC 6.2.1: a segment's {name} changed [{number}]");
        }
    }

    fn check_siblings(&mut self, first: &Playlist, other: &Playlist) {
        if self.conditions.is_native {
            rule!(self, first.target == other.target, "RFC 6.2.4: the playlists have different target durations");
        }
        for segment in other.segments.iter().filter(|segment| segment.date.is_some()) {
            let matching = first.segments.iter().rfind(|candidate| candidate.date == segment.date);
            let is_same = matching.is_none_or(|matching| matching.timeline == segment.timeline);
            rule!(self, is_same, "RFC 6.2.4: matching content has different discontinuity numbers");
        }
    }
}

fn value_of<'a>(attributes: &'a Attributes, name: &str) -> &'a str {
    attributes.get(name).map_or("", String::as_str)
}

/// A duration of `EXT-X-SERVER-CONTROL`, or 0.
fn control(list: &Playlist, name: &str) -> f64 {
    value_of(&list.control, name).parse().unwrap_or(0.0)
}

fn milliseconds_of_day(segment: &Segment) -> Option<f64> {
    let time = segment.date.as_ref()?.split_once('T')?.1.strip_suffix('Z')?;
    let seconds = time.split(':').try_fold(0.0, |sum, field| Some(sum * 60.0 + field.parse::<f64>().ok()?))?;
    Some((seconds * 1_000.0).round())
}

#[cfg(test)]
#[path = "rules_test.rs"]
mod tests;
