//! Finds the segments of the configured paths in the [index](super::index). Blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;

use tracing::debug;
use weft_config::Config;
use weft_proto::id::PathName;
use weft_proto::recording::FileTemplate;
use weft_proto::time::WallClock;

use super::index::{INDEX, SegmentPage, SegmentSelection};

/// A file whose name fits its path's template.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FoundSegment {
    /// From [`visit_all`], it is the name's until [`zone::correct`](super::zone::correct) is applied.
    pub(super) start: WallClock,
    pub(super) file: String,
    /// Whether the search reached it through a symbolic link below the root.
    pub(super) is_linked: bool,
}

impl FoundSegment {
    /// Replaces the start with the time of the last write, for segments that are named by a publisher's clock.
    pub(super) fn date_by_last_write(&mut self) -> io::Result<()> {
        let written = fs::metadata(&self.file)?.modified()?.duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        self.start = WallClock::from_unix_micros(i64::try_from(written.as_micros()).unwrap_or(i64::MAX));
        Ok(())
    }
}

/// Returns the path's template, if the path is configured and the template is valid.
pub(super) fn template_of<'a>(config: &'a Config, path: &PathName) -> Option<&'a FileTemplate> {
    config.path(path)?.1.record.template.as_ref().ok()
}

/// Returns the first page of a path's selected segments.
pub(super) fn page(config: &Config, path: &PathName, selection: &SegmentSelection) -> io::Result<SegmentPage> {
    template_of(config, path).map_or(Ok(SegmentPage::default()), |template| INDEX.page(template, path, selection))
}

/// Visits the segments of all configured paths, in any order. An unreadable root does not affect the others.
pub(super) fn visit_all(config: &Config, mut visit: impl FnMut(PathName, FoundSegment)) {
    each_template(config, |template, only| {
        INDEX.visit(template, only, |path, segment| {
            if template_of(config, &path) == Some(template) {
                visit(path, segment);
            }
        })
    });
}

/// The paths that have segments.
pub(super) fn paths(config: &Config) -> BTreeSet<PathName> {
    let mut paths = BTreeSet::new();
    each_template(config, |template, only| {
        let mut found = BTreeSet::new();
        let searched = INDEX.find_paths(template, only, &mut found);
        paths.extend(found.into_iter().filter(|path| template_of(config, path) == Some(template)));
        searched
    });
    paths
}

/// One search finds all paths of a template. It is narrowed if only one named path uses the template.
fn each_template(config: &Config, mut search: impl FnMut(&FileTemplate, Option<&PathName>) -> io::Result<()>) {
    let mut searches: BTreeMap<&FileTemplate, Option<PathName>> = BTreeMap::new();
    for (name, record) in config.paths.records() {
        let Ok(template) = &record.template else { continue };
        let only = PathName::new(name).ok().filter(|_| !matches!(name, "all" | "all_others"));
        searches.entry(template).and_modify(|only| *only = None).or_insert(only);
    }
    for (template, only) in searches {
        if let Err(error) = search(template, only.as_ref()) {
            debug!("cannot search for recordings: {error}");
        }
    }
}
