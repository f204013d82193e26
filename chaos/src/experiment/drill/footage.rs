//! Keeps account of the recorded frames that could once be fetched, and must therefore still be there.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use super::cameras::FPS;
use super::model::Settings;
use crate::experiment::Result;
use crate::probe::stamp::Stamp;

/// The short retention. A segment expires by its start, so its last frame is younger by up to the second value.
pub(super) const SHORT_SECONDS: u32 = 20;
const SEGMENT_SECONDS_MAX: u32 = 7;

/// Where two recordings overlap, playback joins them by date, which can hide this many frames in a row.
pub(super) const SEAM_FRAMES: usize = 2;

/// Each is a camera and a frame's number.
pub(super) type Frames = BTreeSet<(u16, u32)>;

#[derive(Default)]
pub(super) struct FootageLedger {
    paths: BTreeMap<String, PathAccount>,
}

#[derive(Default)]
struct PathAccount {
    owed: Frames,
    protected: Frames,
    /// The id of the entry of each camera that has had this name.
    entries: BTreeMap<u16, u16>,
    /// The last frame that each entry has given the short retention.
    shortened: BTreeMap<u16, u32>,
    /// For each deleted entry, the later one of this name whose retention its footage follows.
    heirs: BTreeMap<u16, u16>,
}

impl FootageLedger {
    /// Reports settings that may have been in force until frame `now`.
    pub(super) fn follow(&mut self, settings: &Settings, now: u32) {
        let exists = |id: &u16| settings.paths.values().any(|entry| entry.id == *id);
        for (path, entry) in &settings.paths {
            let account = self.account(path);
            account.entries.insert(entry.camera, entry.id);
            // An entry that is added with the short retention takes over nothing.
            if !entry.is_short {
                let deleted = account.entries.values().filter(|id| !exists(id));
                account.heirs.extend(deleted.map(|id| (*id, entry.id)));
            }
        }
        // Footage follows its entry under all names that the entry has had.
        for entry in settings.paths.values().filter(|entry| entry.is_short) {
            for account in self.paths.values_mut() {
                account.shorten(entry.id, now + SEGMENT_SECONDS_MAX * FPS);
            }
        }
    }

    /// Marks all that is still owed as protected.
    pub(super) fn protect(&mut self, path: &str, now: u32) {
        let account = self.account(path);
        account.expire(now);
        account.protected = account.owed.clone();
    }

    pub(super) fn add(&mut self, path: &str, fetched: &Frames) {
        self.account(path).owed.extend(fetched);
    }

    pub(super) fn write_off(&mut self, path: &str, lost: &Frames) {
        self.account(path).owed.retain(|frame| !lost.contains(frame));
    }

    /// Fails if a path shows a camera that never had its name.
    pub(super) fn check_cameras(&mut self, path: &str) -> Result<()> {
        let PathAccount { entries, owed, .. } = self.account(path);
        let stranger = owed.iter().find(|(camera, _)| !entries.contains_key(camera));
        stranger.map_or(Ok(()), |(camera, _)| Err(format!("the footage of {path} shows camera {camera}")))
    }

    /// Fails if frames are missing. Otherwise the fetched ones are owed from now on.
    pub(super) fn settle(&mut self, path: &str, fetched: &Frames, now: u32) -> Result<()> {
        let account = self.account(path);
        account.expire(now);
        let missing: Vec<_> = account.owed.difference(fetched).collect();
        let mut holes = missing.chunk_by(|one, next| **next == (one.0, one.1 + 1));
        if let Some([(camera, first), .., (_, last)]) = holes.find(|hole| hole.len() > SEAM_FRAMES) {
            return Err(format!(
                "{path} has lost {} frames, among them {first} to {last} of camera {camera}",
                missing.len()
            ));
        }
        account.owed.extend(fetched);
        Ok(())
    }

    fn account(&mut self, path: &str) -> &mut PathAccount {
        self.paths.entry(path.to_owned()).or_default()
    }
}

impl PathAccount {
    fn shorten(&mut self, entry: u16, until: u32) {
        self.shortened.insert(entry, until);
        for (deleted, heir) in &self.heirs {
            if *heir == entry {
                self.shortened.insert(*deleted, until);
            }
        }
    }

    fn expire(&mut self, now: u32) {
        self.owed.retain(|frame @ (camera, number)| {
            let is_short = self.entries.get(camera).and_then(|entry| self.shortened.get(entry)) >= Some(number);
            !is_short || now < number + (SHORT_SECONDS - SEGMENT_SECONDS_MAX) * FPS || self.protected.contains(frame)
        });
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
            ledger.settle("lobby", &(0..10).map(|number| (0, number)).collect(), 10).unwrap();
            if is_protected {
                ledger.protect("lobby", 10);
            }
            assert_eq!(ledger.settle("lobby", &Frames::new(), now).is_ok(), may_go);
        }
    }

    #[test]
    fn footage_follows_a_renamed_entry() {
        for (shortened, may_go) in [("yard", true), ("lobby", false)] {
            let mut ledger = FootageLedger::default();
            let mut model = Model::new(false);
            ledger.add("lobby", &(0..10).map(|number| (0, number)).collect());
            for step in [
                DrillStep::Wait,
                DrillStep::RenameCamera { path: "lobby".into(), to: "yard".into() },
                DrillStep::AddCamera { path: "lobby".into(), camera: 2, storage: None },
                DrillStep::Retention { path: shortened.into(), short: true },
            ] {
                model = model.after(&step);
                ledger.follow(&model.settings, 10);
            }
            assert_eq!(ledger.settle("lobby", &Frames::new(), 999).is_ok(), may_go);
        }
    }
}
