//! Validates edits and collects them into the next revision.

use std::collections::BTreeSet;
use std::sync::Arc;

use std::time::SystemTime;
use weft_base::clock::unix_micros;
use weft_base::text::sanitize;

use super::document::{Document, RevisionInfo};
use super::edit::{self, Edit};
use super::effective::EffectiveConfig;
use super::plan::{ChangeEffect, PlanSide, plan};
use super::recording::RecordingChange;
use super::users::UserEdit;
use super::{names, protected};
use crate::keys::catch_all::is_catch_all;
use crate::keys::compatibility;
use crate::keys::shared::{Difference, SharedConfig};
use crate::records::Contents;
use crate::records::history::{HistoryUpdate, NameChanges};
use crate::settings::model::Config;
use crate::settings::paths::Paths;
use crate::syntax::error::{EditError, Origin, Problem};

/// A revision with the edits that have been accepted so far.
pub struct Draft {
    base: Arc<EffectiveConfig>,
    contents: Contents,
    config: Config,
    /// The paths that may differ from `base`.
    touched: BTreeSet<String>,
    /// The users who have chosen their own passwords.
    own_passwords: Vec<String>,
    /// The date of renames, in Unix microseconds.
    now: i64,
}

/// An edit that has been applied to a [`Draft`], but not validated or accepted.
pub struct DraftEdit {
    wanted: Contents,
    touched: BTreeSet<String>,
    own_password: Option<String>,
}

/// The warnings and effects of an accepted edit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AcceptedEdit {
    /// Warnings about the resulting configuration.
    pub warnings: Vec<String>,
    /// The edit's consequences.
    pub plan: Vec<ChangeEffect>,
}

impl Draft {
    /// Starts without edits.
    pub fn new(base: Arc<EffectiveConfig>) -> Self {
        Self::at(base, unix_micros(SystemTime::now()))
    }

    /// Like [`Self::new`], for edits that are made at this time in Unix microseconds.
    pub fn at(base: Arc<EffectiveConfig>, now: i64) -> Self {
        let contents = Contents { shared: base.shared.clone(), records: base.records.clone() };
        Self { contents, config: base.config.clone(), touched: BTreeSet::new(), own_passwords: Vec::new(), now, base }
    }

    /// Whether [`Edit::Settle`] has anything to store. A start without the file must not end anything for good.
    pub fn needs_settling(base: &Arc<EffectiveConfig>) -> Result<bool, EditError> {
        if base.document == Document::default() || !base.local.has_settings() {
            return Ok(false);
        }
        let mut draft = Self::new(base.clone());
        draft.accept(draft.prepare(&Edit::Settle)?)?;
        Ok(!draft.document(false, RevisionInfo::default()).repeats(&base.document))
    }

    /// Works out the result of an edit. The draft does not change.
    pub fn prepare(&self, edit: &Edit) -> Result<DraftEdit, EditError> {
        let EffectiveConfig { document, local, .. } = &*self.base;
        let before = &self.contents;
        let mut wanted = before.clone();
        edit.apply(&mut wanted, document.whole.is_none().then_some(&local.shared))?;
        let mut touched: BTreeSet<String> = match edit.paths() {
            Some(names) => names.into_iter().map(str::to_owned).collect(),
            None => before.shared.changed_paths(&wanted.shared).map(str::to_owned).collect(),
        };
        names::mark_new_paths((&before.shared, &mut wanted.shared), (edit, &touched), self.base.revision + 1);
        if edit.paths().is_none() || *edit == Edit::Settle {
            touched.extend(document.edits.agreed_paths(&local.shared, &before.shared));
        }
        names::clear_reused_names(&mut wanted, |_| edit.paths().is_some())?;
        let renames = edit.renames();
        for (from, to) in &renames {
            touched.extend(names::follow_rename(&mut wanted, from, to)?);
        }
        if let Edit::Rollback(_, target) = edit {
            names::end_links_to_other_sources(&before.shared, &mut wanted, target);
        }
        names::end_orphaned_links(before, &mut wanted, &renames);
        if edit.paths().is_none() {
            wanted.records.reverse_undone_renames(&before.records.renames(&before.shared), &wanted.shared);
        }
        wanted.records.update_renames(&wanted.shared, &renames);
        // A backup brings its own history.
        if !matches!(edit, Edit::Restore(_)) {
            let history = HistoryUpdate { before, paths: &self.config.paths, now: self.now };
            let steps = name_changes(edit, &history, &wanted);
            if edit.paths().is_none() {
                steps.iter().for_each(|undone| names::follow_undone_renames(before, &mut wanted, undone));
            }
            history.apply(&mut wanted, &steps, matches!(edit, Edit::Rollback(..)));
            history.keep_titles(&mut wanted, touched.iter());
        }
        let own_password = match edit {
            Edit::User(edit @ UserEdit::Password(..)) => Some(edit.name(&self.base)),
            _ => None,
        };
        Ok(DraftEdit { wanted, touched, own_password })
    }

    /// A protected key that the edit would change. Ask before [`Self::accept`], whose messages could reveal information
    /// about files.
    pub fn protected_key(&self, edit: &DraftEdit) -> Option<String> {
        let [before, after] = parts([&self.contents.shared, &edit.wanted.shared], &edit.touched);
        protected::shared_changes(&before, &after).into_iter().next()
    }

