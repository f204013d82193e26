//! Searches the events of cameras on all core nodes, and leaves out those whose footage is gone.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use weft_base::query::{Caller, Callers, PeerQuery};
use weft_cluster::ownership::State;
use weft_config::users::id_of;
use weft_config::{Config, NamedFootage};
use weft_proto::id::PathName;

use super::view::{EventListView, EventView};
use crate::archive::{Archive, ArchiveError, ArchiveScope, Gathered};
use crate::holder::{HolderResult, OverlapQuery};
use crate::intervals::overlap;
use crate::local::{EventLog, EventPage, EventPosition, EventSearch, EventSource, StoredEvent};

/// Keeps a query below 64 KB.
const SOURCES_PER_QUERY: usize = 128;

/// A clip may reach the disk this long after its end.
const UNWRITTEN_MICROS: i64 = 60_000_000;

/// The look-ups of footage that run at once, and their total time. An event whose footage is unknown is listed.
const LOOKUPS_AT_ONCE: usize = 16;
const LOOKUPS_TIMEOUT: Duration = Duration::from_secs(3);

/// Selects a page of events.
pub(crate) struct EventFilter {
    /// Empty for all events.
    pub(crate) labels: Vec<String>,
    pub(crate) dates: Range<i64>,
    pub(crate) before: EventPosition,
    pub(crate) limit: usize,
}

#[derive(Serialize, Deserialize)]
pub(super) struct FindEvents(pub(super) EventSearch);

impl PeerQuery for FindEvents {
    const NAME: &str = "findEvents";
    const CALLERS: Callers = Callers::Any;
    type Response = EventPage;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        self.0.sources.iter().all(|source| caller.scope.contains(&source.name))
    }
}

impl Archive {
    /// The cameras that may have events.
    pub(crate) async fn event_cameras(&self) -> HolderResult<Gathered<BTreeSet<PathName>>> {
        let mut cameras = self.paths(ArchiveScope::Cluster).await?;
        // Footage may be yet to come, or on a node that is down.
        let names: Vec<PathName> = self.in_store(|store| Ok(store.counts().keys().cloned().collect())).await?;
        let config = self.config();
        cameras.found.extend(names.iter().flat_map(|name| config.paths.cameras_under(name)).map(|(_, it)| it.clone()));
        Ok(cameras)
    }

    /// Returns a page of these cameras' events, newest first. Their links begin with `base_url`.
    pub(crate) async fn search_events(
        &self,
        cameras: &[PathName],
        filter: &EventFilter,
        base_url: &str,
    ) -> HolderResult<EventListView> {
        let sources: Vec<(EventSource, &PathName)> = cameras
            .iter()
            .flat_map(|camera| self.event_sources(camera, &filter.dates).into_iter().map(move |it| (it, camera)))
            .collect();
        let mut page = EventPage::default();
        let mut missing = BTreeSet::new();
        for some in sources.chunks(SOURCES_PER_QUERY) {
            let sources = some.iter().map(|(source, _)| source.clone()).collect();
            let search =
                EventSearch { sources, labels: filter.labels.clone(), before: filter.before, limit: filter.limit };
            let mut pages = self.pages_of(search).await?;
            missing.append(&mut pages.missing);
            pages.found.push(page);
            page = EventPage::merge(pages.found, filter.limit);
        }
        // A name may have belonged to several cameras, so the date decides.
        let with_camera = |(name, event): (String, StoredEvent)| {
            let (_, camera) = sources.iter().find(|(it, _)| it.name == name && it.dates.contains(&event.date))?;
            Some((*camera, event))
        };
        let mut events: Vec<_> = page.events.into_iter().filter_map(with_camera).collect();
        self.retain_with_footage(&mut events).await;
        let config = self.config();
        Ok(EventListView {
            items: events.into_iter().map(|(camera, event)| EventView::new(&config, camera, event, base_url)).collect(),
            next: page.rest.map(|position| position.to_string()),
            missing_nodes: missing,
        })
    }

