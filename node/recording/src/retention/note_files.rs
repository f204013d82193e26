//! Reads and saves the [notes](super::notes) on this node's disks, and remembers where footage lies. Blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use weft_base::json;
use weft_base::sys::ReadAccess;
use weft_config::Config;
use weft_problems::{ProblemCode, SubjectKind};
use weft_proto::id::PathName;
use weft_proto::recording::RecordingFormat;

use super::Retention;
use super::notes::RetentionNotes;
use super::rules::SeriesRules;
use crate::files::NOTES_FILE;
use crate::local::{PlaceUsers, Places, Series};
use crate::problems::DISKS;

/// The state that one survey hands to the next.
pub(super) struct SurveyState {
    pub(super) previous: Arc<Config>,
    /// The notes of each root, and whether its file lacks them.
    pub(super) roots: BTreeMap<PathBuf, (RetentionNotes, bool)>,
}

impl SurveyState {
    pub(super) const fn new(config: Arc<Config>) -> Self {
        Self { previous: config, roots: BTreeMap::new() }
    }

    /// The notes of a root whose file could be read. Unsaved ones count only if they continue it. Those that were begun while
    /// it could not be read, or while its disk was not mounted, have another id and know nothing of it.
    fn latest_notes(&self, root: &Path, stored: Option<&RetentionNotes>) -> RetentionNotes {
        let continues = |notes: &RetentionNotes| stored.is_none_or(|stored| stored.id == notes.id);
        let unsaved = self.roots.get(root).filter(|(notes, is_unsaved)| *is_unsaved && continues(notes));
        RetentionNotes::of(unsaved.map(|(notes, _)| notes).or(stored).cloned(), false)
    }

    pub(super) fn notes(&self) -> BTreeMap<PathBuf, RetentionNotes> {
        self.roots.iter().map(|(root, (notes, _))| (root.clone(), notes.clone())).collect()
    }
}

impl Retention {
    /// The places, including those that the previous configuration used.
    pub(super) fn places_since(&self, previous: &Config, config: &Arc<Config>) -> Arc<Places> {
        if !std::ptr::eq(previous, &**config) {
            let recorded =
                previous.paths.records().filter(|(_, record)| record.enabled || record.delete_after.is_some());
            let templates: BTreeSet<_> = recorded.filter_map(|(_, record)| record.template.as_ref().ok()).collect();
            let existing =
                templates.into_iter().filter(|template| Path::new(&template.root(None).folder).join(".").is_dir());
            let texts: Vec<_> = existing.map(ToString::to_string).collect();
            self.files.memory.change(|known| known.record_paths.extend(texts));
        }
        self.files.current_places(config)
    }

    /// Reads the notes of all roots. Returns the content of each file that may be replaced, or `None` if there is none.
    pub(super) fn read_notes(
        &self,
        places: &Places,
        state: &mut SurveyState,
    ) -> BTreeMap<PathBuf, Option<RetentionNotes>> {
        let roots: BTreeSet<_> = places.all.iter().map(|place| &place.root).collect();
        state.roots.retain(|root, _| roots.contains(root));
        let mut stored = BTreeMap::new();
        for root in roots {
            let file = root.join(NOTES_FILE);
            let read = json::read::<RetentionNotes>(&file);
            let notes = match &read {
                Ok(stored) => state.latest_notes(root, stored.as_ref()),
                Err(_) => state.roots.remove(root).map_or_else(|| RetentionNotes::of(None, true), |(notes, _)| notes),
            };
            self.files.memory.change(|known| {
                for (storage, id) in &notes.markers {
                    known.markers.entry(storage.clone()).or_insert_with(|| id.clone());
                }
            });
            match read {
                Ok(content) => drop(stored.insert(root.clone(), content)),
                Err(error) => {
                    if error.kind() == ErrorKind::InvalidData {
                        stored.insert(root.clone(), Some(RetentionNotes::default()));
                    }
                    let name = file.display().to_string();
                    let message =
                        format!("cannot read {name}: {error}: recordings whose retention is unknown are held");
                    let remedy = "check the file's permissions and its disk";
                    self.files.problems.set(
                        ProblemCode::BookkeepingFailing,
                        SubjectKind::File,
                        &name,
                        Some(message),
                        remedy,
                    );
                }
            }
            state.roots.insert(root.clone(), (notes, true));
        }
        stored
    }

