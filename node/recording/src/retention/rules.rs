//! Decides every deletion by a rule, on a disk and in a second storage. Pure functions; times are microseconds.
//!
//! 1. **Age.** Footage goes when the end of its segment is older than its [retention](super::memory).
//! 2. **Space.** Expired footage goes first, and then the oldest that may go.
//! 3. **Uploads.** A file waits for its upload. For space, only a storage that has worked and is not forgotten counts.

use std::cmp::Reverse;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use weft_proto::id::PathName;

use super::clock::ClockView;
use super::memory::{FOREVER, RetentionMemory};
use crate::limits::SEGMENT_MICROS_MAX;

/// The keys that allow further deletions. They are off by default, so that an upgrade deletes no footage.
pub(super) const WHEN_OFF: &str = "recordDeleteWhenOff";
pub(super) const THROUGH_LINKS: &str = "recordDeleteThroughLinks";

/// The settings for the segments of one path in one place. They are stored beside the segments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SeriesRules {
    pub(super) retention: RetentionMemory,
    /// The second storage that must have a file before it is deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) upload: Option<UploadRules>,
    #[serde(flatten)]
    pub(super) options: DeletionOptions,
    /// The path records elsewhere, and these rules have kept up with it. Unset in notes from before 0.5.0.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_in_step: bool,
    /// The footage that follows another path, oldest first. The fields above apply to the rest.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) renamed: Vec<RenamedFootage>,
    /// The [last rename](weft_config::Paths::last_rename) that these rules have followed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) last_rename: Option<i64>,
}

/// Footage whose path has been renamed. Its old name may be in use again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RenamedFootage {
    /// It is the footage before this date.
    pub(super) before_micros: i64,
    /// The dates between the rename and the footage of a clock that was ahead. They are a later camera's.
    #[serde(default, skip_serializing_if = "Range::is_empty")]
    pub(super) vacant_micros: Range<i64>,
    pub(super) to: String,
    pub(super) rules: SeriesRules,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct UploadRules {
    /// The storage's identity.
    pub(super) storage: String,
    /// Set if the path no longer has a storage. Only the footage before this date is still uploaded.
    #[serde(default, rename = "untilMicros", skip_serializing_if = "Option::is_none")]
    pub(super) until_micros: Option<i64>,
    /// The other bound, which leaves out what a slow clock records later.
    #[serde(default, rename = "sinceMicros", skip_serializing_if = "Option::is_none")]
    pub(super) since_micros: Option<i64>,
    /// The storage is forgotten, or the path has left this edge's scope. The backlog is then held, so that it can be released.
    #[serde(skip)]
    pub(super) is_abandoned: bool,
    /// The storage is forgotten, or has never confirmed a file and may be a typing error.
    #[serde(skip)]
    pub(super) is_unproven: bool,
    pub(super) retention: RetentionMemory,
}

/// The keys of the same names. The stored values count only for footage that has no path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct DeletionOptions {
    pub(super) deletes_oldest: bool,
    pub(super) deletes_before_upload: bool,
    pub(super) deletes_through_links: bool,
    /// Segments are dated by when they were written, because the publisher's clock has named some of them.
    pub(super) uses_capture_time: bool,
}

/// The properties of a segment that decide its fate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SegmentFacts {
    pub(super) date: i64,
    /// The time from its date to its end.
    pub(super) length: i64,
    /// The date that a slow clock gave it, if it ages by another. Promises for either date cover it.
    pub(super) misdated_as: Option<i64>,
    /// It is protected, or being written.
    pub(super) is_pinned: bool,
    pub(super) is_linked: bool,
    /// It was recorded only because its camera's events were down.
    pub(super) is_fallback: bool,
    /// The second storage has confirmed it.
    pub(super) is_uploaded: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SegmentFate {
    Keep,
    /// It has expired, but stays until this key is set.
    NeedsKey(&'static str),
    Held(HoldCause),
    Delete,
}

/// The reason why footage stays that the present setting and the wall clock would delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum HoldCause {
    Clock,
    EarlierRetention,
    AbandonedUpload,
}

/// The order in which segments are given up at `recordMinFree`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum EvictionRank {
    Expired,
    Oldest,
}

impl UploadRules {
    pub(super) const fn new(storage: String, retention: RetentionMemory) -> Self {
        Self { storage, until_micros: None, since_micros: None, is_abandoned: false, is_unproven: false, retention }
    }

