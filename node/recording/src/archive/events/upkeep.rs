//! Fetches the events that other core nodes have and this one lacks, and removes the days whose footage is gone.
//!
//! A search asks all core nodes, so this only keeps the events through the loss of one node after another.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::Bound;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};
use weft_base::query::{self, Callers, PeerQuery};
use weft_cluster::ownership::NodeId;
use weft_proto::id::PathName;

use super::search::FindEvents;
use crate::archive::{Archive, ArchiveError, ArchiveScope};
use crate::holder::HolderResult;
use crate::limits::{EVENT_PAGE_MAX, RECORDING_EVENT_MAX, SEGMENT_MICROS_MAX};
use crate::local::{EventPosition, EventSearch, EventSource, day_dates};

/// The pause between two rounds, and after one in which a node did not answer. The latter doubles up to the former.
const FETCH_EVERY: Duration = Duration::from_secs(600);
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// Each round lists all footage of the cameras with events, for which a second storage charges.
const EXPIRE_EVERY: Duration = Duration::from_hours(24);

const QUERY_TIMEOUT: Duration = Duration::from_secs(30);

/// A response ends with the name at which it has this many days, and then has about 600 KB.
const DAYS_PER_RESPONSE: usize = 20_000;

/// Lists the digest of the events of each day, for some of the names after this one. The response is empty at the end.
#[derive(Serialize, Deserialize)]
pub(super) struct EventDays(Option<String>);

type NamedDays = Vec<(String, Vec<(i64, u64)>)>;

impl PeerQuery for EventDays {
    const NAME: &str = "eventDays";
    const CALLERS: Callers = Callers::Core;
    type Response = NamedDays;
}

struct EventUpkeep {
    archive: Archive,
    /// The digest that a node had for a name and day when its events were fetched.
    fetched: HashMap<(NodeId, PathName, i64), u64>,
    /// The days that this node has removed. Another may not have done so yet.
    expired: HashSet<(PathName, i64)>,
}

impl Archive {
    /// Looks after this node's store. Never returns.
    pub(crate) async fn keep_events(self) {
        self.cluster.is_up(Duration::MAX).await;
        let mut upkeep = EventUpkeep { archive: self, fetched: HashMap::new(), expired: HashSet::new() };
        let mut expire_at = Instant::now() + FETCH_EVERY;
        let mut pause = RETRY_AFTER;
        loop {
            let is_complete = upkeep.fetch_from_all().await;
            if Instant::now() >= expire_at {
                expire_at = Instant::now() + EXPIRE_EVERY;
                upkeep.expire_all().await;
            }
            pause = if is_complete { FETCH_EVERY } else { FETCH_EVERY.min(2 * pause) };
            sleep(pause).await;
        }
    }

    pub(super) async fn answer_days(&self, EventDays(after): EventDays) -> HolderResult<NamedDays> {
        let after = after.and_then(|name| PathName::new(&name).ok()).map_or(Bound::Unbounded, Bound::Excluded);
        self.in_store(move |store| {
            let mut listed = NamedDays::new();
            let mut total = 0;
            let names = Vec::from_iter(store.counts().range((after, Bound::Unbounded)).map(|(name, _)| name.clone()));
            for name in names {
                let digests = store.digests(&name)?;
                total += digests.len();
                listed.push((name.to_string(), digests.into_iter().collect()));
                if total >= DAYS_PER_RESPONSE {
                    break;
                }
            }
            Ok(listed)
        })
        .await
    }
}

impl EventUpkeep {
    /// Returns whether all core nodes have answered.
    async fn fetch_from_all(&mut self) -> bool {
        if !self.archive.cluster.is_core() {
            return true;
        }
        let nodes = self.archive.core_nodes();
        let mut is_complete = nodes.missing.is_empty();
        for holder in nodes.holders.iter().filter(|holder| !holder.is_here()) {
            if let Some(node) = holder.node
                && let Err(error) = self.fetch_from(node).await
            {
                debug!(node = holder.label, "cannot compare the events: {error}");
                is_complete = false;
            }
        }
        is_complete
    }

