//! Runs the rules through random histories in virtual time, and compares each deletion with what the user is owed.
//!
//! The model knows the true time and the user's intent. The rules see only what a node sees.

use std::collections::HashMap;
use std::sync::Arc;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use weft_config::Config;
use weft_media::testing::cam;

use super::clock::{ClockLog, ClockView, Opinion};
use super::memory::{FOREVER, Tier};
use super::notes::{ConfigHistory, RetentionNotes};
use super::rules::{EvictionRank, SegmentFacts, SegmentFate, SeriesRules, choose_evictions, may_replace};

const HOUR: i64 = 3_600_000_000;
const DAY: i64 = 24 * HOUR;
const TIERS: [Tier; 2] = [Tier::Disk, Tier::Storage];
const SEEDS: u64 = 1000;
const STEPS: usize = 80;

/// Returns the broken promise.
type Outcome = Result<(), &'static str>;

const EARLY: &str = "footage within its retention was deleted";
const SHORTENED: &str = "an object was replaced by a shorter one";

/// A safeguard that a run does without.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Without {
    Memory,
    DoubtAboutClocks,
    KeepingLongerObjects,
}

/// The configuration. Retentions are in days, for the two tiers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Settings {
    /// The keys in the path's own entry, if it has one.
    own: Option<[Option<i64>; 2]>,
    defaults: [Option<i64>; 2],
    has_all_others: bool,
    deletes_oldest: bool,
    deletes_before_upload: bool,
}

#[derive(Clone, Default)]
struct Segment {
    /// The true time of its recording, and the date that the node gave it.
    born: i64,
    date: i64,
    /// Its length on the disk and in the storage.
    bytes: [Option<u64>; 2],
    is_protected: bool,
    /// The true time of its upload, and whether it was marked as misdated.
    upload: Option<(i64, bool)>,
    is_confirmed: bool,
    /// The retention that it is owed until somebody replaces that very value.
    owed: [i64; 2],
}

struct World<'a> {
    rng: StdRng,
    without: Option<Without>,
    configs: &'a mut HashMap<Settings, Arc<Config>>,
    now: i64,
    clock_error: i64,
    has_peers: bool,
    is_storage_up: bool,
    /// The file, and the file with the changes that were made through the API.
    file: Settings,
    settings: Settings,
    revision: u64,
    /// The retention of new footage when the path was last configured.
    in_force: [i64; 2],
    log: ClockLog,
    notes: [RetentionNotes; 2],
    segments: Vec<Segment>,
    /// The deletions by age, for space, and on release.
    deleted: [usize; 3],
}

impl Settings {
    const fn is_configured(&self) -> bool {
        self.own.is_some() || self.has_all_others
    }

    fn retention(&self, tier: usize) -> i64 {
        let days = self.own.and_then(|own| own[tier]).or(self.defaults[tier]);
        days.map_or([DAY, FOREVER][tier], |days| days * DAY)
    }

    fn yaml(&self) -> String {
        let keys = |days: [Option<i64>; 2]| -> String {
            TIERS.iter().zip(days).filter_map(|(tier, days)| Some(format!("{}: {}d, ", tier.key(), days?))).collect()
        };
        format!(
            "pathDefaults: {{{} record: yes, recordUploadPath: /nas, recordWhenFull: {}, recordDeleteBeforeUpload: {}}}\n\
             paths: {{{} {} other: }}",
            keys(self.defaults),
            if self.deletes_oldest { "deleteOldest" } else { "stop" },
            self.deletes_before_upload,
            self.own.map(|own| format!("cam: {{{} record: yes}},", keys(own))).unwrap_or_default(),
            if self.has_all_others { "all_others: ," } else { "" },
        )
    }
}

impl<'a> World<'a> {
    fn new(seed: u64, without: Option<Without>, configs: &'a mut HashMap<Settings, Arc<Config>>) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let [has_all_others, deletes_oldest, deletes_before_upload] =
            [0.7, 0.5, 0.3].map(|share| rng.random_bool(share));
        let file = Settings {
            own: Some([Some(9), Some(27)]),
            has_all_others,
            deletes_oldest,
            deletes_before_upload,
            ..Settings::default()
        };
        let now = 20_000 * DAY;
        Self {
            has_peers: rng.random_bool(0.5),
            rng,
            without,
            configs,
            now,
            clock_error: 0,
            is_storage_up: true,
            in_force: [0, 1].map(|tier| file.retention(tier)),
            settings: file.clone(),
            file,
            revision: 0,
            log: ClockLog::new(now),
            notes: Default::default(),
            segments: Vec::new(),
            deleted: [0; 3],
        }
    }