    /// Whether footage of this date was recorded for the storage.
    pub(super) fn covers(&self, date: i64) -> bool {
        self.since_micros.is_none_or(|since| since <= date) && self.until_micros.is_none_or(|until| date < until)
    }
}

impl SeriesRules {
    pub(super) const fn new(retention: RetentionMemory, options: DeletionOptions) -> Self {
        Self { retention, upload: None, options, is_in_step: false, renamed: Vec::new(), last_rename: None }
    }

    /// The rules for the footage of a date.
    pub(super) fn at(&self, date: i64) -> &Self {
        self.renamed_at(date).map_or(self, |index| &self.renamed[index].rules)
    }

    pub(super) fn at_mut(&mut self, date: i64) -> &mut Self {
        match self.renamed_at(date) {
            Some(index) => &mut self.renamed[index].rules,
            None => self,
        }
    }

    /// The path whose settings the footage of a date follows, if it was recorded under `name`.
    pub(super) fn followed_path(&self, name: &PathName, date: i64) -> PathName {
        let renamed = self.renamed_at(date).and_then(|index| PathName::new(&self.renamed[index].to).ok());
        renamed.unwrap_or_else(|| name.clone())
    }

    /// The rules for all dates, the newest first.
    pub(super) fn all(&self) -> impl Iterator<Item = &Self> {
        [self].into_iter().chain(self.renamed.iter().rev().map(|footage| &footage.rules))
    }

    fn renamed_at(&self, date: i64) -> Option<usize> {
        self.renamed.iter().position(|footage| date < footage.before_micros && !footage.vacant_micros.contains(&date))
    }

    /// Whether a segment of this date is young enough to stay, whatever else is known about it.
    pub(super) const fn is_young(&self, date: i64, clock: &ClockView) -> bool {
        clock.apparent_age(date) < self.retention.setting.after_micros
    }

    pub(super) fn judge(&self, segment: &SegmentFacts, clock: &ClockView) -> SegmentFate {
        match by_age(&self.retention, segment, clock) {
            _ if segment.is_pinned => SegmentFate::Keep,
            SegmentFate::Keep => SegmentFate::Keep,
            _ if !self.retention.setting.is_enforced => SegmentFate::NeedsKey(WHEN_OFF),
            _ if self.is_behind_link(segment) => SegmentFate::NeedsKey(THROUGH_LINKS),
            _ if self.awaits_upload(segment, clock) && self.is_abandoned() => {
                SegmentFate::Held(HoldCause::AbandonedUpload)
            }
            _ if self.awaits_upload(segment, clock) => SegmentFate::Keep,
            verdict => verdict,
        }
    }

    /// Returns `None` for a segment that stays even if recording stops for it.
    pub(super) fn eviction_rank(&self, segment: &SegmentFacts, clock: &ClockView) -> Option<EvictionRank> {
        let DeletionOptions { deletes_oldest, deletes_before_upload, .. } = self.options;
        let is_bound = self.is_bound_by_upload(segment, clock);
        let may_go = match self.judge(&SegmentFacts { is_uploaded: !is_bound, ..*segment }, clock) {
            SegmentFate::Delete => return Some(EvictionRank::Expired),
            // Unless its date or its retention is certain, it is held only as a precaution.
            SegmentFate::Held(_)
                if !is_bound && !clock.is_misdated(segment.date) && !self.retention.is_firm(segment.date) =>
            {
                true
            }
            _ if segment.is_pinned => false,
            _ if deletes_oldest => {
                !self.is_behind_link(segment) && (!is_bound || deletes_before_upload || self.is_abandoned())
            }
            // Nobody has asked for fallback footage, so it must not stop a recording.
            _ => segment.is_fallback,
        };
        may_go.then_some(EvictionRank::Oldest)
    }

    /// The time until a segment's space becomes available, if nothing changes. It may be [`FOREVER`].
    pub(super) fn occupied_micros(&self, segment: &SegmentFacts, clock: &ClockView) -> i64 {
        let kept = self.retention.kept_micros(segment.date);
        if self.eviction_rank(segment, clock).is_some() {
            0
        } else if segment.is_pinned || self.is_behind_link(segment) || self.is_bound_by_upload(segment, clock) {
            FOREVER
        } else {
            kept.saturating_sub(clock.age(segment.date)).max(0)
        }
    }