    /// The names and dates under which a camera has events in an interval.
    pub(super) fn event_sources(&self, camera: &PathName, interval: &Range<i64>) -> Vec<EventSource> {
        let source = |footage: &NamedFootage| {
            Some(EventSource { name: footage.name.to_string(), dates: footage.clip(interval)? })
        };
        self.config().paths.footage_of(camera).iter().filter_map(source).collect()
    }

    /// Answers another node.
    pub(super) async fn search_here(&self, search: EventSearch) -> HolderResult<EventPage> {
        if self.hides_footage() {
            return Err(ArchiveError::NoAnswer);
        }
        self.in_store(move |store| store.search(&search)).await
    }

    /// The page of each node, and that of earlier releases.
    async fn pages_of(&self, search: EventSearch) -> HolderResult<Gathered<Vec<EventPage>>> {
        let here = || {
            let search = search.clone();
            self.in_store(move |store| store.search(&search))
        };
        let answers = self.query_nodes(&self.core_nodes(), &FindEvents(search.clone()), here).await?;
        let mut pages = answers.map(|all| Vec::from_iter(all.into_iter().map(|(_, page)| page)));
        if search.labels.is_empty() {
            let log = self.events.clone();
            let config = self.config();
            pages.found.push(self.in_store(move |_| Ok(old_page(&log, &config, &search))).await?);
        }
        Ok(pages)
    }

    async fn retain_with_footage(&self, events: &mut Vec<(&PathName, StoredEvent)>) {
        // One look-up serves a camera's events of one day.
        let settled = self.now_micros() - UNWRITTEN_MICROS;
        let mut intervals = BTreeMap::<(&PathName, i64), Range<i64>>::new();
        for (camera, event) in events.iter().filter(|(_, event)| event.clip.end < settled) {
            let own = event.footage();
            let all = intervals.entry((camera, event.day())).or_insert_with(|| own.clone());
            *all = all.start.min(own.start)..all.end.max(own.end);
        }
        let lookups = stream::iter(intervals).map(|(key, interval)| async move {
            let query = OverlapQuery { is_poll: true, ..OverlapQuery::new(key.0, interval) };
            let segments = self.camera_segments(&query).await.ok().filter(|segments| segments.missing.is_empty())?;
            Some((
                key,
                Vec::from_iter(segments.found.iter().map(|it| it.summary.start_micros..it.summary.end_micros())),
            ))
        });
        let in_time = lookups.buffer_unordered(LOOKUPS_AT_ONCE).take_until(tokio::time::sleep(LOOKUPS_TIMEOUT));
        let footage: BTreeMap<_, _> = in_time.filter_map(std::future::ready).collect().await;
        events.retain(|(camera, event)| match footage.get(&(*camera, event.day())) {
            Some(stored) if event.clip.end < settled => stored.iter().any(|dates| overlap(dates, &event.footage())),
            _ => true,
        });
    }
}

/// The matching events that this node noted before it had a store. They have only their clips. Blocks.
fn old_page(log: &EventLog, config: &Config, search: &EventSearch) -> EventPage {
    let mut events = Vec::new();
    for source in &search.sources {
        let Ok(name) = PathName::new(&source.name) else { continue };
        let clips = log.before_store(&name);
        let pre_roll = config.record(config.paths.renamed_to(&name).unwrap_or(&name)).pre_roll.as_micros() as i64;
        let (name_bits, _) = id_of(&source.name).as_u64_pair();
        let all = clips.iter().rev().map(|clip| StoredEvent {
            id: Uuid::from_u64_pair(name_bits, clip.start.cast_unsigned()),
            date: clip.start.saturating_add(pre_roll).min(clip.end),
            clip: clip.clone(),
            version: 0,
            label: None,
        });
        let matching = all.filter(|event| source.dates.contains(&event.date) && event.position() < search.before);
        // One more than a page shows that the search continues.
        events.extend(matching.take(search.limit + 1).map(|event| (source.name.clone(), event)));
    }
    EventPage { events, rest: None }
}