    fn run(&mut self, with_settings: bool, with_clocks: bool) -> Outcome {
        self.round(false)?;
        for _ in 0..STEPS {
            let mut is_released = false;
            match self.rng.random_range(0..20) {
                0..=2 if with_settings && self.is_storage_up => self.change_settings(),
                3 if with_settings && self.is_storage_up => self.lose_data_folder(),
                4 | 5 if with_clocks => self.step_clock(),
                6 => self.restart(),
                7 => self.is_storage_up ^= true,
                8 if with_clocks => self.has_peers ^= true,
                9 => self.damage(),
                10 | 11 => self.fill_disk()?,
                12 => is_released = self.is_storage_up && self.rng.random_bool(0.3),
                _ => self.record(),
            }
            self.round(is_released)?;
        }
        self.finish()
    }

    /// With everything in order again, all that has expired goes.
    fn finish(&mut self) -> Outcome {
        self.clock_error = 0;
        self.is_storage_up = true;
        self.has_peers = true;
        self.log.advance(self.now, 0);
        self.round(false)?;
        let own = self.settings.own.map_or(Some(1), |own| own[0]);
        self.state([own, Some(2)]);
        // Footage may have been promised to stay for ever.
        let is_kept = self.rules(1).is_some_and(|rules| rules.retention.kept_micros(i64::MIN) == FOREVER);
        self.round(is_kept)?;
        for _ in 0..2 {
            self.pass(200 * DAY);
            self.round(false)?;
        }
        let is_left = |segment: &Segment| !segment.is_protected && segment.bytes != [None; 2];
        if self.segments.iter().any(is_left) { Err("expired footage was never deleted") } else { Ok(()) }
    }

    const fn wall(&self) -> i64 {
        self.now + self.clock_error
    }

    fn pass(&mut self, time: i64) {
        self.now += time;
        self.log.advance(self.wall(), time);
    }

    fn record(&mut self) {
        self.pass(HOUR);
        if self.settings.is_configured() {
            let is_protected = self.rng.random_bool(0.1);
            self.segments.push(Segment {
                born: self.now,
                date: self.wall(),
                bytes: [Some(100), None],
                is_protected,
                ..Segment::default()
            });
        }
        let hours = self.rng.random_range(1..72);
        self.pass(hours * HOUR);
    }

    /// The user writes these values into the path's entry.
    fn state(&mut self, own: [Option<i64>; 2]) {
        let before = self.settings.own.replace(own);
        for tier in 0..2 {
            match before.map(|before| before[tier]) {
                // A pattern that has stood in for the entry promises nothing.
                None => {}
                Some(before) if before == own[tier] => {}
                Some(_) if own[tier].is_some() => self.replace_value(tier),
                Some(_) => self.promise(tier),
            }
        }
        self.reconfigured();
    }

    fn change_settings(&mut self) {
        let tier = self.rng.random_range(0..2);
        let days = [None, Some(3), Some(9), Some(27)][self.rng.random_range(0..4)];
        let mut own = self.settings.own.unwrap_or_default();
        match self.rng.random_range(0..5) {
            0 => {
                if self.settings.own.take().is_some() {
                    (0..2).for_each(|tier| self.promise(tier));
                }
            }
            1 | 2 if self.settings.is_configured() => {
                let before = std::mem::replace(&mut self.settings.defaults[tier], days);
                match (own[tier], before, days) {
                    (None, Some(_), None) => self.promise(tier),
                    (None, _, Some(_)) if before != days => self.replace_value(tier),
                    _ => {}
                }
            }
            _ => {
                own[tier] = days;
                return self.state(own);
            }
        }
        self.reconfigured();
    }

    fn lose_data_folder(&mut self) {
        (0..2).for_each(|tier| self.promise(tier));
        self.segments.iter_mut().for_each(|segment| segment.is_confirmed = false);
        self.settings = self.file.clone();
        self.reconfigured();
        self.revision = 0;
    }

    /// The existing footage is owed the retention that it has.
    fn promise(&mut self, tier: usize) {
        let in_force = self.in_force[tier];
        let existing = self.segments.iter_mut().filter(|segment| segment.bytes[tier].is_some());
        existing.for_each(|segment| segment.owed[tier] = segment.owed[tier].max(in_force));
    }

    /// The footage that has the value in force follows the next one.
    fn replace_value(&mut self, tier: usize) {
        let in_force = self.in_force[tier];
        self.segments
            .iter_mut()
            .filter(|segment| segment.owed[tier] == in_force)
            .for_each(|segment| segment.owed[tier] = 0);
    }

    fn reconfigured(&mut self) {
        self.revision += 1;
        if self.settings.is_configured() {
            self.in_force = [0, 1].map(|tier| self.settings.retention(tier));
        }
    }

