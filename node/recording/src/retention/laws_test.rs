//! Laws that hold after any history of changes. They know which camera recorded a file, and nothing of the notes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;
use weft_base::clock::unix_micros;
use weft_config::record::RecordConfig;
use weft_config::{Config, Document, Draft, Edit, EffectiveConfig, LoadSource, LocalConfig, RevisionInfo};
use weft_proto::id::PathName;
use weft_proto::time::WallClock;

use super::Retention;
use super::clock::{ClockLog, ClockView, Opinion};
use super::eviction::take_evictions;
use super::rules::EvictionRank;
use super::scan::{Candidate, DiskScan, ScanGoal};
use crate::files::NOTES_FILE;
use crate::testing::Disk;
use crate::write::SpaceNeed;

const DAY: i64 = 86_400_000_000;
const NAMES: [&str; 3] = ["door", "gate", "yard"];
const STEPS: i64 = 12;

struct Recorder {
    rng: StdRng,
    disk: Disk,
    retention: Arc<Retention>,
    config: Arc<EffectiveConfig>,
    now: i64,
    /// The date of each file, and the present name of its camera unless that has been deleted.
    files: BTreeMap<String, (i64, Option<String>)>,
    /// For the message of a failure.
    history: String,
}

fn recorders() -> impl Iterator<Item = Recorder> {
    (0..std::env::var("WEFT_MODEL_SEEDS").map_or(20, |seeds| seeds.parse().unwrap())).map(Recorder::new)
}

fn names(files: &[Candidate]) -> BTreeSet<String> {
    files.iter().map(|file| file.file.clone()).collect()
}

impl Recorder {
    fn new(seed: u64) -> Self {
        let disk = Disk::new("");
        let file = disk.folder.path().join("weft.yml");
        let place = disk.folder.path().join("r/%path/%s");
        let pattern = if seed.is_multiple_of(2) { "all_others: " } else { "" };
        let defaults = format!("record: yes, recordDeleteAfter: 27d, recordPath: '{}'", place.display());
        fs::write(&file, format!("pathDefaults: {{{defaults}}}\npaths: {{door: , yard: , {pattern}}}")).unwrap();
        let local = LocalConfig::of(&Config::load(&LoadSource::file(file)).unwrap());
        let config = Arc::new(EffectiveConfig::of(local.into(), 0, Document::default()));
        disk.node.services.config.store(Arc::new(config.config.clone()));
        Self {
            rng: StdRng::seed_from_u64(seed),
            retention: disk.retention(),
            disk,
            config,
            now: unix_micros(SystemTime::now()) / DAY * DAY,
            files: BTreeMap::new(),
            history: format!("seed {seed}"),
        }
    }

    fn clock(&self, days_ahead: i64) -> ClockView {
        ClockView { log: ClockLog::new(self.now + days_ahead * DAY), opinion: Opinion::None }
    }

    /// Every camera records a file, a day passes, and the process may restart.
    async fn record(&mut self) {
        for path in self.config.config.paths.names() {
            self.now += 1_000_000;
            let template = self.config.config.record(&path).template.as_ref().unwrap();
            let file = template.format(&path, WallClock::from_unix_micros(self.now), 0);
            self.disk.touch(&file);
            self.files.insert(file, (self.now, Some(path.to_string())));
        }
        self.now += DAY;
        self.clean().await;
        if self.rng.random_bool(0.2) {
            let Retention { files, buckets, metrics, .. } = &*self.retention;
            self.retention = Arc::new(Retention::load(files.clone(), buckets.clone(), metrics.clone()));
            self.retention.set_revision(self.config.revision);
        }
    }

    /// Returns the files that have been deleted.
    async fn clean(&mut self) -> BTreeSet<String> {
        self.retention.clean(self.clock(0)).await;
        self.files.extract_if(.., |file, _| !Path::new(file).exists()).map(|(file, _)| file).collect()
    }