    /// Validates an edit like a file, and adds it to the draft. Returns its warnings.
    pub fn accept(&mut self, edit: DraftEdit) -> Result<Vec<Problem>, EditError> {
        let rebuild = |shared| self.base.local.rebuild(shared, (&self.config.paths, &edit.touched), &Origin::Request);
        let mut rebuilt = rebuild(&edit.wanted.shared);
        if !rebuilt.problems.is_empty() {
            // Existing problems, such as a newer release's keys, must not fail this request.
            let known = match self.config.paths.inherits(&compatibility::expanded(&edit.wanted.shared).path_defaults) {
                true => rebuild(&self.contents.shared),
                false => {
                    self.base.local.rebuild(&self.contents.shared, (&Paths::default(), &edit.touched), &Origin::Request)
                }
            };
            let known: BTreeSet<String> = known.problems.into_iter().map(|problem| problem.message).collect();
            rebuilt.problems.retain(|problem| !known.contains(&problem.message));
            if !rebuilt.problems.is_empty() {
                let error = edit::invalid(&rebuilt.problems);
                return Err(match self.first_invalid_path(&edit, &known) {
                    Some(name) => EditError::Invalid(format!("{error}; the first such path is `{}`", sanitize(name))),
                    None => error,
                });
            }
        }
        self.contents = edit.wanted;
        self.contents.records.retain_upheld(&rebuilt.config.auth);
        self.config = rebuilt.config;
        self.contents.records.apply_to(&mut self.config.paths);
        self.touched.extend(edit.touched);
        self.own_passwords.extend(edit.own_password);
        Ok(rebuilt.warnings)
    }

    /// Like [`Self::accept`], and describes the consequences. `prepared` is made from `edit`.
    pub fn accept_with_plan(&mut self, prepared: DraftEdit, edit: &Edit) -> Result<AcceptedEdit, EditError> {
        let (Contents { shared, records }, config) = (self.contents.clone(), self.config.clone());
        let warnings = self.accept(prepared)?.into_iter().map(|warning| warning.message).collect();
        let before = PlanSide { shared: &shared, records: &records, config: &config };
        let after = PlanSide { shared: &self.contents.shared, records: &self.contents.records, config: &self.config };
        Ok(AcceptedEdit { warnings, plan: plan([before, after], Some(edit)) })
    }

    /// Bisects an edit of several paths for one that has a problem which is not `known`.
    fn first_invalid_path<'a>(&self, edit: &'a DraftEdit, known: &BTreeSet<String>) -> Option<&'a str> {
        let fails = |names: &[&str]| {
            let names = names.iter().map(|name| (*name).to_owned()).collect();
            let rebuilt = self.base.local.rebuild(&edit.wanted.shared, (&self.config.paths, &names), &Origin::Request);
            rebuilt.problems.iter().any(|problem| !known.contains(&problem.message))
        };
        let all: Vec<&str> = edit.touched.iter().map(String::as_str).collect();
        let mut names = Some(all.as_slice()).filter(|all| all.len() > 1 && !fails(&[]))?;
        while names.len() > 1 {
            let (first, second) = names.split_at(names.len() / 2);
            names = if fails(first) { first } else { second };
        }
        fails(names).then_some(names[0])
    }

    /// All paths, with the edits.
    pub const fn paths(&self) -> &Paths {
        &self.config.paths
    }

    /// The configuration with the edits.
    pub const fn config(&self) -> &Config {
        &self.config
    }

    /// The part of the edits that concerns recordings. `only` names the entries that may differ.
    pub fn recording_change(&self, only: Option<&[&str]>) -> RecordingChange {
        RecordingChange::between(&self.base.shared, &self.contents.shared, &self.contents.records, only)
    }

    /// The paths that may have changed.
    pub const fn touched(&self) -> &BTreeSet<String> {
        &self.touched
    }

    /// Whether the edits are valid whatever happens to other paths.
    pub fn is_independent(&self) -> bool {
        let (before, after) = (&self.base.shared, &self.contents.shared);
        (&before.global, &before.path_defaults) == (&after.global, &after.path_defaults)
            && self.base.records == self.contents.records
            && !self.touched.iter().any(|name| is_catch_all(name))
    }

    /// The keys that the edits change.
    pub fn differences(&self) -> Vec<Difference> {
        let [before, after] = parts([&self.base.shared, &self.contents.shared], &self.touched);
        before.differences(&after)
    }

    /// Builds the next document, which is whole if the current one is or if `whole` is set.
    pub fn document(&self, whole: bool, write: RevisionInfo) -> Document {
        let EffectiveConfig { document, local, .. } = &*self.base;
        let [before, after] = parts([&self.base.shared, &self.contents.shared], &self.touched);
        let write = write.listing(before.differing_keys(&after));
        let mut next = document.next((&self.contents, &self.touched), &local.shared, whole, write);
        if let Some(users) = &mut next.edits.users {
            self.own_passwords.iter().for_each(|name| users.note_own_password(name));
        }
        next
    }
}

/// The renames that an edit makes, in order. An edit of the whole configuration can only undo earlier ones.
fn name_changes(edit: &Edit, history: &HistoryUpdate<'_>, wanted: &Contents) -> Vec<NameChanges> {
    match edit {
        Edit::Rollback(_, target) => vec![history.undone_renames(wanted, Some(target))],
        _ if edit.paths().is_none() => vec![history.undone_renames(wanted, None)],
        _ => edit.renames().iter().map(|&(from, to)| NameChanges::from([(from.into(), to.into())])).collect(),
    }
}

fn parts(sides: [&SharedConfig; 2], names: &BTreeSet<String>) -> [SharedConfig; 2] {
    sides.map(|shared| shared.only(names.iter().map(String::as_str)))
}
