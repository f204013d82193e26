//! Takes turns on a full disk until a rule is broken.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant};

use jiff::Timestamp;

use super::archive::{DiskListing, SegmentFile, list_disk};
use super::deletions::DiskChange;
use super::last_minute::LastMinute;
use super::recorder::FullRecorder;
use super::step::{DiskSetup, DiskStep, DiskTurn, FullPolicy, NAMES};
use crate::experiment::Result;
use crate::experiment::drill::cameras::FPS;
use crate::experiment::drill::footage::Frames;
use crate::experiment::drill::gaps::holes;
use crate::experiment::drill::judge::{DrillRule, Judgement, REFETCH_PAUSE};
use crate::experiment::drill::run::DrillOutcome;
use crate::experiment::drill::site::{DrillOptions, require};
use crate::experiment::target::retry;
use crate::sys::process;

/// A change stays at least this long before the next one, or before it is undone.
const CHANGE_TIME_MIN: Duration = Duration::from_secs(2);

/// A turn waits this long for the node to need space. That takes longer only if expired footage has made some.
const DELETION_WITHIN: Duration = Duration::from_secs(16);

/// The files that are chosen together are deleted within this time, in any order.
const BATCH_TIME: Duration = Duration::from_secs(1);

/// The lengths of downloads. The second has a margin, because the dates of frames are not exact.
const RECENT: Duration = Duration::from_secs(5);
const OVER_A_MINUTE: Duration = Duration::from_secs(66);

const DAY: Duration = Duration::from_secs(86_400);

struct DiskTrial<'a> {
    recorder: FullRecorder<'a>,
    setup: DiskSetup,
    /// By the number of the camera.
    minutes: BTreeMap<u16, LastMinute>,
    /// The disk and the storage when deletions were last judged.
    listing: DiskListing,
    uploads: BTreeSet<Timestamp>,
    /// The frames at which a camera was told to disconnect. It sent nothing to record for a while after each.
    disconnected: Frames,
}

/// Takes those of the turns that are possible. Fails if the node does not start.
pub(in crate::experiment::drill) fn run(
    options: &DrillOptions,
    progress: fn(&str),
    turns: &[DiskTurn],
) -> Result<DrillOutcome<DiskTurn>> {
    let setup = DiskSetup::new();
    let mut recorder = FullRecorder::new(options, &setup)?;
    let listing = list_disk(&recorder.disk);
    recorder.start()?;
    let mut trial = DiskTrial {
        recorder,
        setup,
        minutes: BTreeMap::new(),
        listing,
        uploads: BTreeSet::new(),
        disconnected: Frames::new(),
    };
    let begun = Instant::now();
    let wait = DiskTurn { step: DiskStep::Wait, undo: false };
    let mut taken = Vec::new();
    let mut verdict = trial.take(&wait);
    for turn in turns {
        if verdict.is_err() || process::is_interrupted() {
            break;
        }
        if !trial.setup.allows(turn) {
            continue;
        }
        let from = begun.elapsed().as_secs_f64();
        let described = serde_json::to_string(turn).unwrap_or_default();
        progress(&format!("{from:6.1} s  {described}"));
        trial.recorder.machines.transcript.push(format!("\n# {described}"));
        verdict = trial.take(turn);
        taken.push((turn.clone(), from..begun.elapsed().as_secs_f64()));
    }
    let verdict = verdict.and_then(|()| trial.take(&wait));
    Ok(DrillOutcome::collect(&mut trial.recorder.machines, taken, verdict))
}