    fn random_edit(&mut self, retentions: &[&str], storages: &[&str]) -> Edit {
        let rng = &mut self.rng;
        let place = self.disk.folder.path().join(["r/%path/%s", "r/%path/%Y/%s", "s/%path/%s"].choose(rng).unwrap());
        let keys = match rng.random_range(0..7) {
            0..=2 => json!({"recordDeleteAfter": retentions.choose(rng)}),
            3 | 4 => json!({"recordWhenFull": (["stop", "deleteOldest"].choose(rng))}),
            5 => json!({"recordPath": place}),
            _ => json!({"recordUploadPath": storages.choose(rng)}),
        };
        let keys = serde_json::from_value(keys).unwrap();
        let name = (*NAMES.choose(rng).unwrap()).to_owned();
        let is_free = |name: &str| !self.config.config.paths.has_entry(name);
        match (rng.random_range(0..10), NAMES.into_iter().find(|name| is_free(name))) {
            (0 | 1, _) => Edit::Defaults(keys),
            _ if is_free(&name) => Edit::AddPath(name, keys),
            (2..=4, Some(free)) => Edit::RenamePath(name, free.to_owned()),
            (2 | 5, _) => Edit::DeletePath(name),
            (6, _) => Edit::ReplacePath(name, keys),
            _ => Edit::PatchPath(name, keys),
        }
    }

    fn draft(&self, edit: &Edit) -> Draft {
        let mut draft = Draft::at(self.config.clone(), self.now);
        draft.accept(draft.prepare(edit).unwrap()).unwrap();
        draft
    }

    fn apply(&mut self, edit: &Edit) {
        self.history += &format!("\n{:.150}", format!("{edit:?}"));
        let document = self.draft(edit).document(false, RevisionInfo::default());
        self.config = Arc::new(self.config.followed_by(self.config.revision + 1, document, None));
        self.disk.node.services.config.store(Arc::new(self.config.config.clone()));
        self.retention.note_removed(&self.config.removed_paths);
        self.retention.set_revision(self.config.revision);
        let steps = if let Edit::Batch(edits) = edit { &edits[..] } else { std::slice::from_ref(edit) };
        for (_, camera) in self.files.values_mut() {
            for step in steps {
                match step {
                    Edit::RenamePath(from, to) if camera.as_ref() == Some(from) => *camera = Some(to.clone()),
                    Edit::DeletePath(name) if camera.as_ref() == Some(name) => *camera = None,
                    _ => {}
                }
            }
        }
    }

    fn rollback(&self) -> Edit {
        Edit::Rollback(0, self.config.document.over(&self.config.local.shared).into())
    }

    /// Fails unless requests and the cleanup both take each file for that of the camera which has recorded it.
    fn check_cameras(&self) {
        let paths = &self.config.config.paths;
        for (file, (date, camera)) in &self.files {
            let Some(camera) = camera else { continue };
            let name =
                PathName::new(NAMES.into_iter().find(|name| file.contains(&format!("/{name}/"))).unwrap()).unwrap();
            let finds_it =
                |path: &PathName| paths.footage_of(path).iter().any(|it| it.name == name && it.dates.contains(date));
            let found_by: Vec<_> = paths.names().filter(finds_it).map(|path| path.to_string()).collect();
            let places = self.retention.files.places(&self.retention.files.config.load());
            let series = places.series_of_file(&name, file).unwrap();
            let follows = self.retention.rules_of(&series, |rules| rules.followed_path(&name, *date)).unwrap();
            let answers = [&found_by.join(" "), paths.camera_of(&name, *date).as_str(), follows.as_str()];
            assert_eq!(answers, [camera; 3], "{file}: {}", self.history);
        }
    }

    async fn step(&mut self, storages: &[&str]) {
        self.record().await;
        let edit = self.random_edit(&["3d", "9d", "27d"], storages);
        self.apply(&edit);
    }

    fn evictable(&self) -> Vec<Candidate> {
        let device = weft_base::sys::fs::device(self.disk.folder.path()).unwrap();
        self.retention.survey(&self.clock(0), ScanGoal::Space { device, bytes: 0 }).0
    }

    /// The files that will have expired after some days, as a plan sees them.
    fn expired(&self, planned: Config, days_ahead: i64) -> BTreeSet<String> {
        let planned = Arc::new(planned);
        let places = self.retention.files.places(&self.retention.files.config.load()).under(planned.clone());
        let mut files = self.retention.preview(&places, Some(&planned), |scan| {
            let clock = &self.clock(days_ahead);
            DiskScan { clock, notes: scan.notes.clone(), proven: BTreeSet::new(), ..*scan }
                .run(ScanGoal::Overdue)
                .candidates
        });
        files.retain(|file| file.rank == EvictionRank::Expired);
        names(&files)
    }

