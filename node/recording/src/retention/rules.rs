//! Decides every deletion by a rule, on a disk and in a second storage. Pure functions; times are microseconds.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use super::clock::ClockView;
use super::memory::RetentionMemory;

/// The keys that allow a deletion which earlier releases did not make.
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
    pub(super) retention: RetentionMemory,
}

/// The keys of the same names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct DeletionOptions {
    pub(super) deletes_oldest: bool,
    pub(super) deletes_before_upload: bool,
    pub(super) deletes_through_links: bool,
    /// Segments are dated by when they were written, because their names follow the publisher's clock.
    pub(super) uses_capture_time: bool,
}

/// The properties of a segment that decide its fate.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SegmentFacts {
    pub(super) date: i64,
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
    /// Nobody has asked for this footage, so it goes whatever the settings, and even before its upload.
    Fallback,
    Held,
    /// By `deleteOldest`.
    Oldest,
    /// By `recordDeleteBeforeUpload`, or because nothing will upload it.
    NotUploaded,
}

impl UploadRules {
    pub(super) const fn new(storage: String, retention: RetentionMemory) -> Self {
        Self { storage, until_micros: None, since_micros: None, is_abandoned: false, retention }
    }

    /// Whether footage of this date was recorded for the storage.
    pub(super) fn covers(&self, date: i64) -> bool {
        self.since_micros.is_none_or(|since| since <= date) && self.until_micros.is_none_or(|until| date < until)
    }
}

impl SeriesRules {
    /// Whether a segment of this date is young enough to stay, whatever else is known about it.
    pub(super) const fn is_young(&self, date: i64, clock: &ClockView) -> bool {
        clock.apparent_age(date) < self.retention.setting.after_micros
    }

    pub(super) fn judge(&self, segment: &SegmentFacts, clock: &ClockView) -> SegmentFate {
        match by_age(&self.retention, segment, clock) {
            _ if segment.is_pinned => SegmentFate::Keep,
            SegmentFate::Keep => SegmentFate::Keep,
            _ if !self.retention.setting.is_enforced => SegmentFate::NeedsKey(WHEN_OFF),
            _ if segment.is_linked && !self.options.deletes_through_links => SegmentFate::NeedsKey(THROUGH_LINKS),
            _ if self.awaits_upload(segment, clock) && self.is_abandoned() => {
                SegmentFate::Held(HoldCause::AbandonedUpload)
            }
            _ if self.awaits_upload(segment, clock) => SegmentFate::Keep,
            verdict => verdict,
        }
    }

    /// Returns `None` for a segment that stays even if recording stops for it.
    pub(super) fn eviction_rank(&self, segment: &SegmentFacts, clock: &ClockView) -> Option<EvictionRank> {
        let DeletionOptions { deletes_oldest, deletes_before_upload, deletes_through_links, .. } = self.options;
        // Such footage is held although nobody doubts that it is within its retention.
        let is_ordinary = || clock.is_misdated(segment.date) || self.retention.is_inherited(segment.date);
        match self.judge(segment, clock) {
            SegmentFate::Delete => Some(EvictionRank::Expired),
            _ if segment.is_fallback && !segment.is_pinned => Some(EvictionRank::Fallback),
            SegmentFate::Held(HoldCause::Clock | HoldCause::EarlierRetention) if !is_ordinary() => {
                Some(EvictionRank::Held)
            }
            _ if segment.is_pinned || !deletes_oldest || segment.is_linked && !deletes_through_links => None,
            _ if self.awaits_upload(segment, clock) => {
                (deletes_before_upload || self.is_abandoned()).then_some(EvictionRank::NotUploaded)
            }
            _ => Some(EvictionRank::Oldest),
        }
    }

    /// The dates of an object in the second storage.
    pub(super) fn stored_facts(&self, start: i64, uploaded: i64, is_misdated: bool, clock: &ClockView) -> SegmentFacts {
        let (date, misdated_as) = match (self.options.uses_capture_time, is_misdated) {
            (true, _) => (uploaded, None),
            // After jumps of the clock, the later date can be the older one.
            (false, true) => (std::cmp::min_by_key(uploaded.max(start), start, |date| clock.age(*date)), Some(start)),
            (false, false) => (start, None),
        };
        SegmentFacts { date, misdated_as, ..SegmentFacts::default() }
    }

    /// Whether a segment is too old for the second storage or was recorded without one, so that it is not uploaded.
    pub(super) fn is_past_storage(&self, date: i64, clock: &ClockView) -> bool {
        let segment = SegmentFacts { date, ..SegmentFacts::default() };
        self.upload.as_ref().is_none_or(|upload| {
            !upload.covers(date) || by_age(&upload.retention, &segment, clock) == SegmentFate::Delete
        })
    }

    fn is_abandoned(&self) -> bool {
        self.upload.as_ref().is_some_and(|upload| upload.is_abandoned)
    }

    pub(super) fn awaits_upload(&self, segment: &SegmentFacts, clock: &ClockView) -> bool {
        !segment.is_uploaded && !self.is_past_storage(segment.date, clock)
    }
}

/// Whether a file may replace another of the same segment. Whichever is shorter has been cut.
pub(crate) const fn may_replace(existing_bytes: u64, new_bytes: u64) -> bool {
    new_bytes > existing_bytes
}

/// Takes the segments to give up: at least `missing` bytes, and `wanted` if that takes no segment that awaits its
/// upload. Chooses none if all are too few. Each candidate has its rank, age and size.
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
    let is_needed = |candidate: &&T| {
        let (rank, _, bytes) = describe(candidate);
        let is_needed = freed < missing || freed < wanted && rank < EvictionRank::NotUploaded;
        freed += if is_needed { bytes } else { 0 };
        is_needed
    };
    let count = candidates.iter().take_while(is_needed).count();
    if freed >= missing { candidates.drain(..count).collect() } else { Vec::new() }
}

fn by_age(retention: &RetentionMemory, segment: &SegmentFacts, clock: &ClockView) -> SegmentFate {
    let (date, after) = (segment.date, retention.setting.after_micros);
    if clock.apparent_age(date) < after {
        return SegmentFate::Keep;
    }
    let promised = retention.promised_micros(date.min(segment.misdated_as.unwrap_or(date)));
    match clock.age(date) {
        age if age >= after.max(promised) => SegmentFate::Delete,
        age if age < after && clock.is_unset(date) => SegmentFate::Keep,
        _ if clock.apparent_age(date) < promised => SegmentFate::Held(HoldCause::EarlierRetention),
        _ => SegmentFate::Held(HoldCause::Clock),
    }
}