    /// The dates of an object in the second storage.
    pub(super) fn stored_facts(
        &self,
        (start, length): (i64, i64),
        uploaded: i64,
        is_misdated: bool,
        clock: &ClockView,
    ) -> SegmentFacts {
        let (date, misdated_as) = match (self.options.uses_capture_time, is_misdated) {
            (true, _) => (uploaded, None),
            // After jumps of the clock, the later date can be the older one.
            (false, true) => (std::cmp::min_by_key(uploaded.max(start), start, |date| clock.age(*date)), Some(start)),
            (false, false) => (start, None),
        };
        // An upload follows the end of its segment.
        let length = if date == start { length } else { 0 };
        SegmentFacts { date, length, misdated_as, ..SegmentFacts::default() }
    }

    /// Whether a segment is too old for the second storage or was recorded without one, so that it is not uploaded.
    pub(super) fn is_past_storage(&self, segment: &SegmentFacts, clock: &ClockView) -> bool {
        self.fate_in_storage(segment, clock) == SegmentFate::Delete
    }

    /// The fate that a local segment would have in the second storage.
    pub(super) fn fate_in_storage(&self, segment: &SegmentFacts, clock: &ClockView) -> SegmentFate {
        let upload = self.upload.as_ref().filter(|upload| upload.covers(segment.date));
        upload.map_or(SegmentFate::Delete, |upload| by_age(&upload.retention, segment, clock))
    }

    /// Whether the fate of a segment depends on its length, which takes a read to find out.
    pub(super) fn needs_length(&self, segment: &SegmentFacts, clock: &ClockView) -> bool {
        let [shortest, longest] = [0, SEGMENT_MICROS_MAX].map(|length| {
            let segment = SegmentFacts { length, ..*segment };
            (self.judge(&segment, clock), self.fate_in_storage(&segment, clock))
        });
        shortest != longest
    }

    const fn is_behind_link(&self, segment: &SegmentFacts) -> bool {
        segment.is_linked && !self.options.deletes_through_links
    }

    fn is_bound_by_upload(&self, segment: &SegmentFacts, clock: &ClockView) -> bool {
        let binds = self.upload.as_ref().is_some_and(|upload| !upload.is_unproven);
        binds && self.awaits_upload(segment, clock)
    }

    fn is_abandoned(&self) -> bool {
        self.upload.as_ref().is_some_and(|upload| upload.is_abandoned)
    }

    pub(super) fn awaits_upload(&self, segment: &SegmentFacts, clock: &ClockView) -> bool {
        !segment.is_uploaded && !self.is_past_storage(segment, clock)
    }
}

/// Whether a file may replace another of the same segment. Whichever is shorter has been cut.
pub(crate) const fn may_replace(existing_bytes: u64, new_bytes: u64) -> bool {
    new_bytes > existing_bytes
}

/// Takes the segments to give up: `wanted` bytes if there are that many, and none if there are fewer than `missing`.
/// Each candidate has its rank, age and size.
pub(super) fn choose_evictions<T>(
    candidates: &mut Vec<T>,
    describe: impl Fn(&T) -> (EvictionRank, i64, u64),
    missing: u64,
    wanted: u64,
) -> Vec<T> {
    candidates.sort_by_key(|candidate| {
        let (rank, age, _) = describe(candidate);
        (rank, Reverse(age))
    });
    let mut freed = 0;
    let mut count = 0;
    while freed < wanted && count < candidates.len() {
        freed += describe(&candidates[count]).2;
        count += 1;
    }
    if freed >= missing { candidates.drain(..count).collect() } else { Vec::new() }
}

fn by_age(retention: &RetentionMemory, segment: &SegmentFacts, clock: &ClockView) -> SegmentFate {
    let date = segment.date;
    let after = retention.setting.after_micros;
    let apparent_age = clock.apparent_age(date).saturating_sub(segment.length);
    if apparent_age < after {
        return SegmentFate::Keep;
    }
    let promised = retention.promised_micros(date.min(segment.misdated_as.unwrap_or(date)));
    match clock.age(date).saturating_sub(segment.length) {
        age if age >= after.max(promised) => SegmentFate::Delete,
        age if age < after && clock.is_unset(date) => SegmentFate::Keep,
        _ if apparent_age < promised => SegmentFate::Held(HoldCause::EarlierRetention),
        _ => SegmentFate::Held(HoldCause::Clock),
    }
}
