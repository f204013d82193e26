//! Keeps account of the recorded frames that could once be fetched, and must therefore still be there.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::path::Path;

use super::cameras::FPS;
use super::model::Settings;
use crate::experiment::Result;
use crate::probe::stamp::Stamp;

/// The short retention. Before 0.6.0 a segment expires by its start, so its last frame is younger by up to the second value.
pub(super) const SHORT_SECONDS: u32 = 20;
const SEGMENT_SECONDS_MAX: u32 = 7;

/// Where two recordings overlap, playback joins them by date, which can hide this many frames in a row.
pub(super) const SEAM_FRAMES: usize = 2;

/// Each is a camera and a frame's number.
pub(super) type Frames = BTreeSet<(u16, u32)>;

/// An event that a node has accepted.
pub(super) struct LabelledFrame {
    pub(super) id: String,
    /// The camera, and the number of its frame at that moment.
    pub(super) frame: (u16, u32),
}

/// The result of a replay over RTSP.
#[derive(Default)]
pub(super) struct Replayed {
    /// The numbers of the frames in its interval.
    pub(super) numbers: Range<u32>,
    pub(super) is_user_admitted: bool,
    /// The cameras and numbers of the frames, in the order of their arrival.
    pub(super) frames: Vec<(u16, u32)>,
}

#[derive(Default)]
pub(super) struct FootageLedger {
    owed: Frames,
    protected: Frames,
    /// The id of each camera's entry.
    entries: BTreeMap<u16, u16>,
    accounts: BTreeMap<u16, EntryAccount>,
}

#[derive(Default)]
struct EntryAccount {
    /// Its name now, unless it is deleted.
    name: Option<String>,
    /// All names that its footage may be listed under.
    names: BTreeSet<String>,
    /// If it has ever been deleted, others may have taken its footage over.
    was_deleted: bool,
    /// The entries whose retention that footage may follow.
    heirs: BTreeSet<u16>,
    /// The last frame that has been given the short retention.
    shortened: Option<u32>,
}

impl FootageLedger {
    /// Reports settings that may have been in force until frame `now`.
    pub(super) fn follow(&mut self, settings: &Settings, now: u32) {
        self.accounts.values_mut().for_each(|account| account.name = None);
        for (path, entry) in &settings.paths {
            self.entries.insert(entry.camera, entry.id);
            let account = self.accounts.entry(entry.id).or_default();
            account.name = Some(path.clone());
            account.names.insert(path.clone());
        }
        let mut shared_names = BTreeMap::<u16, BTreeSet<String>>::new();
        for (id, account) in &self.accounts {
            shared_names.insert(*id, account.names.clone());
        }
        for (id, account) in &mut self.accounts {
            account.was_deleted |= account.name.is_none();
            for (path, entry) in &settings.paths {
                if account.was_deleted && !account.names.is_disjoint(&shared_names[&entry.id]) {
                    account.names.insert(path.clone());
                    // An entry that is added with the short retention takes over nothing.
                    account.heirs.extend((!entry.is_short && account.name.is_none()).then_some(entry.id));
                }
                if entry.is_short && (entry.id == *id || account.heirs.contains(&entry.id)) {
                    account.shortened = Some(now + SEGMENT_SECONDS_MAX * FPS);
                }
            }
        }
    }

    /// Marks all that a path still owes as protected, whatever its name was then.
    pub(super) fn protect(&mut self, path: &str, now: u32) {
        self.expire(now);
        let own = self.owed_by(path);
        self.protected.extend(own);
    }

    pub(super) fn add(&mut self, fetched: &Frames) {
        self.owed.extend(fetched);
    }

    pub(super) fn write_off(&mut self, lost: &Frames) {
        self.owed.retain(|frame| !lost.contains(frame));
    }

    /// Fails if a path shows a camera that has another name now, or has never had this one.
    pub(super) fn check_cameras(&self, path: &str, fetched: &Frames) -> Result<()> {
        let is_in_use = self.accounts.values().any(|account| account.name.as_deref() == Some(path));
        let may_show = |account: &EntryAccount| {
            account.name.as_deref() == Some(path) || account.names.contains(path) && (account.was_deleted || !is_in_use)
        };
        let stranger = fetched.iter().find(|(camera, _)| !self.account_of(*camera).is_some_and(may_show));
        stranger.map_or(Ok(()), |(camera, _)| Err(format!("the footage of {path} shows camera {camera}")))
    }

    /// Fails if a path lacks frames of its camera, under whichever name they were recorded.
    pub(super) fn check_same_camera(&mut self, path: &str, fetched: &Frames, now: u32) -> Result<()> {
        self.check_interval(path, 0..u32::MAX, fetched, now)
    }

    /// The same for only the frames with these numbers.
    pub(super) fn check_interval(&mut self, path: &str, numbers: Range<u32>, fetched: &Frames, now: u32) -> Result<()> {
        self.expire(now);
        let mut owed = self.owed_by(path);
        owed.retain(|(_, number)| numbers.contains(number));
        require_all(&owed, fetched).map_err(|why| format!("{path} lacks {why}"))
    }

