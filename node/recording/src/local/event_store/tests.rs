//! Stores in temporary folders.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use uuid::Uuid;
use weft_media::testing::cam;

use super::*;
use crate::limits::EVENTS_PER_DAY_MAX;

const LABELS: [&str; 3] = ["person", "car", "rare"];

fn event(date: i64, label: &str) -> StoredEvent {
    let label = Some(EventLabel { name: label.to_owned(), score: None, data: None });
    StoredEvent { id: Uuid::new_v4(), date, clip: date..date + 1, version: 0, label }
}

fn open(folder: &tempfile::TempDir) -> EventStore {
    EventStore::new(&DataFolder::at(folder.path()))
}

fn everything() -> EventSearch {
    let sources = vec![EventSource { name: cam().to_string(), dates: i64::MIN..i64::MAX }];
    EventSearch { sources, labels: Vec::new(), before: EventPosition::END, limit: 100 }
}

#[test]
fn pages_have_each_event_once() {
    for seed in 0..10 {
        let mut random = StdRng::seed_from_u64(seed);
        let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let stores = folders.each_ref().map(open);
        let dates = day_dates(0).end / 2..day_dates(3).end;
        let labels = Vec::from_iter(LABELS[..random.random_range(0..3)].iter().map(ToString::to_string));
        let mut search = EventSearch { labels, limit: random.random_range(1..9), ..everything() };
        search.sources[0].dates = dates.clone();
        let mut expected = Vec::new();
        for _ in 0..60 {
            // Many share a date, and some lie at midnight.
            let event = event(random.random_range(0..20) * day_dates(0).end / 4, LABELS[random.random_range(0..3)]);
            let absent = random.random_range(0..4);
            for (_, store) in stores.iter().enumerate().filter(|(index, _)| *index != absent) {
                assert!(store.add(&cam(), &event).unwrap());
            }
            if dates.contains(&event.date) && search.takes_label(&event) {
                expected.push(event.position());
            }
        }
        expected.sort_unstable_by(|one, other| other.cmp(one));
        let mut found = Vec::new();
        loop {
            let pages = folders.iter().map(|folder| open(folder).search(&search).unwrap()).collect();
            let page = EventPage::merge(pages, search.limit);
            found.extend(page.events.iter().map(|(_, event)| event.position()));
            let Some(rest) = page.rest else { break };
            search.before = EventPosition::parse(&rest.to_string()).unwrap();
        }
        assert_eq!(found, expected, "seed {seed}");
    }
}

#[test]
fn latest_version_wins() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(&folder);
    let first = event(5, "person");
    for version in [&first, &first.clone().with_clip(5..9), &first] {
        assert!(store.add(&cam(), version).unwrap());
    }
    let clips = Vec::from_iter(store.search(&everything()).unwrap().events.into_iter().map(|(_, event)| event.clip));
    assert_eq!(clips, Vec::from_iter(Some(5..9)));
    assert_eq!(store.counts()[&cam()][&0], 1);
    store.remove(&cam(), 0).unwrap();
    assert!(open(&folder).counts().is_empty());
}

#[test]
fn crash_spoils_no_other_event() {
    for file in ["0.json", "0.index"] {
        let folder = tempfile::tempdir().unwrap();
        let store = open(&folder);
        (1..=2).for_each(|date| assert!(store.add(&cam(), &event(date, "person")).unwrap()));
        let file = fs::File::options().write(true).open(store.folder(&cam()).unwrap().join(file)).unwrap();
        file.set_len(file.metadata().unwrap().len() - 9).unwrap();
        let store = open(&folder);
        assert!(store.add(&cam(), &event(3, "person")).unwrap());
        assert!(store.search(&everything()).unwrap().events.iter().map(|(_, event)| event.date).eq([3, 1]));
    }
}

#[test]
fn full_day_refuses_only_new_events() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(&folder);
    let first = event(1, "person");
    assert!(store.add(&cam(), &first).unwrap());
    let index = fs::File::options().write(true).open(store.folder(&cam()).unwrap().join("0.index")).unwrap();
    index.set_len(index.metadata().unwrap().len() * EVENTS_PER_DAY_MAX as u64).unwrap();
    let later = [event(2, "person"), first.with_clip(1..9), event(day_dates(1).start, "person")];
    assert_eq!(later.map(|event| store.add(&cam(), &event).unwrap()), [false, true, true]);
}

#[test]
fn digests_tell_equally_many_events_apart() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [one, other] = folders.each_ref().map(open);
    let events = [event(1, "car"), event(2, "car")];
    one.add(&cam(), &events[0]).unwrap();
    other.add(&cam(), &events[1]).unwrap();
    assert_ne!(one.digests(&cam()).unwrap(), other.digests(&cam()).unwrap());
    one.add_missing(&cam(), 0, &events).unwrap();
    other.add_missing(&cam(), 0, &events).unwrap();
    assert_eq!(one.digests(&cam()).unwrap(), other.digests(&cam()).unwrap());
}