    fn step_clock(&mut self) {
        self.clock_error = [0, 0, -60, -2, 2, 40][self.rng.random_range(0..6)] * DAY;
        if self.rng.random_bool(0.5) {
            self.log.advance(self.wall(), 0);
        } else {
            self.log.resume(self.wall());
        }
    }

    fn restart(&mut self) {
        self.now += [0, 5 * HOUR, 20 * DAY][self.rng.random_range(0..3)];
        self.log = serde_json::from_str(&serde_json::to_string(&self.log).unwrap()).unwrap();
        self.notes = serde_json::from_str(&serde_json::to_string(&self.notes).unwrap()).unwrap();
        self.log.resume(self.wall());
    }

    fn damage(&mut self) {
        let index = self.rng.random_range(0..=self.segments.len());
        if let Some(bytes) = self.segments.get_mut(index).and_then(|segment| segment.bytes[0].as_mut()) {
            *bytes /= 4;
        }
    }

    fn clock(&mut self) -> ClockView {
        if self.without == Some(Without::DoubtAboutClocks) {
            return ClockView { log: ClockLog::new(self.wall()), opinion: Opinion::None };
        }
        let opinion = Opinion::of(&[-self.clock_error; 2][..if self.has_peers { 2 } else { 0 }], 3, &[]);
        self.log.hear(opinion);
        ClockView { log: self.log.clone(), opinion }
    }

    /// Updates the notes of a tier as a survey does, and returns its rules.
    fn rules(&mut self, tier: usize) -> Option<SeriesRules> {
        let parse = |settings: &Settings| Arc::new(weft_config::testing::config(&settings.yaml()));
        let config = &**self.configs.entry(self.settings.clone()).or_insert_with_key(parse);
        let notes = &mut self.notes[tier];
        if self.without == Some(Without::Memory) {
            *notes = RetentionNotes::default();
        }
        let history = ConfigHistory { previous: config, config, revision: self.revision, removed: &[] };
        let applied = notes.apply((&cam(), ""), TIERS[tier], history, |config, path| config.path(path).is_some());
        let dates = self.segments.iter().filter(|segment| segment.bytes[tier].is_some()).map(|segment| segment.date);
        let horizon = dates.clone().map(|date| date + 1).fold(self.now + self.clock_error, i64::max);
        notes.settle((&cam(), ""), dates.min().unwrap_or(i64::MAX), horizon, 0..0);
        applied.map(|applied| applied.rules)
    }

    fn round(&mut self, is_released: bool) -> Outcome {
        let clock = self.clock();
        if let Some(rules) = self.rules(0).filter(|_| self.is_storage_up && self.settings.is_configured()) {
            self.upload(&rules, &clock)?;
        }
        for tier in 0..if self.is_storage_up { 2 } else { 1 } {
            let Some(rules) = self.rules(tier) else { continue };
            for index in 0..self.segments.len() {
                match self.facts(index, tier, &rules, &clock).map(|facts| rules.judge(&facts, &clock)) {
                    Some(SegmentFate::Delete) => self.delete(index, tier, EvictionRank::Expired, 0)?,
                    Some(SegmentFate::Held(_)) if is_released => self.delete(index, tier, EvictionRank::Oldest, 2)?,
                    _ => {}
                }
            }
        }
        if is_released {
            self.notes.iter_mut().for_each(|notes| notes.release(None));
            for segment in &mut self.segments {
                segment.owed = [0; 2];
            }
        }
        Ok(())
    }

    fn upload(&mut self, rules: &SeriesRules, clock: &ClockView) -> Outcome {
        for segment in &mut self.segments {
            let [Some(local), stored] = segment.bytes else { continue };
            if !segment.is_protected
                && rules.is_past_storage(&SegmentFacts { date: segment.date, ..SegmentFacts::default() }, clock)
            {
                continue;
            }
            let is_careless = self.without == Some(Without::KeepingLongerObjects);
            if stored.is_none_or(|stored| if is_careless { stored != local } else { may_replace(stored, local) }) {
                if stored > Some(local) {
                    return Err(SHORTENED);
                }
                segment.bytes[1] = Some(local);
                segment.upload = Some((self.now, clock.is_misdated(segment.date)));
            }
            segment.is_confirmed = true;
        }
        Ok(())
    }

    fn fill_disk(&mut self) -> Outcome {
        let clock = self.clock();
        let Some(rules) = self.rules(0) else { return Ok(()) };
        let candidate = |index| {
            let facts = self.facts(index, 0, &rules, &clock)?;
            Some((
                index,
                (rules.eviction_rank(&facts, &clock)?, clock.likely_age(facts.date), self.segments[index].bytes[0]?),
            ))
        };
        let mut candidates = (0..self.segments.len()).filter_map(candidate).collect();
        let missing = self.rng.random_range(1..300);
        let chosen = choose_evictions(&mut candidates, |(_, description)| *description, missing, missing + 50);
        chosen.into_iter().try_for_each(|(index, (rank, ..))| self.delete(index, 0, rank, 1))
    }

