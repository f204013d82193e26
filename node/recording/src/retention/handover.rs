//! Lets a segment keep its retention and its storage when it gets another date or moves to another node.

use std::io;
use std::sync::atomic::Ordering;

use serde::{Deserialize, Serialize};
use weft_base::clock::unix_micros;
use weft_proto::id::PathName;

use super::Retention;
use super::clock::ClockView;
use super::memory::Tier;
use super::notes::ConfigHistory;
use super::rules::{SeriesRules, UploadRules};
use crate::local::{LocalSegment, Series};

const HOUR: i64 = 3_600_000_000;
const DAY: i64 = 24 * HOUR;

/// A segment's retention rules and age before it moves. Times are microseconds.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SegmentTerms {
    /// `None` if nothing deletes it.
    pub(super) rules: Option<SeriesRules>,
    pub(super) date: i64,
    /// See [`ClockView::age`].
    pub(super) age: i64,
    /// See [`ClockView::is_misdated`].
    pub(super) is_misdated: bool,
}

impl SegmentTerms {
    /// Extends the rules of a series so that they keep the segment as long, and upload it. Its date moves by `shift`.
    pub(super) fn impose(&self, rules: &mut SeriesRules, shift: i64, clock: &ClockView) {
        let date = self.date.saturating_add(shift);
        // The other node may doubt its age. Whole days let many segments share a promise.
        let extra = clock.age(date).saturating_sub(self.age).saturating_add(DAY - HOUR).max(0) / DAY * DAY;
        let rules = rules.at_mut(date);
        let earlier = self.rules.as_ref().map(|rules| rules.at(self.date));
        rules.retention.take_over(earlier.map(|rules| &rules.retention), self.date, date, extra);
        if let Some(owed) = earlier.and_then(|rules| rules.upload.as_ref()).filter(|it| it.covers(self.date)) {
            let bounded = || UploadRules { since_micros: Some(date), until_micros: Some(date), ..owed.clone() };
            let upload = rules.upload.get_or_insert_with(bounded);
            upload.since_micros = upload.since_micros.map(|since| since.min(date));
            upload.until_micros = upload.until_micros.map(|until| until.max(date.saturating_add(1)));
            upload.retention.take_over(Some(&owed.retention), self.date, date, extra);
        }
    }
}

impl Retention {
    /// Returns `false` if any of a path's footage expires sooner in its storage than on this node's disks.
    pub(crate) fn storage_suffices(&self, path: &PathName) -> bool {
        let fresh = SeriesRules::fresh(&self.files.config.load(), path);
        let stored_micros = |rules: &SeriesRules| Some(rules.upload.as_ref()?.retention.setting.effective_micros());
        self.remembered(path).iter().flat_map(SeriesRules::all).chain(&fresh).all(|rules| {
            let local = rules.retention.kept_micros(i64::MIN);
            // The rules follow a change of the configuration only at the next survey.
            let stored = fresh.as_ref().and_then(stored_micros).or_else(|| stored_micros(rules));
            stored.is_none_or(|stored| stored >= local)
        })
    }

    pub(crate) fn terms_of(&self, series: &Series, local: &LocalSegment) -> SegmentTerms {
        let fresh = || SeriesRules::fresh(&self.files.config.load(), &series.path).filter(|_| series.is_current);
        let rules = self.rules_of(series, Clone::clone).or_else(fresh);
        let uses_capture_time = rules.as_ref().is_some_and(|rules| rules.options.uses_capture_time);
        let date = if uses_capture_time { unix_micros(local.modified) } else { local.listed_micros };
        let clock = self.timekeeper.read();
        SegmentTerms { rules, date, age: clock.age(date), is_misdated: clock.is_misdated(date) }
    }

    /// Saves a segment's terms, and then has `place` put it into a series. No survey runs in between. Blocks.
    pub(crate) fn admit(
        &self,
        series: &Series,
        terms: &SegmentTerms,
        shift: i64,
        place: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<()> {
        let mut state = self.surveys.lock();
        if terms.is_misdated {
            self.timekeeper.adopt(terms.date.saturating_add(shift), terms.age);
        }
        let config = &**self.files.config.load();
        let revision = self.revision.load(Ordering::Relaxed);
        let history = ConfigHistory { previous: config, config, revision, removed: &[] };
        let pattern = series.pattern();
        self.change_notes(&mut state, &series.place.root, |notes| {
            let noted = notes.paths.get(series.path.as_str()).and_then(|all| all.get(&pattern)).cloned();
            let fresh = || {
                Some(
                    notes
                        .apply((&series.path, &pattern), Tier::Disk, history, |config, path| {
                            series.is_place_of(config, path)
                        })?
                        .rules,
                )
            };
            if let Some(mut rules) = noted.or_else(fresh).or_else(|| terms.rules.clone()) {
                terms.impose(&mut rules, shift, &self.timekeeper.read());
                notes.paths.entry(series.path.to_string()).or_default().insert(pattern.clone(), rules);
            }
        })?;
        place()
    }
}