impl DiskTrial<'_> {
    fn take(&mut self, turn: &DiskTurn) -> Judgement {
        let may_stop = self.setup.policy == FullPolicy::Stop || matches!(turn.step, DiskStep::WhenFull { .. });
        for (path, camera) in &self.setup.cameras {
            if turn.step.disconnects(path) {
                self.minutes.entry(camera.number).or_default().disconnect();
                if !matches!(turn.step, DiskStep::Restart { .. }) {
                    self.disconnected.insert((camera.number, self.recorder.cameras.now()));
                }
            }
        }
        if turn.undo {
            self.perform_and_undo(&turn.step)?;
        } else {
            DrillRule::Works.unless(self.recorder.perform(&turn.step))?;
        }
        self.setup.apply(turn);
        if may_stop {
            // Under `stop`, cameras need not record, and their old files rightly outlast those of deleted cameras.
            self.minutes.clear();
            self.judge_deletions(FullPolicy::Stop)?;
        }
        if self.setup.policy == FullPolicy::Stop {
            sleep(CHANGE_TIME_MIN);
            return self.judge_deletions(FullPolicy::Stop).map(drop);
        }

        let listing = list_disk(&self.recorder.disk);
        self.judge_recording(if turn.undo { DrillRule::Undo } else { DrillRule::LastMinute })?;
        // A step shows its effect when the node next needs space.
        let has_deleted = || listing.keys().any(|file| !self.recorder.disk.join(&file.name).exists());
        let _ = retry(DELETION_WITHIN, || require(has_deleted(), String::new));
        let evicted = self.judge_deletions(FullPolicy::DeleteOldest)?;
        // The list is saved every few seconds.
        if let Some(file) = evicted.filter(|_| turn.step != DiskStep::Restart { kill: true }) {
            DrillRule::NoSilentGap.unless(retry(self.recorder.options.patience, || self.check_listed(&file)))?;
        }
        self.judge_last_minute()
    }

    fn perform_and_undo(&mut self, step: &DiskStep) -> Judgement {
        let before = DrillRule::Works.unless(self.recorder.settings())?;
        let revision = DrillRule::Works.unless(self.recorder.revision())?;
        DrillRule::Works.unless(self.recorder.perform(step))?;
        sleep(CHANGE_TIME_MIN);
        DrillRule::Undo.unless(self.recorder.roll_back(revision))?;
        let after = DrillRule::Works.unless(self.recorder.settings())?;
        let differences: Vec<_> = before.symmetric_difference(&after).collect();
        DrillRule::Undo.unless(require(differences.is_empty(), || format!("these settings differ: {differences:?}")))
    }

    /// Waits until each camera has a new frame that can be played. From there on, it may have no hole.
    fn judge_recording(&mut self, rule: DrillRule) -> Judgement {
        let since = self.recorder.cameras.now();
        sleep(CHANGE_TIME_MIN);
        let recorded = retry(self.recorder.options.patience, || {
            for (path, camera) in &self.setup.cameras {
                if frames_of(&self.recorder.play(path, RECENT)?, camera.number).last() <= Some(&since) {
                    sleep(REFETCH_PAUSE);
                    return Err(format!("{path} has no new footage"));
                }
            }
            Ok(())
        });
        rule.unless(recorded)?;
        self.judge_last_minute()
    }

    /// Plays each camera by its present name alone, so a rename must not cost it any frames.
    fn judge_last_minute(&mut self) -> Judgement {
        for (path, camera) in &self.setup.cameras {
            let frames = DrillRule::LastMinute.unless(self.recorder.play(path, OVER_A_MINUTE))?;
            let now = self.recorder.cameras.now();
            let named = |why| format!("{path} {why}");
            let minute = self.minutes.entry(camera.number).or_default();
            DrillRule::LastMinute.unless(minute.check(&frames_of(&frames, camera.number), now).map_err(named))?;

            let mut others = self.setup.cameras.values().map(|other| other.number).filter(|it| *it != camera.number);
            let stranger = others.find(|other| !frames_of(&frames, *other).is_empty());
            DrillRule::SameCamera
                .unless(stranger.map_or(Ok(()), |other| Err(named(format!("shows camera {other}")))))?;

            let mut holes = holes(&frames, camera.number);
            let disconnected = frames_of(&self.disconnected, camera.number);
            holes.retain(|hole| disconnected.range(hole.start.saturating_sub(FPS)..hole.end).next().is_none());
            if !holes.is_empty() {
                let listed =
                    self.recorder.gaps(path).and_then(|gaps| gaps.explains(&holes, self.recorder.cameras.now()));
                DrillRule::NoSilentGap.unless(listed.map_err(named))?;
            }
        }
        Ok(())
    }

    /// Fails unless a file that has made way is in the storage, or in a list of gaps.
    fn check_listed(&self, file: &SegmentFile) -> Result<()> {
        let lists_it =
            |path| self.recorder.gaps(path).is_ok_and(|gaps| gaps.has(file.start + Duration::from_millis(500)));
        let is_known = self.recorder.uploads().contains(&file.start) || NAMES.into_iter().any(lists_it);
        require(is_known, || format!("{} was deleted early, and no list says so", file.name.display()))
    }

    /// Judges the deletions since the last call, and returns the newest of those for space. Their order counts only under
    /// `deleteOldest`.
    fn judge_deletions(&mut self, policy: FullPolicy) -> Judgement<Option<SegmentFile>> {
        let uploads = self.recorder.uploads();
        let listing = list_disk(&self.recorder.disk);
        let change = DiskChange {
            before: &self.listing,
            after: &listing,
            protected: &self.recorder.protected,
            expiry: Timestamp::now() - DAY * u32::from(self.setup.shortest_days),
        };
        if policy == FullPolicy::DeleteOldest {
            DrillRule::OldestFirst.unless(self.check_order(&change))?;
        }
        DrillRule::NoSurprise.unless(change.check_losses())?;
        let evicted = change.newest_evicted().cloned();
        self.listing = listing;
        self.uploads = uploads;
        Ok(evicted)
    }

    fn check_order(&self, change: &DiskChange<'_>) -> Result<()> {
        let Some(evicted) = change.newest_evicted() else { return Ok(()) };
        let mut older = change.passed_over();
        if older.is_empty() {
            return Ok(());
        }
        sleep(BATCH_TIME);
        older.retain(|file| self.recorder.disk.join(&file.name).exists());
        // A file may wait for its upload. It proves that by arriving in the storage.
        retry(self.recorder.options.patience, || {
            let uploads = self.recorder.uploads();
            older.retain(|file| self.uploads.contains(&file.start) || !uploads.contains(&file.start));
            let Some(oldest) = older.first() else { return Ok(()) };
            Err(format!(
                "{} was deleted before {} older segments, among them {}",
                evicted.name.display(),
                older.len(),
                oldest.name.display()
            ))
        })
    }
}

fn frames_of(frames: &Frames, camera: u16) -> BTreeSet<u32> {
    frames.iter().filter(|(number, _)| *number == camera).map(|(_, frame)| *frame).collect()
}
