//! The places in which segments may lie: each `recordPath` of the configuration, and those that this node used earlier.
//! Blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use weft_base::sys::file_names;
use weft_config::Config;
use weft_config::record::RecordConfig;
use weft_proto::id::PathName;
use weft_proto::recording::{FileTemplate, RecordingFormat};
use weft_proto::time::WallClock;

/// Any date, with which names are compared.
const EXAMPLE_DATE: WallClock = WallClock::from_unix_micros(1_800_000_000_000_000);

/// One `recordPath`, with its files of both formats.
#[derive(Debug)]
pub(crate) struct Place {
    pub(crate) template: FileTemplate,
    /// The folder with which the template begins, without links and dots.
    pub(crate) root: PathBuf,
    /// The rest of the template.
    pub(crate) pattern: String,
    /// The template with that root, by which two spellings of one place are recognized.
    real: FileTemplate,
    pub(crate) users: PlaceUsers,
}

/// The entries of `paths` that have a `recordPath`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PlaceUsers {
    /// It is that of `pathDefaults`, or an earlier one.
    None,
    /// One named path. Its `%path` then counts as fixed.
    One(PathName),
    Many,
}

/// The places under one configuration.
pub(crate) struct Places {
    pub(crate) config: Arc<Config>,
    /// Places that an entry of `paths` uses come first.
    pub(crate) all: Vec<Arc<Place>>,
    noted: NotedPaths,
}

/// The paths in each place whose retention is remembered.
pub(crate) type NotedPaths = Arc<Mutex<BTreeMap<FileTemplate, BTreeSet<PathName>>>>;

/// The files of one path in one place and format.
#[derive(Clone, Debug)]
pub(crate) struct Series {
    pub(crate) path: PathName,
    pub(crate) place: Arc<Place>,
    pub(crate) format: RecordingFormat,
    /// Whether the path would be recorded there, and so, today.
    pub(crate) is_current: bool,
}

/// Identifies a series among those of one search.
pub(crate) type SeriesKey = (usize, PathName, &'static str);

impl Places {
    pub(super) fn new(config: Arc<Config>, earlier: impl Iterator<Item = FileTemplate>, noted: NotedPaths) -> Self {
        let mut used = BTreeMap::<FileTemplate, PlaceUsers>::new();
        for (entry, record) in config.paths.records() {
            let Ok(template) = &record.template else { continue };
            let named = PathName::new(entry).ok().filter(|name| config.paths.has_name(name));
            let first = || named.map_or(PlaceUsers::Many, PlaceUsers::One);
            used.entry(template.for_search()).and_modify(|users| *users = PlaceUsers::Many).or_insert_with(first);
        }
        let mut all: Vec<_> = used.into_iter().map(|(template, users)| Arc::new(Place::new(template, users))).collect();
        for template in config.default_record.template.iter().map(FileTemplate::for_search).chain(earlier) {
            let place = Place::new(template, PlaceUsers::None);
            if all.iter().all(|known| known.real != place.real) {
                all.push(Arc::new(place));
            }
        }
        Self { config, all, noted }
    }

    /// The places after a change of the configuration.
    pub(crate) fn under(&self, config: Arc<Config>) -> Self {
        Self::new(config, self.all.iter().map(|place| place.template.clone()), self.noted.clone())
    }

    /// The roots to which a configuration records, each with the settings that are used there.
    pub(crate) fn recorded_roots<'a>(&'a self, config: &'a Config) -> Vec<(&'a Path, &'a RecordConfig)> {
        let mut records: Vec<_> =
            config.paths.records().map(|(_, it)| it).filter(|it| it.needs_recorder(false)).collect();
        records.dedup();
        let roots: BTreeMap<_, _> = self.all.iter().map(|place| (&place.template, &*place.root)).collect();
        let root_of = |record: &RecordConfig| roots.get(&record.template.as_ref().ok()?.for_search()).copied();
        records.into_iter().filter_map(|record| Some((root_of(record)?, record))).collect()
    }

    /// Whether a path's `recordPath` is this place.
    pub(crate) fn is_assigned(&self, place: &Place, path: &PathName) -> bool {
        template_of(&self.config, path).is_some_and(|template| template.for_search() == place.template)
    }

    /// Whether the files that look like a path's in a place are really its own. They may be those of another place,
    /// which lies in the same folder. A path with an entry of its own goes before one that matches a pattern.
    pub(super) fn owns(&self, place: &Place, path: &PathName) -> bool {
        let is_assigned = self.is_assigned(place, path);
        let is_named = |path: &PathName| self.config.paths.has_name(path);
        if is_assigned && is_named(path) {
            return true;
        }
        let example = place.real.format(path, EXAMPLE_DATE, 0);
        // Without this, a pattern would take the folder `cam/2027` of an earlier `recordPath` for a path.
        let is_folder_of = |inner: &PathName, place: &Place, outer: &PathName| {
            inner.as_str().strip_prefix(outer.as_str()).is_some_and(|rest| rest.starts_with('/'))
                && !is_named(inner)
                && self.noted.lock().get(&place.template).is_some_and(|paths| paths.contains(outer))
        };
        let is_taken = |other: &Arc<Place>| {
            let Some(rival) = other.real.parse(&example, None, |_| 0).map(|named| named.path) else { return false };
            let goes_first = self.is_assigned(other, &rival) && (!is_assigned || is_named(&rival));
            is_folder_of(path, other, &rival) || goes_first && !is_folder_of(&rival, place, path)
        };
        let first_spelling = || self.all.iter().find(|other| other.real == place.real);
        (is_assigned || first_spelling().is_some_and(|first| first.template == place.template))
            && !self.all.iter().any(is_taken)
    }

    /// Returns the template by which a file is a segment of a path, if it is one.
    pub(crate) fn template_of_file(&self, path: &PathName, file: &str) -> Option<&FileTemplate> {
        self.place_of_file(path, file).map(|place| &place.template)
    }

    pub(crate) fn series_of_file(&self, path: &PathName, file: &str) -> io::Result<Series> {
        let series =
            self.place_of_file(path, file).and_then(|place| self.series(place, path, RecordingFormat::of_name(file)));
        series.ok_or_else(|| io::Error::other(format!("{file} would not count as a recording of {path}")))
    }

    fn place_of_file(&self, path: &PathName, file: &str) -> Option<&Arc<Place>> {
        let has_file = |place: &&Arc<Place>| place.template.parse(file, Some(path), |_| 0).is_some();
        self.all.iter().filter(has_file).find(|place| self.owns(place, path))
    }

    pub(super) fn series(&self, place: &Arc<Place>, path: &PathName, format: RecordingFormat) -> Option<Series> {
        let is_current = self.is_assigned(place, path) && self.config.record(path).options.format == format;
        self.owns(place, path).then(|| Series { path: path.clone(), place: place.clone(), format, is_current })
    }
}

