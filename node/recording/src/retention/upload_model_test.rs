//! Runs a box through random renames, removals, changes of storage, outages and starts in 1970, on a disk that fills.
//!
//! Everything that awaits an upload must be uploaded in the end, and eviction must follow the true age.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use weft_config::Config;
use weft_proto::id::PathName;

use super::clock::{ClockLog, ClockView, DateVerdict, EARLIEST_MICROS, Opinion};
use super::handover::SegmentTerms;
use super::memory::Tier;
use super::notes::{ConfigHistory, RetentionNotes};
use super::rules::{SegmentFacts, SegmentFate, SeriesRules, choose_evictions};
use crate::bucket::StorageRegistry;

const HOUR: i64 = 3_600_000_000;
const RETENTION_HOURS: i64 = 100;
const NAMES: [&str; 2] = ["door", "gate"];
const STORAGES: [&str; 3] = ["", "/nas", "/other"];

const LOST: &str = "footage that awaited its upload was deleted";
const STRANDED: &str = "footage was never uploaded";
const OUT_OF_ORDER: &str = "footage was evicted before older footage";

/// Returns the broken promise.
type Outcome = Result<(), &'static str>;

/// The `recordUploadPath` of each name that has an entry.
type Entries = [Option<&'static str>; 2];

/// A safeguard that a run does without.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Without {
    TrueAge,
    NotedStorage,
    EarlierStorages,
}

struct Recorded {
    name: usize,
    born: i64,
    date: i64,
    /// The skew of its clock, until its date is confirmed or corrected.
    skew: Option<i64>,
    needs_upload: bool,
    stored_in: BTreeSet<String>,
}

struct Site<'a> {
    rng: StdRng,
    without: Option<Without>,
    configs: &'a mut HashMap<Entries, Arc<Config>>,
    entries: Entries,
    config: Arc<Config>,
    now: i64,
    wall: i64,
    is_online: bool,
    log: ClockLog,
    notes: RetentionNotes,
    registry: StorageRegistry,
    /// Oldest first.
    disk: Vec<Recorded>,
}

fn parse(entries: &Entries) -> Arc<Config> {
    let entry =
        |(name, storage): (&&str, &Option<&str>)| Some(format!("{name}: {{recordUploadPath: '{}'}}, ", (*storage)?));
    let paths: String = NAMES.iter().zip(entries).filter_map(entry).collect();
    let defaults = format!("record: yes, recordWhenFull: deleteOldest, recordDeleteAfter: {RETENTION_HOURS}h");
    Arc::new(weft_config::testing::config(&format!("pathDefaults: {{{defaults}}}\npaths: {{{paths} other: }}")))
}

impl Recorded {
    fn facts(&self, rules: &SeriesRules) -> SegmentFacts {
        let is_uploaded = rules.upload.as_ref().is_some_and(|upload| self.stored_in.contains(&upload.storage));
        SegmentFacts { date: self.date, is_uploaded, ..SegmentFacts::default() }
    }

    fn awaits_upload(&self) -> bool {
        self.needs_upload && self.stored_in.is_empty()
    }
}