    fn settings_of(&self, file: &str) -> Option<&RecordConfig> {
        Some(self.config.config.record(&PathName::new(self.files[file].1.as_ref()?).ok()?))
    }
}

#[actix::test]
async fn oldest_goes_first() {
    for mut recorder in recorders() {
        for _ in 0..STEPS {
            recorder.step(&["", "/mistyped"]).await;
            let history = &recorder.history;
            let mut candidates = recorder.evictable();
            let mut left = recorder.files.clone();
            let one_file = SpaceNeed { needed: 1, ..SpaceNeed::new(Path::new(""), 0, 0) };
            let must_make_way = |file: &String| recorder.settings_of(file).is_some_and(|it| it.deletes_oldest);
            while let Some(next) = take_evictions(&mut candidates, &one_file, 0, &recorder.config.config).pop() {
                let (date, _) = left.remove(&next.file).unwrap();
                let older = left.iter().find(|(file, (other, _))| *other < date && must_make_way(file));
                assert!(
                    older.is_none() || next.rank == EvictionRank::Expired,
                    "{} before {older:?}: {history}",
                    next.file
                );
                let kept_for = recorder.settings_of(&next.file).and_then(|it| it.delete_after).unwrap_or_default();
                let is_overdue = recorder.now - date >= kept_for.as_micros() as i64;
                assert!(
                    is_overdue || must_make_way(&next.file) && next.rank == EvictionRank::Oldest,
                    "{}: {history}",
                    next.file
                );
            }
            assert_eq!(left.into_keys().find(must_make_way), None, "{history}");
        }
    }
}

#[actix::test]
async fn undone_change_leaves_footage_as_it_was() {
    for mut recorder in recorders() {
        for _ in 0..STEPS {
            recorder.step(&[""]).await;
            recorder.clean().await;
            let outlook = |recorder: &Recorder| {
                let mut evictable = names(&recorder.evictable());
                evictable.retain(|file| recorder.settings_of(file).is_some());
                (evictable, [0, 4, 10].map(|days| recorder.expired(recorder.config.config.clone(), days)))
            };
            let (evictable, expired) = outlook(&recorder);
            let cameras = recorder.files.clone();
            let undo = recorder.rollback();
            let edit = recorder.random_edit(&["2d", "9d", "27d", "50d"], &["/mistyped"]);
            recorder.apply(&edit);
            // A survey notes the change.
            recorder.evictable();
            recorder.apply(&undo);
            recorder.files = cameras;

            let (evictable_now, expired_now) = outlook(&recorder);
            assert_eq!(evictable_now, evictable, "{}", recorder.history);
            // A path that is renamed to a deleted one's name takes over its footage, and keeps it when it is renamed back.
            let is_taken_over =
                |file: &str| matches!(edit, Edit::RenamePath(..)) && recorder.settings_of(file).is_none();
            // Taking a key away again is not a request to delete, so footage may stay longer.
            for (now, before) in expired_now.iter().zip(&expired) {
                assert_eq!(now.difference(before).find(|file| !is_taken_over(file)), None, "{}", recorder.history);
            }
        }
    }
}

#[actix::test]
async fn footage_expires_as_planned() {
    let mut count = 0;
    for mut recorder in recorders() {
        for _ in 0..STEPS {
            recorder.record().await;
            let edit = recorder.random_edit(&["3d", "9d", "27d"], &[""]);
            // This is how another node learns of the change.
            let planned =
                recorder.expired(recorder.draft(&edit).recording_change(None).applied_to(&recorder.config), 0);
            recorder.apply(&edit);
            assert_eq!(recorder.clean().await, planned, "{}", recorder.history);
            count += planned.len();
        }
    }
    assert!(count >= 20, "the histories are too tame: {count}");
}

