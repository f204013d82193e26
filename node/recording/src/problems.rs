//! The problems with this node's recordings. The node's list of problems takes them over, and the status and the metrics
//! of recordings show them.

use std::collections::{BTreeMap, VecDeque};
use std::time::SystemTime;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tracing::warn;
use utoipa::ToSchema;
use weft_base::clock::rfc3339_millis;
use weft_problems::ProblemSeverity;

use crate::limits::{RECORDING_PROBLEM_CHANGES_MAX, RECORDING_PROBLEMS_PER_KIND_MAX};

/// The subject of problems with all of a node's disks. That of a storage is its identity.
pub const DISKS: &str = "disks";

/// The kind of a problem. Each has its own kind of subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProblemKind {
    /// A path's publisher is not being recorded.
    Stopped,
    /// A path has no copy.
    CopyMissing,
    /// A second storage does not respond, or is not mounted.
    StorageDown,
    /// A second storage refuses uploads.
    UploadFails,
    /// A second storage belongs to another installation.
    ForeignStorage,
    /// A bucket keeps deleted objects.
    Versioned,
    /// A folder cannot be listed.
    Unreadable,
    /// Expired segments in a place cannot be deleted.
    Undeletable,
    /// A place has held footage.
    Held,
    /// The node's clock differs from that of others.
    Clock,
    /// Expired segments stay until a key is set.
    Kept,
    /// Segments lie where the configuration does not record.
    Unconfigured,
    /// A file about recordings cannot be read or written.
    Bookkeeping,
    /// The segments that await their upload do not become fewer.
    Backlog,
    /// A folder of recordings is no longer on its disk.
    DiskMissing,
}

/// A problem with recordings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct RecordingProblem {
    /// `stopped`, `copyMissing`, `storageDown`, `uploadFails`, `foreignStorage`, `versioned`, `unreadable`,
    /// `undeletable`, `held`, `clock`, `kept`, `unconfigured`, `bookkeeping`, `backlog` or `diskMissing`. Later releases may add others.
    pub kind: String,
    /// How urgent it is.
    pub severity: ProblemSeverity,
    /// The path, folder or storage.
    pub subject: String,
    /// A description of the problem, with advice.
    pub message: String,
    /// When it began.
    #[schema(format = DateTime)]
    pub since: String,
    /// The node that has it.
    pub node: String,
}

/// The beginning or the end of a problem.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ProblemChange {
    /// When it happened, in microseconds since 1970. It increases with each change of a node.
    pub at_micros: u64,
    /// Whether the problem has ended.
    pub is_end: bool,
    /// The problem.
    pub problem: RecordingProblem,
}

/// The problems of one node.
pub(crate) struct Problems {
    node: String,
    state: Mutex<ProblemState>,
}

#[derive(Default)]
struct ProblemState {
    current: BTreeMap<ProblemKind, BTreeMap<String, RecordingProblem>>,
    /// Oldest first.
    changes: VecDeque<ProblemChange>,
}

impl ProblemKind {
    pub(crate) const ALL: [Self; 15] = [
        Self::Stopped,
        Self::CopyMissing,
        Self::StorageDown,
        Self::UploadFails,
        Self::ForeignStorage,
        Self::Versioned,
        Self::Unreadable,
        Self::Undeletable,
        Self::Held,
        Self::Clock,
        Self::Kept,
        Self::Unconfigured,
        Self::Bookkeeping,
        Self::Backlog,
        Self::DiskMissing,
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Stopped => "stopped",
            Self::CopyMissing => "copyMissing",
            Self::StorageDown => "storageDown",
            Self::UploadFails => "uploadFails",
            Self::ForeignStorage => "foreignStorage",
            Self::Versioned => "versioned",
            Self::Unreadable => "unreadable",
            Self::Undeletable => "undeletable",
            Self::Held => "held",
            Self::Clock => "clock",
            Self::Kept => "kept",
            Self::Unconfigured => "unconfigured",
            Self::Bookkeeping => "bookkeeping",
            Self::Backlog => "backlog",
            Self::DiskMissing => "diskMissing",
        }
    }

    const fn severity(self) -> ProblemSeverity {
        match self {
            Self::Stopped => ProblemSeverity::Error,
            Self::Versioned | Self::Kept | Self::Unconfigured => ProblemSeverity::Note,
            _ => ProblemSeverity::Warning,
        }
    }
}

impl Problems {
    /// `node` is this node's label.
    pub(crate) fn new(node: &str) -> Self {
        Self { node: node.to_owned(), state: Mutex::default() }
    }