impl Site<'_> {
    fn run(&mut self) -> Outcome {
        for _ in 0..80 {
            let name = self.rng.random_range(0..2);
            match self.rng.random_range(0..16) {
                0 => self.entries.swap(0, 1),
                1 => self.entries[name] = None,
                2 | 3 => self.entries[name] = Some(STORAGES[self.rng.random_range(0..3)]),
                4 => self.is_online ^= true,
                5 if self.wall == self.now => self.start_without_clock(),
                5 => self.set_clock()?,
                6 | 7 => self.fill_disk()?,
                _ => self.record(name),
            }
            self.round()?;
        }
        self.is_online = true;
        self.set_clock()?;
        self.round()?;
        if self.disk.iter().any(Recorded::awaits_upload) { Err(STRANDED) } else { Ok(()) }
    }

    fn record(&mut self, name: usize) {
        self.pass(HOUR);
        if let Some(storage) = self.entries[name] {
            let skew = Some(self.log.skew_near(self.wall));
            let needs_upload = !storage.is_empty();
            self.disk.push(Recorded {
                name,
                born: self.now,
                date: self.wall,
                skew,
                needs_upload,
                stored_in: BTreeSet::new(),
            });
        }
        let hours = self.rng.random_range(1..12);
        self.pass(hours * HOUR);
    }

    fn pass(&mut self, time: i64) {
        self.now += time;
        self.wall += time;
        self.log.advance(self.wall, time);
    }

    fn start_without_clock(&mut self) {
        self.now += self.rng.random_range(0..3) * HOUR;
        self.wall = 0;
        self.log.resume(0);
        self.notes = serde_json::from_str(&serde_json::to_string(&self.notes).unwrap()).unwrap();
        self.disk.iter_mut().for_each(|segment| segment.skew = None);
    }

    fn set_clock(&mut self) -> Outcome {
        self.wall = self.now;
        self.log.advance(self.wall, 0);
        let clock = self.clock();
        for segment in &mut self.disk {
            if let Some(DateVerdict::OffBy(shift)) =
                segment.skew.take().map(|skew| clock.log.check_date(segment.date, skew))
            {
                let rules = self.notes.paths.get_mut(NAMES[segment.name]).unwrap().get_mut("").unwrap();
                let age = clock.age(segment.date + shift);
                SegmentTerms { rules: Some(rules.clone()), date: segment.date, age, is_misdated: false }
                    .impose(rules, shift, &clock);
                segment.date += shift;
            }
        }
        if self.disk.iter().all(|segment| segment.date == segment.born) {
            Ok(())
        } else {
            Err("footage has a wrong date")
        }
    }

    fn clock(&mut self) -> ClockView {
        let opinion = match self.is_online {
            _ if self.wall < EARLIEST_MICROS => Opinion::Differs(EARLIEST_MICROS - self.wall),
            true => Opinion::Confirms,
            false => Opinion::None,
        };
        self.log.hear(opinion);
        ClockView { log: self.log.clone(), opinion }
    }

    /// Updates the notes and the registry as a survey does, and returns the rules of each name.
    fn survey(&mut self) -> [Option<SeriesRules>; 2] {
        let config = self.configs.entry(self.entries).or_insert_with_key(parse).clone();
        let previous = std::mem::replace(&mut self.config, config.clone());
        if self.without == Some(Without::EarlierStorages) {
            self.registry = StorageRegistry::default();
        }
        self.registry.follow(&config);
        [0, 1].map(|name| {
            let path = PathName::new(NAMES[name]).unwrap();
            let history = ConfigHistory { previous: &previous, config: &config, revision: 0, removed: &[] };
            let mut rules =
                self.notes.apply((&path, ""), Tier::Disk, history, |it, path| it.paths.has_name(path))?.rules;
            let dates = self.disk.iter().filter(|segment| segment.name == name).map(|segment| segment.date);
            let horizon = dates.clone().map(|date| date + 1).fold(self.wall, i64::max);
            self.notes.settle((&path, ""), dates.min().unwrap_or(i64::MAX), horizon, 0..0);
            rules.upload.take_if(|upload| self.without == Some(Without::NotedStorage) && upload.until_micros.is_some());
            let destination =
                SeriesRules::destination(std::slice::from_ref(&rules), &path, &config.paths, &self.registry);
            rules.direct_to(destination.as_ref(), &STORAGES.map(str::to_owned).into());
            Some(rules)
        })
    }

    fn round(&mut self) -> Outcome {
        let clock = self.clock();
        let rules = self.survey();
        for index in (0..self.disk.len()).rev() {
            let segment = &mut self.disk[index];
            let rules = rules[segment.name].as_ref().unwrap();
            if self.is_online && rules.awaits_upload(&segment.facts(rules), &clock) {
                segment
                    .stored_in
                    .extend(rules.upload.iter().filter(|it| !it.is_abandoned).map(|it| it.storage.clone()));
            }
            if rules.judge(&segment.facts(rules), &clock) == SegmentFate::Delete {
                if self.now - segment.born < RETENTION_HOURS * HOUR {
                    return Err("footage within its retention was deleted");
                }
                self.delete(index)?;
            }
        }
        Ok(())
    }

    fn fill_disk(&mut self) -> Outcome {
        let clock = self.clock();
        let rules = self.survey();
        let candidate = |(index, segment): (usize, &Recorded)| {
            let rules = rules[segment.name].as_ref()?;
            let age =
                if self.without == Some(Without::TrueAge) { -segment.date } else { clock.likely_age(segment.date) };
            Some((index, (rules.eviction_rank(&segment.facts(rules), &clock)?, age, 1)))
        };
        // Newest first, so that a tie fails.
        let mut candidates = self.disk.iter().enumerate().rev().filter_map(candidate).collect();
        let Some((chosen, _)) = choose_evictions(&mut candidates, |it| it.1, 1, 1).pop() else { return Ok(()) };
        let is_young = self.now - self.disk[chosen].born < RETENTION_HOURS * HOUR;
        if is_young && candidates.iter().any(|(spared, _)| *spared < chosen) {
            return Err(OUT_OF_ORDER);
        }
        self.delete(chosen)
    }

    fn delete(&mut self, index: usize) -> Outcome {
        if self.disk.remove(index).awaits_upload() { Err(LOST) } else { Ok(()) }
    }
}

/// The seeds of the histories that break a promise.
fn failures(without: Option<Without>) -> impl Iterator<Item = (u64, &'static str)> {
    let mut configs = HashMap::new();
    let entries = [Some(STORAGES[1]), None];
    let config = parse(&entries);
    let now = 21_000 * 24 * HOUR;
    (0..std::env::var("WEFT_MODEL_SEEDS").map_or(1000, |seeds| seeds.parse().unwrap())).filter_map(move |seed| {
        let mut site = Site {
            rng: StdRng::seed_from_u64(seed),
            without,
            configs: &mut configs,
            entries,
            config: config.clone(),
            now,
            wall: now,
            is_online: false,
            log: ClockLog::new(now),
            notes: RetentionNotes::default(),
            registry: StorageRegistry::default(),
            disk: Vec::new(),
        };
        Some((seed, site.run().err()?))
    })
}

#[test]
fn random_histories_upload_all_and_evict_the_oldest() {
    assert_eq!(failures(None).take(5).collect::<Vec<_>>(), []);
}

#[test]
fn model_finds_each_missing_safeguard() {
    for (without, expected) in
        [(Without::TrueAge, OUT_OF_ORDER), (Without::NotedStorage, LOST), (Without::EarlierStorages, STRANDED)]
    {
        assert!(failures(Some(without)).any(|(_, failure)| failure == expected), "{expected}");
    }
}
