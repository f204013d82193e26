//! Takes turns on a full disk until a rule is broken.

use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant};

use jiff::Timestamp;

use super::archive::{DiskListing, list_disk};
use super::deletions::DiskChange;
use super::last_minute::LastMinute;
use super::recorder::FullRecorder;
use super::step::{DiskSetup, DiskStep, DiskTurn, FullPolicy};
use crate::experiment::Result;
use crate::experiment::drill::footage::Frames;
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
    let mut trial = DiskTrial { recorder, setup, minutes: BTreeMap::new(), listing, uploads: BTreeSet::new() };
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
            return self.judge_deletions(FullPolicy::Stop);
        }

        let listing = list_disk(&self.recorder.disk);
        self.judge_recording(if turn.undo { DrillRule::Undo } else { DrillRule::LastMinute })?;
        // A step shows its effect when the node next needs space.
        let has_deleted = || listing.keys().any(|file| !self.recorder.disk.join(&file.name).exists());
        let _ = retry(DELETION_WITHIN, || require(has_deleted(), String::new));
        self.judge_deletions(FullPolicy::DeleteOldest)?;
        DrillRule::LastMinute.unless(self.check_last_minute())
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
            let frames = self.recorder.play(RECENT)?;
            for (path, camera) in &self.setup.cameras {
                if frames_of(&frames, camera.number).last() <= Some(&since) {
                    sleep(REFETCH_PAUSE);
                    return Err(format!("{path} has no new footage"));
                }
            }
            Ok(())
        });
        rule.unless(recorded)?;
        DrillRule::LastMinute.unless(self.check_last_minute())
    }

    fn check_last_minute(&mut self) -> Result<()> {
        let frames = self.recorder.play(OVER_A_MINUTE)?;
        let now = self.recorder.cameras.now();
        for (path, camera) in &self.setup.cameras {
            let minute = self.minutes.entry(camera.number).or_default();
            minute.check(&frames_of(&frames, camera.number), now).map_err(|why| format!("{path} {why}"))?;
        }
        Ok(())
    }

    /// Judges the deletions since the last call. Their order counts only under `deleteOldest`.
    fn judge_deletions(&mut self, policy: FullPolicy) -> Judgement {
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
        self.listing = listing;
        self.uploads = uploads;
        Ok(())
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