    /// Fails if frames are missing from those of all paths. Otherwise the fetched ones are owed from now on.
    pub(super) fn settle(&mut self, fetched: &Frames, now: u32) -> Result<()> {
        self.expire(now);
        require_all(&self.owed, fetched).map_err(|why| format!("no path has {why}"))?;
        self.owed.extend(fetched);
        Ok(())
    }

    fn account_of(&self, camera: u16) -> Option<&EntryAccount> {
        self.accounts.get(self.entries.get(&camera)?)
    }

    pub(super) fn owed_by(&self, path: &str) -> Frames {
        let is_own = |account: &EntryAccount| account.name.as_deref() == Some(path) && !account.was_deleted;
        self.owed.iter().filter(|(camera, _)| self.account_of(*camera).is_some_and(is_own)).copied().collect()
    }

    fn expire(&mut self, now: u32) {
        let mut owed = std::mem::take(&mut self.owed);
        owed.retain(|frame @ (camera, number)| {
            let is_short = self.account_of(*camera).and_then(|account| account.shortened) >= Some(*number);
            !is_short || now < number + (SHORT_SECONDS - SEGMENT_SECONDS_MAX) * FPS || self.protected.contains(frame)
        });
        self.owed = owed;
    }
}

fn require_all(owed: &Frames, fetched: &Frames) -> Result<()> {
    let missing: Vec<_> = owed.difference(fetched).collect();
    let mut holes = missing.chunk_by(|one, next| **next == (one.0, one.1 + 1));
    match holes.find(|hole| hole.len() > SEAM_FRAMES) {
        Some([(camera, first), .., (_, last)]) => {
            Err(format!("{} frames, among them {first} to {last} of camera {camera}", missing.len()))
        }
        _ => Ok(()),
    }
}

pub(super) fn frames_in(file: &[u8]) -> Frames {
    (0..file.len()).filter_map(|at| Stamp::find(&file[at..])).map(|stamp| (stamp.path, stamp.seq)).collect()
}

/// The frames of a path in all files below a folder.
pub(super) fn frames_below(folder: &Path, path: &str) -> Frames {
    let of_entry = |entry: fs::DirEntry| match entry.path() {
        below if below.is_dir() => frames_below(&below, path),
        file if folder.ancestors().take(2).any(|above| above.ends_with(path)) => {
            frames_in(&fs::read(file).unwrap_or_default())
        }
        _ => Frames::new(),
    };
    fs::read_dir(folder).into_iter().flatten().flatten().flat_map(of_entry).collect()
}

#[cfg(test)]
mod tests {
    use super::super::model::Model;
    use super::super::step::DrillStep;
    use super::*;

    #[test]
    fn only_unprotected_footage_of_a_short_retention_may_go() {
        for (short, is_protected, now, may_go) in
            [(false, false, 999, false), (true, false, 20, false), (true, true, 999, false), (true, false, 999, true)]
        {
            let mut ledger = FootageLedger::default();
            ledger.follow(&Model::new(false).after(&DrillStep::Retention { path: "lobby".into(), short }).settings, 10);
            ledger.settle(&(0..10).map(|number| (0, number)).collect(), 10).unwrap();
            if is_protected {
                ledger.protect("lobby", 10);
            }
            assert_eq!(ledger.settle(&Frames::new(), now).is_ok(), may_go);
        }
    }

    #[test]
    fn footage_follows_a_renamed_entry() {
        for (shortened, may_go) in [("yard", true), ("lobby", false)] {
            let mut ledger = FootageLedger::default();
            let mut model = Model::new(false);
            ledger.add(&(0..10).map(|number| (0, number)).collect());
            for step in [
                DrillStep::Wait,
                DrillStep::RenameCamera { path: "lobby".into(), to: "yard".into() },
                DrillStep::AddCamera { path: "lobby".into(), camera: 2, storage: None },
                DrillStep::Retention { path: shortened.into(), short: true },
            ] {
                model = model.after(&step);
                ledger.follow(&model.settings, 10);
            }
            assert_eq!(ledger.settle(&Frames::new(), 999).is_ok(), may_go);
        }
    }

    #[test]
    fn footage_stays_with_its_camera() {
        let mut ledger = FootageLedger::default();
        let model = Model::new(false).after(&DrillStep::RenameCamera { path: "lobby".into(), to: "yard".into() });
        let frames = (0..10).map(|number| (0, number)).collect();
        ledger.follow(&Model::new(false).settings, 10);
        ledger.add(&frames);
        ledger.follow(&model.settings, 10);
        assert!(
            ledger.check_same_camera("yard", &Frames::new(), 10).is_err()
                && ledger.check_cameras("lobby", &frames).is_ok()
        );
        ledger.follow(
            &model.after(&DrillStep::AddCamera { path: "lobby".into(), camera: 2, storage: None }).settings,
            10,
        );
        assert!(
            ledger.check_same_camera("yard", &frames, 10).is_ok() && ledger.check_cameras("lobby", &frames).is_err()
        );
    }
}