    /// Changes the notes of a root between two surveys.
    pub(super) fn change_notes(
        &self,
        state: &mut SurveyState,
        root: &Path,
        change: impl FnOnce(&mut RetentionNotes),
    ) -> io::Result<()> {
        let file = root.join(NOTES_FILE);
        let stored = json::read::<RetentionNotes>(&file)?;
        let mut notes = state.latest_notes(root, stored.as_ref());
        change(&mut notes);
        if stored.as_ref() != Some(&notes) {
            json::write(&file, &notes, ReadAccess::All)?;
            state.roots.insert(root.to_owned(), (notes, false));
            self.notes.store(Arc::new(state.notes()));
        }
        Ok(())
    }

    /// Returns whether the file is up to date.
    pub(super) fn save_notes(
        &self,
        root: &Path,
        notes: &RetentionNotes,
        stored: Option<&RetentionNotes>,
        config: &Config,
    ) -> bool {
        let file = root.join(NOTES_FILE);
        // A node that is asked neither to record nor to delete leaves the folder alone.
        let is_active = || config.paths.records().any(|(_, record)| record.enabled || record.delete_after.is_some());
        let saved = match stored {
            None if notes.paths.is_empty() => Ok(()),
            None if !is_active() => return false,
            Some(_) if notes.paths.is_empty() => fs::remove_file(&file),
            Some(stored) if stored == notes => Ok(()),
            _ => json::write(&file, notes, ReadAccess::All),
        };
        let name = file.display().to_string();
        let describe =
            |error: &io::Error| format!("cannot write {name}: {error}: recordings forget their retention at a restart");
        let cause = saved.as_ref().err().map(describe);
        let remedy = "check the file's permissions and its disk";
        self.files.problems.set(ProblemCode::BookkeepingFailing, SubjectKind::File, &name, cause, remedy);
        saved.is_ok()
    }

    /// Tells the search which paths to look for besides the configured ones: the noted ones, and the `previous` ones.
    pub(super) fn publish_noted(
        &self,
        places: &Places,
        notes: &BTreeMap<PathBuf, RetentionNotes>,
        previous: Option<&Config>,
    ) {
        let mut noted = BTreeMap::<_, BTreeSet<PathName>>::new();
        for place in &places.all {
            let is_here = |pattern: &String| Series::place_pattern(pattern) == Some(&place.pattern);
            let paths = notes.get(&place.root).into_iter().flat_map(|notes| &notes.paths);
            let paths =
                paths.filter(|(_, series)| series.keys().any(is_here)).filter_map(|(path, _)| PathName::new(path).ok());
            noted.entry(place.template.clone()).or_default().extend(paths);
        }
        if let Some(previous) = previous.filter(|previous| !std::ptr::eq(*previous, &*places.config)) {
            let narrow: BTreeSet<_> =
                places.all.iter().filter(|it| it.users != PlaceUsers::Many).map(|it| &it.template).collect();
            for path in previous.paths.names() {
                let template = previous.record(&path).template.as_ref().ok().map(|template| template.for_search());
                if let Some(template) = template.filter(|template| narrow.contains(template)) {
                    noted.entry(template).or_default().insert(path);
                }
            }
        }
        *self.files.noted.lock() = noted;
    }

    /// Adds the paths that have begun to record since the last survey to those that the search looks for.
    pub(super) fn publish_unnoted(&self) {
        let unnoted = std::mem::take(&mut *self.files.unnoted.lock());
        let mut noted = self.files.noted.lock();
        for (place, path) in unnoted {
            noted.entry(place).or_default().insert(path);
        }
    }