    async fn fetch_from(&mut self, node: NodeId) -> HolderResult<()> {
        let mut after = None;
        loop {
            let listed = self.ask(node, &EventDays(after)).await?;
            let Some((last, _)) = listed.last() else { return Ok(()) };
            after = Some(last.clone());
            for (name, days) in listed {
                let Ok(name) = PathName::new(&name) else { continue };
                let wanted = name.clone();
                let own = self.archive.in_store(move |store| store.digests(&wanted)).await?;
                for (day, digest) in days.into_iter().filter(|(day, digest)| own.get(day) != Some(digest)) {
                    let key = (node, name.clone(), day);
                    if self.fetched.get(&key) != Some(&digest) && !self.expired.contains(&(name.clone(), day)) {
                        self.fetch_day(node, &name, day).await?;
                        self.fetched.insert(key, digest);
                    }
                }
            }
        }
    }

    async fn fetch_day(&self, node: NodeId, name: &PathName, day: i64) -> HolderResult<()> {
        let mut rest = Some(EventPosition::END);
        while let Some(before) = rest {
            let sources = vec![EventSource { name: name.to_string(), dates: day_dates(day) }];
            let search = EventSearch { sources, labels: Vec::new(), before, limit: EVENT_PAGE_MAX };
            let page = self.ask(node, &FindEvents(search)).await?;
            rest = page.rest;
            let name = name.clone();
            let events = Vec::from_iter(page.events.into_iter().map(|(_, event)| event));
            self.archive.in_store(move |store| store.add_missing(&name, day, &events)).await?;
        }
        Ok(())
    }

    async fn ask<Q: PeerQuery>(&self, node: NodeId, query: &Q) -> HolderResult<Q::Response> {
        query::ask_slowly(&self.archive.cluster, node, query, QUERY_TIMEOUT).await.map_err(|_| ArchiveError::NoAnswer)
    }

    async fn expire_all(&mut self) {
        let counts = self.archive.in_store(|store| Ok(store.counts().clone())).await.unwrap_or_default();
        for (name, days) in counts {
            if let Err(error) = self.expire(&name, days.into_keys().collect()).await {
                warn!(path = %name, "cannot remove the events whose footage is gone: {error}");
            }
        }
    }

    async fn expire(&mut self, name: &PathName, days: Vec<i64>) -> HolderResult<()> {
        let config = self.archive.config();
        let mut starts = BTreeSet::new();
        for (_, camera) in config.paths.cameras_under(name) {
            let footage = self.archive.starts(ArchiveScope::Cluster, &[camera]).await?;
            // A holder that does not answer may have footage of any day.
            if !footage.missing.is_empty() {
                return Ok(());
            }
            starts.extend(footage.found.into_values().flatten());
        }
        for day in days.into_iter().filter(|day| has_expired(*day, &starts, self.archive.now_micros())) {
            let removed = name.clone();
            self.archive.in_store(move |store| store.remove(&removed, day)).await?;
            self.fetched.retain(|(_, other_name, other_day), _| *other_day != day || other_name != name);
            self.expired.insert((name.clone(), day));
        }
        Ok(())
    }
}

/// Whether no segment with one of these starts, and no future one, can belong to an event of this day.
fn has_expired(day: i64, starts: &BTreeSet<i64>, now: i64) -> bool {
    let dates = day_dates(day);
    let reach = RECORDING_EVENT_MAX.as_micros() as i64;
    let first = dates.start.saturating_sub(reach + SEGMENT_MICROS_MAX);
    let last = dates.end.saturating_add(reach);
    last < now && starts.range(first..last).next().is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn day_lasts_as_long_as_its_footage() {
        let noon = |day| day_dates(day).start + day_dates(0).end / 2;
        let starts = BTreeSet::from([noon(10)]);
        let kept = Vec::from_iter((0..=20).filter(|day| !has_expired(*day, &starts, noon(20))));
        assert_eq!(kept, [9, 10, 11, 12, 13, 19, 20]);
    }
}
