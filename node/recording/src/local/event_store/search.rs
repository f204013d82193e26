//! Finds one page of events, newest first, and merges the pages of several nodes.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use uuid::Uuid;
use weft_proto::id::PathName;

use super::EventStore;
use super::day::{DayFiles, IndexRecord, date_of, label_digest, position_of, records_in};
use super::event::{EventPosition, StoredEvent, day_dates};
use crate::intervals::overlap;
use crate::limits::{EVENT_PAGE_MAX, EVENT_SEARCH_FILES_MAX, EVENT_SEARCH_RECORDS_MAX};

/// Selects a page.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct EventSearch {
    pub(crate) sources: Vec<EventSource>,
    /// Empty for all events.
    pub(crate) labels: Vec<String>,
    pub(crate) before: EventPosition,
    pub(crate) limit: usize,
}

/// The events under one name with some dates.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct EventSource {
    pub(crate) name: String,
    pub(crate) dates: Range<i64>,
}

/// All matching events from a search's position back to `rest`.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct EventPage {
    /// Newest first, each with the name under which it is stored.
    pub(crate) events: Vec<(String, StoredEvent)>,
    /// The position before which the search continues, or `None` at its end.
    pub(crate) rest: Option<EventPosition>,
}

/// The files of one source and day.
struct SourceDay<'a> {
    source: &'a EventSource,
    files: DayFiles,
}

/// The newest matching records so far.
struct Candidates<'a> {
    records: BTreeMap<EventPosition, (IndexRecord, &'a SourceDay<'a>)>,
    limit: usize,
    before: EventPosition,
    digests: Vec<[u8; 2]>,
}

impl EventStore {
    /// A page may be short, because the work for each is bounded.
    pub(crate) fn search(&self, search: &EventSearch) -> io::Result<EventPage> {
        let days = self.days_of(search);
        let mut found = Candidates {
            records: BTreeMap::new(),
            limit: search.limit.clamp(1, EVENT_PAGE_MAX),
            before: search.before,
            digests: search.labels.iter().map(|label| label_digest(label)).collect(),
        };
        let mut rest = None;
        let mut files_read = 0;
        let mut records_read = 0;
        for (day, sources) in days.iter().rev() {
            if files_read >= EVENT_SEARCH_FILES_MAX || records_read >= EVENT_SEARCH_RECORDS_MAX {
                rest = Some(EventPosition { date: day_dates(*day).end, id: Uuid::nil() });
                break;
            }
            for source in sources {
                let index = source.files.read_index()?;
                found.consider(records_in(&index), source);
                files_read += 1;
                records_read += records_in(&index).len();
            }
            if found.records.len() == found.limit {
                rest = found.records.keys().next().copied();
                break;
            }
        }
        let mut events = Vec::new();
        for (record, day) in found.records.values().rev() {
            let event = day.files.read(record)?.filter(|event| search.takes_label(event));
            events.extend(event.map(|event| (day.source.name.clone(), event)));
        }
        Ok(EventPage { events, rest })
    }

    fn days_of<'a>(&self, search: &'a EventSearch) -> BTreeMap<i64, Vec<SourceDay<'a>>> {
        let counts = self.counts();
        let mut days = BTreeMap::<i64, Vec<SourceDay<'a>>>::new();
        for source in &search.sources {
            let Ok(name) = PathName::new(&source.name) else { continue };
            let Some((stored, folder)) = counts.get(&name).zip(self.folder(&name)) else { continue };
            for day in stored.keys() {
                let dates = day_dates(*day);
                let start = EventPosition { date: dates.start, id: Uuid::nil() };
                if overlap(&dates, &source.dates) && start < search.before {
                    days.entry(*day).or_default().push(SourceDay { source, files: DayFiles::new(&folder, *day) });
                }
            }
        }
        days
    }
}

impl<'a> Candidates<'a> {
    fn consider(&mut self, records: &[IndexRecord], day: &'a SourceDay<'a>) {
        let Range { start, end } = day.source.dates;
        let end = end.min(self.before.date.saturating_add(1));
        let mut oldest = self.oldest_date().max(start);
        // The newest usually come last, and raise the bar for all others.
        for record in records.iter().rev() {
            let date = date_of(record);
            if date < oldest || date >= end || !self.may_have_label(record) || position_of(record) >= self.before {
                continue;
            }
            self.records.insert(position_of(record), (*record, day));
            if self.records.len() > self.limit {
                self.records.pop_first();
            }
            oldest = self.oldest_date().max(start);
        }
    }

    /// An event before this date cannot get into the page.
    fn oldest_date(&self) -> i64 {
        match self.records.first_key_value() {
            Some((oldest, _)) if self.records.len() == self.limit => oldest.date,
            _ => i64::MIN,
        }
    }

    fn may_have_label(&self, record: &IndexRecord) -> bool {
        self.digests.is_empty() || self.digests.contains(&[record[0], record[1]])
    }
}

impl EventSearch {
    pub(crate) fn takes_label(&self, event: &StoredEvent) -> bool {
        self.labels.is_empty() || self.labels.iter().any(|label| event.label_name() == Some(label))
    }
}

impl EventPage {
    /// Joins pages of the same search into one with at most `limit` events, each in its latest version.
    pub(crate) fn merge(pages: Vec<Self>, limit: usize) -> Self {
        // It ends where the first of them does, because the older events of that one are unknown.
        let mut rest = pages.iter().filter_map(|page| page.rest).max();
        let mut events: Vec<_> = pages.into_iter().flat_map(|page| page.events).collect();
        events.retain(|(_, event)| Some(event.position()) >= rest);
        events.sort_by_key(|(_, event)| Reverse((event.position(), event.version)));
        events.dedup_by_key(|(_, event)| event.position());
        if events.len() > limit {
            events.truncate(limit);
            rest = events.last().map(|(_, event)| event.position());
        }
        Self { events, rest }
    }
}
