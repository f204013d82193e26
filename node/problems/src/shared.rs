//! The list of one node, which its threads share. Feeds the tracker with the raised findings and those of the checks.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use tracing::warn;

use super::code::ProblemCode;
use super::problem::{ProblemEntry, ProblemFinding, SubjectKind};
use super::tracker::{ProblemChanges, ProblemTracker};

/// Raised findings of one code. Further ones are dropped, unless they are about paths, whose number is bounded.
const RAISED_PER_CODE_MAX: usize = 1000;

/// The changes that are kept for the console's event log.
const CHANGES_MAX: usize = 50;

/// The problems of one node.
pub struct Problems {
    node: String,
    tracker: Mutex<ProblemTracker>,
    /// By code and subject. It has its own lock, so that no recorder waits for a round of checks.
    raised: Mutex<BTreeMap<ProblemCode, BTreeMap<String, RaisedFinding>>>,
    changes: Mutex<VecDeque<FindingChange>>,
}

/// A finding that holds until it is resolved.
#[derive(Clone, Debug)]
pub struct RaisedFinding {
    /// Its latest form.
    pub finding: ProblemFinding,
    /// When it was first raised.
    pub since: SystemTime,
}

/// The raising or the resolution of a finding.
#[derive(Clone, Debug)]
pub struct FindingChange {
    /// Increases with each change, even if the clock is set back.
    pub at: SystemTime,
    /// Whether it was resolved.
    pub is_end: bool,
    /// The finding at that time.
    pub raised: RaisedFinding,
}

impl Problems {
    /// `node` is this node's label.
    pub fn new(node: &str) -> Self {
        let tracker = Mutex::new(ProblemTracker::new(node.to_owned()));
        Self { node: node.to_owned(), tracker, raised: Mutex::default(), changes: Mutex::default() }
    }

    /// This node's label.
    pub fn node(&self) -> &str {
        &self.node
    }

    /// Takes the findings of a round of checks. A raised finding overrides one with the same code and subject.
    pub fn finish_round(&self, checked: Vec<ProblemFinding>) -> ProblemChanges {
        let findings = self.raised().into_iter().map(|raised| raised.finding).chain(checked).collect();
        self.tracker.lock().update(findings, Instant::now(), SystemTime::now())
    }

    /// The current problems whose finding matches.
    pub fn entries(&self, is_wanted: impl Fn(&ProblemFinding) -> bool) -> Vec<ProblemEntry> {
        self.tracker.lock().problems(is_wanted)
    }

    /// The number of subjects of each code that has problems.
    pub fn counts(&self) -> BTreeMap<ProblemCode, usize> {
        self.tracker.lock().counts()
    }

    /// Raises a finding, or updates its texts. Returns whether it is new.
    pub fn raise(&self, finding: ProblemFinding) -> bool {
        let mut all = self.raised.lock();
        let of_code = all.entry(finding.code).or_default();
        if let Some(known) = of_code.get_mut(&finding.subject) {
            known.finding = finding;
            return false;
        }
        if of_code.len() >= RAISED_PER_CODE_MAX && finding.kind != SubjectKind::Path {
            return false;
        }
        let raised = RaisedFinding { finding, since: SystemTime::now() };
        of_code.insert(raised.finding.subject.clone(), raised.clone());
        self.add_change(raised, false);
        true
    }

    /// With a cause, raises a finding and logs it if it is new. Without one, resolves it.
    pub fn set(&self, code: ProblemCode, kind: SubjectKind, subject: &str, cause: Option<String>, remedy: &str) {
        let Some(cause) = cause else { return self.resolve(code, subject) };
        if self.raise(ProblemFinding::new(code, kind, subject, &cause, remedy)) {
            warn!("{cause}");
        }
    }

    /// Resolves a finding, if it is raised.
    pub fn resolve(&self, code: ProblemCode, subject: &str) {
        if let Some(raised) = self.raised.lock().entry(code).or_default().remove(subject) {
            self.add_change(raised, true);
        }
    }

    /// Resolves the findings of a code whose subject matches.
    pub fn resolve_if(&self, code: ProblemCode, is_over: impl Fn(&str) -> bool) {
        for (_, raised) in self.raised.lock().entry(code).or_default().extract_if(.., |subject, _| is_over(subject)) {
            self.add_change(raised, true);
        }
    }

    /// All raised findings by code, including those that have not lasted long enough to be problems.
    pub fn raised(&self) -> Vec<RaisedFinding> {
        self.raised.lock().values().flat_map(BTreeMap::values).cloned().collect()
    }

    /// The subjects of the raised findings of a code.
    pub fn subjects(&self, code: ProblemCode) -> Vec<String> {
        self.raised.lock().get(&code).into_iter().flat_map(BTreeMap::keys).cloned().collect()
    }

    /// Looks up a raised finding.
    pub fn get(&self, code: ProblemCode, subject: &str) -> Option<RaisedFinding> {
        self.raised.lock().get(&code)?.get(subject).cloned()
    }

    /// The number of raised findings of a code.
    pub fn count_raised(&self, code: ProblemCode) -> usize {
        self.raised.lock().get(&code).map_or(0, BTreeMap::len)
    }

    /// The latest changes of raised findings, oldest first.
    pub fn changes(&self) -> Vec<FindingChange> {
        self.changes.lock().clone().into()
    }

    fn add_change(&self, raised: RaisedFinding, is_end: bool) {
        let mut changes = self.changes.lock();
        let now = SystemTime::now();
        let at = changes.back().map_or(now, |last| now.max(last.at + Duration::from_micros(1)));
        if changes.len() >= CHANGES_MAX {
            changes.pop_front();
        }
        changes.push_back(FindingChange { at, is_end, raised });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raised_finding_lasts_until_resolved() {
        let problems = Problems::new("a");
        let finding = |cause| ProblemFinding::new(ProblemCode::CopyMissing, SubjectKind::Path, "cam", cause, "");
        assert_eq!(["full", "still: full"].map(|cause| problems.raise(finding(cause))), [true, false]);
        assert_eq!(problems.finish_round(vec![finding("checked")]).started[0].cause, "still: full");
        assert_eq!(problems.finish_round(Vec::new()), ProblemChanges::default());
        problems.resolve_if(ProblemCode::CopyMissing, |subject| subject == "cam");
        problems.resolve(ProblemCode::CopyMissing, "cam");
        assert_eq!(problems.finish_round(Vec::new()).ended.len(), 1);
        assert!(problems.changes().iter().map(|change| change.is_end).eq([false, true]));
    }
}
