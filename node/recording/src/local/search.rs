//! Finds segments in the [index](super::index), wherever an earlier configuration has left them. Blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tracing::debug;
use weft_base::sys::file_names;
use weft_config::Config;
use weft_proto::id::PathName;
use weft_proto::recording::RecordingFormat;

use super::LocalFiles;
use super::index::{SegmentPage, SegmentSelection, WalkScope};
use super::places::{Place, PlaceUsers, Places, Series};
use crate::files::FoundSegment;

/// Queries reuse the places for this long. A root may be created or linked meanwhile.
const PLACES_LIFETIME: Duration = Duration::from_secs(60);

/// How far a search of all files goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// The folders of configured paths, and of those whose retention is remembered.
    Known,
    /// Also the folders beside them, which may be anybody's.
    Nearby,
}

impl LocalFiles {
    /// The places as they were a moment ago.
    pub(crate) fn places(&self, config: &Arc<Config>) -> Arc<Places> {
        let is_valid = |(places, made): &(Arc<Places>, Instant)| {
            Arc::ptr_eq(&places.config, config) && made.elapsed() < PLACES_LIFETIME
        };
        let known = self.places.lock().clone().filter(is_valid);
        known.map_or_else(|| self.current_places(config), |(places, _)| places)
    }

    pub(crate) fn current_places(&self, config: &Arc<Config>) -> Arc<Places> {
        let mut earlier = self.memory.read(|known| known.record_paths.clone());
        earlier.extend(self.noted_layouts.lock().iter().cloned());
        let earlier = earlier.iter().filter_map(|text| file_names::template(text, "mp4").ok());
        let places = Arc::new(Places::new(config.clone(), earlier, self.noted.clone()));
        *self.places.lock() = Some((places.clone(), Instant::now()));
        places
    }

    /// Returns the first page of a path's selected segments. Fails if its own `recordPath` cannot be read.
    pub(super) fn page(
        &self,
        places: &Places,
        path: &PathName,
        selection: &SegmentSelection,
    ) -> io::Result<SegmentPage> {
        let mut all = SegmentPage::default();
        for place in &places.all {
            let page = match self.index.page(&place.template, path, selection) {
                Err(_) if !places.is_assigned(place, path) => continue,
                page => page?,
            };
            if (!page.segments.is_empty() || page.next.is_some()) && places.owns(place, path) {
                all.segments.extend(page.segments);
                all.next = all.next.into_iter().chain(page.next).min();
            }
        }
        // The page ends where the first place's does, and is repeated if that has made no progress.
        if let Some(next) = all.next {
            all.segments.retain(|segment| segment.start.unix_micros() < next && next > selection.starts.start);
        }
        all.segments.sort();
        Ok(all)
    }

    /// Visits all segments, in any order. An unreadable folder does not affect the others.
    pub(crate) fn visit(&self, places: &Places, reach: Reach, mut visit: impl FnMut(&Series, FoundSegment)) {
        for place in &places.all {
            let mut series = BTreeMap::<(PathName, &str), Option<Series>>::new();
            self.search(place, reach, |scope, is_wanted| {
                self.index.visit(&place.template, scope, |path, segment| {
                    let format = RecordingFormat::of_name(&segment.file);
                    if is_wanted(&path)
                        && let known = series.entry((path, format.extension()))
                        && let Some(series) = known.or_insert_with_key(|(path, _)| places.series(place, path, format))
                    {
                        visit(series, segment);
                    }
                })
            });
        }
    }

    /// Whether a path has segments. This looks at no other path.
    pub(crate) fn has_segments(&self, places: &Places, path: &PathName) -> bool {
        let mut found = BTreeSet::new();
        for place in &places.all {
            // Surveys report the folders that cannot be read.
            let _ = self.index.find_paths(&place.template, WalkScope::Path(path), &mut found);
        }
        found.contains(path)
    }

    /// The paths that have segments.
    pub(super) fn paths(&self, places: &Places) -> BTreeSet<PathName> {
        places.all.iter().flat_map(|place| self.paths_in(places, place)).collect()
    }

    /// The paths that have segments in one place.
    pub(crate) fn paths_in(&self, places: &Places, place: &Place) -> BTreeSet<PathName> {
        let mut found = BTreeSet::new();
        self.search(place, Reach::Nearby, |scope, _| self.index.find_paths(&place.template, scope, &mut found));
        found.retain(|path| places.owns(place, path));
        found
    }

    /// Runs the walks that cover a place. Each gets a filter for the paths that no other walk covers.
    fn search(
        &self,
        place: &Place,
        reach: Reach,
        mut walk: impl FnMut(WalkScope<'_>, &dyn Fn(&PathName) -> bool) -> io::Result<()>,
    ) {
        let mut walk = |scope: WalkScope<'_>, is_wanted: &dyn Fn(&PathName) -> bool| {
            if let Err(error) = walk(scope, is_wanted) {
                debug!("cannot search for recordings: {error}");
            }
        };
        let mut named = BTreeSet::new();
        if place.users == PlaceUsers::Many {
            let linked = self.memory.read(|known| known.own_links.get(&place.template.to_string()).cloned());
            named.extend(linked.iter().flatten().flat_map(|name| PathName::new(name)));
        } else {
            named.extend(self.noted.lock().get(&place.template).into_iter().flatten().cloned());
        }
        if let PlaceUsers::One(path) = &place.users {
            named.extend(self.config.load().paths.footage_of(path).into_iter().map(|footage| footage.name));
            named.insert(path.clone());
        }
        named.iter().for_each(|path| walk(WalkScope::Path(path), &|_| true));
        if place.users == PlaceUsers::Many {
            walk(WalkScope::All, &|path| !named.contains(path));
        } else if reach == Reach::Nearby {
            walk(WalkScope::Cautious, &|path| !named.contains(path));
        }
    }
}