    /// Remembers the places that have segments, and forgets the unused ones that are there but have none.
    pub(super) fn remember_places(&self, places: &Places, found: &[&Series], is_complete: bool) {
        if !found.is_empty() {
            self.timekeeper.mark_used();
        }
        let filled: BTreeSet<String> = found
            .iter()
            .map(|series| &series.place.template)
            .collect::<BTreeSet<_>>()
            .into_iter()
            .map(ToString::to_string)
            .collect();
        let unused = places.all.iter().filter(|place| {
            is_complete
                && place.users == PlaceUsers::None
                && place.root.is_dir()
                && self.files.lost_disk(place).is_none()
        });
        // The survey has not visited footage without rules.
        let emptied = unused.filter_map(|place| {
            let text = place.template.to_string();
            let is_in_doubt = !filled.contains(&text) && self.files.memory.read(|it| it.record_paths.contains(&text));
            (is_in_doubt && self.files.paths_in(places, place).is_empty()).then_some(text)
        });
        let emptied: Vec<_> = emptied.collect();
        let has_own_link = |series: &&&Series| {
            let is_link = || Path::new(&series.folder()).components().as_path().is_symlink();
            series.place.users == PlaceUsers::One(series.path.clone()) && is_link()
        };
        let linked: Vec<_> = found.iter().filter(has_own_link).collect();
        self.files.memory.change(|known| {
            for Series { path, place, .. } in linked {
                known.own_links.entry(place.template.to_string()).or_default().insert(path.to_string());
            }
            known.record_paths.retain(|text| !emptied.contains(text));
            known.record_paths.extend(filled);
        });
    }

    /// Returns whether all folders could be read.
    pub(super) fn report_unreadable(&self) -> bool {
        let unreadable = self.files.index.take_unreadable();
        let subject = |folder: &str| format!("{DISKS}: {folder}");
        let is_over =
            |known: &str| known.strip_prefix(&subject("")).is_some_and(|folder| !unreadable.contains_key(folder));
        self.files.problems.resolve_if(ProblemCode::FolderUnreadable, is_over);
        for (folder, error) in &unreadable {
            let message = format!("cannot list the folder {folder}, so it is skipped: {error}");
            let remedy = "check its permissions and its disk";
            self.files.problems.set(
                ProblemCode::FolderUnreadable,
                SubjectKind::File,
                &subject(folder),
                Some(message),
                remedy,
            );
        }
        unreadable.is_empty()
    }

    /// The rules that the series of a path had in the last survey.
    pub(super) fn remembered(&self, path: &PathName) -> Vec<SeriesRules> {
        let notes = self.notes.load();
        notes.values().filter_map(|notes| notes.paths.get(path.as_str())).flat_map(BTreeMap::values).cloned().collect()
    }

    pub(super) fn rules_of<T>(&self, series: &Series, read: impl FnOnce(&SeriesRules) -> T) -> Option<T> {
        self.notes.load().get(&series.place.root)?.paths.get(series.path.as_str())?.get(&series.pattern()).map(read)
    }
}

/// Notes about places that this node does not search may be another installation's, and stay.
pub(super) fn forget_empty(notes: &mut RetentionNotes, root: &Path, places: &Places, found: &[&Series]) {
    let here = places.all.iter().filter(|place| place.root == root);
    let formats = [RecordingFormat::Fmp4, RecordingFormat::Mpegts];
    let searched: BTreeSet<_> =
        here.flat_map(|place| formats.map(|format| format!("{}.{}", place.pattern, format.extension()))).collect();
    let filled: BTreeSet<_> = found
        .iter()
        .filter(|series| series.place.root == root)
        .map(|series| (series.path.as_str(), series.pattern()))
        .collect();
    notes.forget(|path, pattern| searched.contains(pattern) && !filled.contains(&(path, pattern.to_owned())));
}
