//! Finds the segments of the configured paths in the [index](super::index). Blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use tracing::debug;
use weft_config::Config;
use weft_proto::id::PathName;
use weft_proto::recording::FileTemplate;

use super::LocalFiles;
use super::index::{SegmentPage, SegmentSelection};
use crate::files::FoundSegment;

/// Returns the path's template, if the path is configured and the template is valid.
pub(crate) fn template_of<'a>(config: &'a Config, path: &PathName) -> Option<&'a FileTemplate> {
    config.path(path)?.1.record.template.as_ref().ok()
}

impl LocalFiles {
    /// Returns the first page of a path's selected segments.
    pub(crate) fn page(
        &self,
        config: &Config,
        path: &PathName,
        selection: &SegmentSelection,
    ) -> io::Result<SegmentPage> {
        template_of(config, path)
            .map_or(Ok(SegmentPage::default()), |template| self.index.page(template, path, selection))
    }

    /// Visits the segments of all configured paths, in any order. An unreadable root does not affect the others.
    pub(crate) fn visit_all(&self, config: &Config, mut visit: impl FnMut(PathName, FoundSegment)) {
        each_template(config, |template, only| {
            self.index.visit(template, only, |path, segment| {
                if template_of(config, &path) == Some(template) {
                    visit(path, segment);
                }
            })
        });
    }

    /// The paths that have segments.
    pub(crate) fn paths(&self, config: &Config) -> BTreeSet<PathName> {
        let mut paths = BTreeSet::new();
        each_template(config, |template, only| {
            let mut found = BTreeSet::new();
            let searched = self.index.find_paths(template, only, &mut found);
            paths.extend(found.into_iter().filter(|path| template_of(config, path) == Some(template)));
            searched
        });
        paths
    }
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