impl Place {
    fn new(template: FileTemplate, users: PlaceUsers) -> Self {
        let folder = template.root(None).folder;
        let pattern = template.to_string()[folder.len()..].to_owned();
        let folder = Path::new(if folder.is_empty() { "." } else { &folder });
        let root = fs::canonicalize(folder).or_else(|_| std::path::absolute(folder)).unwrap_or_else(|_| folder.into());
        let real = file_names::template(&format!("{}/{pattern}", root.display()), "mp4");
        Self { real: real.unwrap_or_else(|_| template.clone()), template, root, pattern, users }
    }
}

impl Series {
    pub(crate) fn key(&self) -> SeriesKey {
        (Arc::as_ptr(&self.place).addr(), self.path.clone(), self.format.extension())
    }

    /// Whether a configuration records a path in the place and the format of this series.
    pub(crate) fn is_place_of(&self, config: &Config, path: &PathName) -> bool {
        template_of(config, path).is_some_and(|template| template.for_search() == self.place.template)
            && config.record(path).options.format == self.format
    }

    /// The deepest folder that has all of its files.
    pub(crate) fn folder(&self) -> String {
        self.place.template.root(Some(&self.path)).folder
    }

    /// The name of an example file, without links. It is the same for series that share their files.
    pub(crate) fn real_name(&self) -> PathBuf {
        let folder = self.folder();
        let example = self.place.template.format(&self.path, EXAMPLE_DATE, 0);
        let name = format!("{}.{}", &example[folder.len()..], self.format.extension());
        fs::canonicalize(&folder).unwrap_or_else(|_| folder.into()).join(name)
    }

    /// Names the series among those of its path below one root.
    pub(crate) fn pattern(&self) -> String {
        format!("{}.{}", self.place.pattern, self.format.extension())
    }

    /// The [`Place::pattern`] in a result of [`Self::pattern`].
    pub(crate) fn place_pattern(pattern: &str) -> Option<&str> {
        Some(pattern.rsplit_once('.')?.0)
    }
}

/// Returns the path's template, if the path is configured and the template is valid.
pub(crate) fn template_of<'a>(config: &'a Config, path: &PathName) -> Option<&'a FileTemplate> {
    config.paths.record(path)?.1.template.as_ref().ok()
}