    fn facts(&self, index: usize, tier: usize, rules: &SeriesRules, clock: &ClockView) -> Option<SegmentFacts> {
        let segment = &self.segments[index];
        let upload = segment.upload.filter(|_| tier == 1);
        let local = SegmentFacts { date: segment.date, ..SegmentFacts::default() };
        let dated =
            upload.map_or(local, |(at, is_misdated)| rules.stored_facts((segment.date, 0), at, is_misdated, clock));
        let facts = SegmentFacts { is_pinned: segment.is_protected, is_uploaded: segment.is_confirmed, ..dated };
        segment.bytes[tier].map(|_| facts)
    }

    /// Checks a deletion, and counts it under `cause`.
    fn delete(&mut self, index: usize, tier: usize, rank: EvictionRank, cause: usize) -> Outcome {
        let Settings { deletes_oldest, deletes_before_upload, .. } = self.settings;
        let wall = self.wall();
        let segment = &mut self.segments[index];
        segment.bytes[tier] = None;
        self.deleted[cause] += 1;
        let has_expired = |tier: usize| self.now - segment.born >= self.in_force[tier].max(segment.owed[tier]);
        if segment.is_protected {
            return Err("a protected file was deleted");
        }
        if tier == 0
            && segment.upload.is_none()
            && !has_expired(1)
            && !(deletes_oldest && deletes_before_upload && cause == 1)
        {
            return Err("a file that awaited its upload was deleted");
        }
        let is_allowed = match rank {
            EvictionRank::Expired => has_expired(tier),
            EvictionRank::Oldest => deletes_oldest && cause == 1 || wall - segment.date >= self.in_force[tier],
        };
        if is_allowed { Ok(()) } else { Err(EARLY) }
    }
}

/// Returns the first promise that any history breaks.
fn first_failure(without: Without, with_settings: bool, with_clocks: bool) -> Option<&'static str> {
    let mut configs = HashMap::new();
    (0..SEEDS).find_map(|seed| World::new(seed, Some(without), &mut configs).run(with_settings, with_clocks).err())
}

#[test]
fn random_histories_lose_nothing_early() {
    let mut configs = HashMap::new();
    let mut deleted = [0; 3];
    for seed in 0..std::env::var("WEFT_MODEL_SEEDS").map_or(SEEDS, |seeds| seeds.parse().unwrap()) {
        let mut world = World::new(seed, None, &mut configs);
        assert_eq!(world.run(true, true), Ok(()), "seed {seed}");
        deleted = std::array::from_fn(|cause| deleted[cause] + world.deleted[cause]);
    }
    assert!(deleted.iter().all(|count| *count >= 50), "the histories are too tame: {deleted:?}");
}

#[test]
fn model_finds_each_missing_safeguard() {
    assert_eq!(first_failure(Without::Memory, true, false), Some(EARLY));
    assert_eq!(first_failure(Without::DoubtAboutClocks, false, true), Some(EARLY));
    assert_eq!(first_failure(Without::KeepingLongerObjects, false, false), Some(SHORTENED));
}

#[test]
fn footage_of_1970_is_evicted_by_its_true_age() {
    let config = weft_config::testing::config(
        "paths: {cam: {record: yes, recordDeleteAfter: 30d, recordWhenFull: deleteOldest}}",
    );
    let rules = SeriesRules::fresh(&config, &cam()).unwrap();
    let now = 21_000 * DAY;
    let dates = [now - 9 * DAY, now - DAY, HOUR, 2 * HOUR];
    let check = |log: &ClockLog| {
        let clock = ClockView { log: log.clone(), opinion: Opinion::None };
        for facts in dates.map(|date| SegmentFacts { date, ..SegmentFacts::default() }) {
            assert_eq!(rules.judge(&facts, &clock), SegmentFate::Keep);
            assert_eq!(rules.eviction_rank(&facts, &clock), Some(EvictionRank::Oldest));
        }
        assert!(dates.is_sorted_by_key(|date| -clock.likely_age(*date)), "{log:?}");
    };
    check(&ClockLog::new(3 * HOUR));
    let mut log = ClockLog::new(now);
    log.resume(0);
    log.advance(3 * HOUR, 3 * HOUR);
    check(&log);
    log.advance(now + 3 * HOUR, 0);
    check(&log);
    log.hear(Opinion::Confirms);
    check(&log);
    check(&log.released());
}