    /// Adds a problem, or updates its message. Returns whether it is new.
    pub(crate) fn report(&self, kind: ProblemKind, subject: &str, message: String) -> bool {
        let mut state = self.state.lock();
        let of_kind = state.current.entry(kind).or_default();
        if let Some(known) = of_kind.get_mut(subject) {
            known.message = message;
            return false;
        }
        // There is at most one stop for each publisher, and a path's state depends on it.
        if of_kind.len() >= RECORDING_PROBLEMS_PER_KIND_MAX && kind != ProblemKind::Stopped {
            return false;
        }
        let problem = RecordingProblem {
            kind: kind.name().to_owned(),
            severity: kind.severity(),
            subject: subject.to_owned(),
            message,
            since: rfc3339_millis(SystemTime::now()),
            node: self.node.clone(),
        };
        of_kind.insert(subject.to_owned(), problem.clone());
        state.add_change(problem, false);
        true
    }

    /// Like [`Self::report`], and logs a new problem.
    pub(crate) fn warn(&self, kind: ProblemKind, subject: &str, message: &str) {
        if self.report(kind, subject, message.to_owned()) {
            warn!("{message}");
        }
    }

    /// Warns if there is a message, and otherwise ends the problem.
    pub(crate) fn update(&self, kind: ProblemKind, subject: &str, message: Option<String>) {
        match message {
            Some(message) => self.warn(kind, subject, &message),
            None => self.resolve(kind, subject),
        }
    }

    pub(crate) fn resolve(&self, kind: ProblemKind, subject: &str) {
        let mut state = self.state.lock();
        if let Some(problem) = state.current.get_mut(&kind).and_then(|problems| problems.remove(subject)) {
            state.add_change(problem, true);
        }
    }

    /// Ends the problems of a kind whose subject matches.
    pub(crate) fn resolve_if(&self, kind: ProblemKind, is_over: impl Fn(&str) -> bool) {
        let mut state = self.state.lock();
        let problems = state.current.entry(kind).or_default();
        let ended: Vec<_> = problems.extract_if(.., |subject, _| is_over(subject)).collect();
        ended.into_iter().for_each(|(_, problem)| state.add_change(problem, true));
    }

    /// The most urgent come first.
    pub(crate) fn current(&self) -> Vec<RecordingProblem> {
        let state = self.state.lock();
        let shown = state.current.values().flat_map(|of_kind| of_kind.values().take(RECORDING_PROBLEMS_PER_KIND_MAX));
        let mut all: Vec<_> = shown.cloned().collect();
        all.sort_by_key(|problem| problem.severity);
        all
    }

    /// The kind, subject and message of every problem.
    pub(crate) fn all(&self) -> Vec<(ProblemKind, String, String)> {
        let state = self.state.lock();
        let mut all = Vec::new();
        for (kind, of_kind) in &state.current {
            all.extend(of_kind.values().map(|problem| (*kind, problem.subject.clone(), problem.message.clone())));
        }
        all
    }

    pub(crate) fn get(&self, kind: ProblemKind, subject: &str) -> Option<RecordingProblem> {
        self.state.lock().current.get(&kind)?.get(subject).cloned()
    }

    pub(crate) fn count(&self, kind: ProblemKind) -> usize {
        self.state.lock().current.get(&kind).map_or(0, BTreeMap::len)
    }

    /// The latest changes, oldest first.
    pub(crate) fn changes(&self) -> Vec<ProblemChange> {
        self.state.lock().changes.iter().cloned().collect()
    }
}

impl ProblemState {
    fn add_change(&mut self, problem: RecordingProblem, is_end: bool) {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64;
        let at_micros = self.changes.back().map_or(now, |last| now.max(last.at_micros + 1));
        if self.changes.len() >= RECORDING_PROBLEM_CHANGES_MAX {
            self.changes.pop_front();
        }
        self.changes.push_back(ProblemChange { at_micros, is_end, problem });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problem_begins_and_ends_once() {
        let problems = Problems::new("a");
        let reports =
            ["full", "still full"].map(|message| problems.report(ProblemKind::Stopped, "cam", message.into()));
        assert_eq!(reports, [true, false]);
        assert_eq!(problems.current()[0].message, "still full");
        problems.resolve_if(ProblemKind::Stopped, |subject| subject == "cam");
        problems.resolve(ProblemKind::Stopped, "cam");
        assert!(problems.changes().iter().map(|change| change.is_end).eq([false, true]));
        assert_eq!(problems.count(ProblemKind::Stopped), 0);
    }
}
