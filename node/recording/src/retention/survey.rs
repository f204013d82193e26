//! Runs [scans](super::scan) of this node's disks, and keeps the [notes](super::notes) up to date. Blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use weft_base::json;
use weft_config::Config;

use super::Retention;
use super::clock::ClockView;
use super::findings::RoundFindings;
use super::layouts::noted_layouts;
use super::memory::Tier;
use super::note_files::forget_empty;
use super::notes::{ConfigHistory, RetentionNotes};
use super::scan::{Candidate, DiskScan, ScanGoal, ScanResult, ScannedSeries};
use crate::files::NOTES_FILE;
use crate::files::zone::ZONE_ERROR_MICROS_MAX;
use crate::local::{Places, Series, is_protected};
use crate::problems::DISKS;

impl Retention {
    /// Returns the segments that may be deleted, and the configuration by which they were judged.
    pub(super) fn survey(&self, clock: &ClockView, goal: ScanGoal<'_>) -> (Vec<Candidate>, RoundFindings, Arc<Config>) {
        let mut state = self.surveys.lock();
        let begun = Instant::now();
        let removed = &self.take_removed(Tier::Disk);
        let revision = self.revision.load(Ordering::Relaxed);
        let config = self.files.config.load_full();
        let previous = std::mem::replace(&mut state.previous, config.clone());
        let history = ConfigHistory { previous: &previous, config: &config, revision, removed };
        let mut places = self.places_since(&previous, &config);
        let stored = self.read_notes(&places, &mut state);
        let notes = state.notes();
        let layouts = noted_layouts(&places, &notes);
        if std::mem::replace(&mut *self.files.noted_layouts.lock(), layouts.clone()) != layouts {
            places = self.files.current_places(&config);
        }
        self.publish_noted(&places, &notes, Some(&previous));
        self.publish_unnoted();
        self.timekeeper.restore(notes.values().flat_map(|notes| &notes.slow_intervals));
        let slow_intervals: Vec<_> = self.timekeeper.read().log.slow_intervals().collect();

        let proven = self.proven_storages();
        let scan = DiskScan { retention: self, places: &places, clock, history, planned: None, notes, proven };
        let ScanResult { candidates, findings, series: all, mut notes } = scan.run(goal);

        for ScannedSeries { series, oldest, newest, first_ahead, .. } in &all {
            let horizon = clock.now().max(newest.saturating_add(1));
            let notes = notes.entry(series.place.root.clone()).or_default();
            let oldest = oldest.saturating_sub(ZONE_ERROR_MICROS_MAX);
            let vacant = first_ahead.map_or(0..0, |first| clock.now()..first);
            notes.settle((&series.path, &series.pattern()), oldest, horizon, vacant);
        }
        let found: Vec<&Series> = all.iter().map(|scanned| &*scanned.series).collect();
        let is_complete = self.report_unreadable();
        for (root, mut notes) in notes {
            if let ScanGoal::Expired(Some(release)) = goal {
                release.apply(&mut notes);
            }
            if is_complete {
                forget_empty(&mut notes, &root, &places, &found);
            }
            // A node without any must not remove those of another that shares the folder.
            if !slow_intervals.is_empty() {
                notes.slow_intervals.clone_from(&slow_intervals);
            }
            notes.markers = self.files.memory.read(|known| known.markers.clone());
            let is_saved =
                stored.get(&root).is_some_and(|stored| self.save_notes(&root, &notes, stored.as_ref(), &config));
            notes.is_lost &= !is_saved;
            state.roots.insert(root, (notes, !is_saved));
        }
        let notes = state.notes();
        self.publish_noted(&places, &notes, None);
        let earlier = self.notes.swap(Arc::new(notes));
        if !renamed_storages(&earlier).eq(renamed_storages(&self.notes.load())) {
            self.storages_changed.send_replace(());
        }
        self.remember_places(&places, &found, is_complete);
        self.files.index.forget_unvisited(begun);
        self.report_findings(DISKS, Tier::Disk, &findings);
        self.has_surveyed.send_replace(true);
        (candidates, findings, config)
    }

    /// Lends a scan that begins where the next survey would, and leaves no trace.
    pub(super) fn preview<T>(
        &self,
        places: &Places,
        planned: Option<&Config>,
        look: impl FnOnce(&DiskScan<'_>) -> T,
    ) -> T {
        let state = self.surveys.lock();
        let removed = &self.removed.lock()[Tier::Disk as usize].clone();
        let previous = &state.previous.clone();
        let mut notes = state.notes();
        drop(state);
        for place in &places.all {
            notes.entry(place.root.clone()).or_insert_with(|| match json::read(&place.root.join(NOTES_FILE)) {
                Ok(stored) => RetentionNotes::of(stored, false),
                Err(_) => RetentionNotes::of(None, true),
            });
        }
        let revision = self.revision.load(Ordering::Relaxed);
        let history = ConfigHistory { previous, config: &self.files.config.load_full(), revision, removed };
        let clock = &self.timekeeper.read();
        look(&DiskScan { retention: self, places, clock, history, planned, notes, proven: self.proven_storages() })
    }

    /// The storages that have confirmed a file, and are not forgotten. The marker counts as a file, because it is also
    /// known to a node that has not uploaded yet, or has lost its data folder.
    pub(super) fn proven_storages(&self) -> BTreeSet<String> {
        let registry = self.buckets.registry();
        let mut proven: BTreeSet<_> = self.files.memory.read(|known| {
            known.markers.keys().chain(&known.uploaded_to).chain(&known.uploaded_unmarked).cloned().collect()
        });
        for (identity, known) in &registry.0 {
            if registry.get(identity).is_none() {
                proven.remove(identity);
            } else if known.core_marker.is_some() {
                proven.insert(identity.clone());
            }
        }
        proven
    }

    pub(super) fn is_pinned(&self, file: &str) -> bool {
        self.files.is_open(file) || is_protected(file)
    }
}

/// The storages of renamed footage, which the uploader can learn only from the notes.
fn renamed_storages(notes: &BTreeMap<PathBuf, RetentionNotes>) -> impl Iterator<Item = &str> {
    let series = notes.values().flat_map(|notes| notes.paths.values()).flat_map(BTreeMap::values);
    series.flat_map(|rules| &rules.renamed).filter_map(|footage| Some(footage.rules.upload.as_ref()?.storage.as_str()))
}