#[actix::test]
async fn release_follows_a_rename() {
    let keys = |keys| serde_json::from_value(keys).unwrap();
    for reuses_name in [false, true] {
        let mut recorder = Recorder::new(1);
        recorder.apply(&Edit::PatchPath("door".into(), keys(json!({"recordDeleteAfter": "90d"}))));
        recorder.record().await;
        let footage = BTreeSet::from_iter(recorder.files.keys().filter(|file| file.contains("/door/")).cloned());
        recorder.apply(&Edit::RenamePath("door".into(), "gate".into()));
        recorder.clean().await;
        // Without its key, the camera has the default of 27 days, and its older footage is held.
        recorder.apply(&Edit::ReplacePath("gate".into(), keys(json!({}))));
        if reuses_name {
            recorder.apply(&Edit::AddPath("door".into(), keys(json!({}))));
        }
        recorder.clean().await;
        recorder.now += 40 * DAY;
        assert!(recorder.clean().await.is_disjoint(&footage));
        for (name, deleted) in [("door", BTreeSet::new()), ("gate", footage)] {
            recorder.retention.release(Some(&PathName::new(name).unwrap()));
            assert_eq!(recorder.clean().await, deleted, "release {name}, name reused: {reuses_name}");
        }
    }
}

#[actix::test]
async fn footage_stays_its_cameras() {
    let rename = |from: &str, to: &str| Edit::RenamePath(from.into(), to.into());
    for mut recorder in recorders() {
        for _ in 0..STEPS {
            recorder.record().await;
            let undo = recorder.rollback();
            let cameras = recorder.files.clone();
            // No survey runs between these, as on a node that is stopped.
            let mut only_renames = true;
            for _ in 0..recorder.rng.random_range(1..4) {
                recorder.now += 1_000_000;
                let names: Vec<_> = recorder.config.config.paths.names().map(|name| name.to_string()).collect();
                let edit = match &names[..] {
                    [one, other, ..] if recorder.rng.random_bool(0.3) => {
                        Edit::Batch(vec![rename(one, "spare"), rename(other, one), rename("spare", other)])
                    }
                    _ => recorder.random_edit(&["50d"], &[""]),
                };
                only_renames &= !matches!(edit, Edit::DeletePath(_) | Edit::AddPath(..));
                recorder.apply(&edit);
            }
            recorder.now += 1_000_000;
            recorder.clean().await;
            recorder.check_cameras();
            if only_renames && recorder.rng.random_bool(0.3) {
                recorder.apply(&undo);
                recorder.files.iter_mut().for_each(|(file, known)| known.clone_from(&cameras[file]));
                recorder.clean().await;
                recorder.check_cameras();
            }
        }
    }
}

#[actix::test]
async fn renamed_footage_without_a_note_follows_its_camera() {
    for seed in [0, 1] {
        let mut recorder = Recorder::new(seed);
        recorder.apply(&Edit::PatchPath(
            "door".into(),
            serde_json::from_value(json!({"recordDeleteAfter": "90d"})).unwrap(),
        ));
        recorder.record().await;
        let footage = BTreeSet::from_iter(recorder.files.keys().filter(|file| file.contains("/door/")).cloned());
        recorder.apply(&Edit::RenamePath("door".into(), "gate".into()));
        recorder.clean().await;
        fs::remove_file(recorder.disk.folder.path().join("r").join(NOTES_FILE)).unwrap();
        recorder.retention = recorder.disk.retention();
        recorder.now += 40 * DAY;
        assert!(recorder.clean().await.is_disjoint(&footage));
        recorder.now += 60 * DAY;
        assert_eq!(recorder.clean().await, footage);
    }
}

#[actix::test]
async fn clock_that_was_ahead_gives_no_later_camera_away() {
    let mut recorder = Recorder::new(1);
    recorder.disk.touch(&format!("r/door/{}.mp4", (recorder.now + 365 * DAY) / 1_000_000));
    recorder.record().await;
    recorder.apply(&Edit::RenamePath("door".into(), "gate".into()));
    recorder.record().await;
    recorder.apply(&Edit::AddPath("door".into(), serde_json::from_value(json!({"recordDeleteAfter": "90d"})).unwrap()));
    recorder.record().await;
    recorder.check_cameras();
    recorder.now += 40 * DAY;
    recorder.clean().await;
    assert!(recorder.files.values().map(|(_, camera)| camera.as_deref()).eq([Some("door")]));
}
