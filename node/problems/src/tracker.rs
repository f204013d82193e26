//! Decides when findings start and end to be problems. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, SystemTime};

use super::code::ProblemCode;
use super::problem::{ProblemEntry, ProblemFinding};
use super::summary::summarize;

/// A problem ends when its finding has been absent for as long as it had to last, up to this. So it does not flap.
const END_DELAY_MAX: Duration = Duration::from_secs(3);

/// The findings of one node, and since when each has held.
#[derive(Debug)]
pub(super) struct ProblemTracker {
    node: String,
    known: BTreeMap<(ProblemCode, String), TrackedFinding>,
}

#[derive(Debug)]
struct TrackedFinding {
    finding: ProblemFinding,
    first_seen: Instant,
    last_seen: Instant,
    since: SystemTime,
    has_started: bool,
}

/// The problems that one round of checks has started and ended. Subjects with the same cause share an entry.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ProblemChanges {
    /// The new problems.
    pub started: Vec<ProblemEntry>,
    /// The former problems, as they last were.
    pub ended: Vec<ProblemEntry>,
}

impl ProblemChanges {
    /// Adds the differences between two reports of another node.
    pub fn add_differences(&mut self, before: &[ProblemEntry], after: &[ProblemEntry]) {
        self.started.extend(without(after, before));
        self.ended.extend(without(before, after));
    }
}

/// Returns the problems with only those subjects that do not have the same code in `others`.
fn without(problems: &[ProblemEntry], others: &[ProblemEntry]) -> Vec<ProblemEntry> {
    let known: BTreeSet<(&String, &String)> =
        others.iter().flat_map(|other| other.subject.names.iter().map(|name| (&other.code, name))).collect();
    let mut rest = problems.to_vec();
    rest.retain_mut(|ProblemEntry { code, subject, .. }| {
        subject.names.retain(|name| !known.contains(&(code, name)));
        !subject.names.is_empty()
    });
    rest
}

impl ProblemTracker {
    /// `node` is this node's label.
    pub(super) const fn new(node: String) -> Self {
        Self { node, known: BTreeMap::new() }
    }

    /// Takes all findings that hold now. Of several with the same code and subject, the first counts.
    pub(super) fn update(&mut self, findings: Vec<ProblemFinding>, now: Instant, wall: SystemTime) -> ProblemChanges {
        let mut before = std::mem::take(&mut self.known);
        let mut started = Vec::new();
        for finding in findings {
            let key = (finding.code, finding.subject.clone());
            if self.known.contains_key(&key) {
                continue;
            }
            let mut tracked = match before.remove(&key) {
                Some(earlier) => TrackedFinding { finding, last_seen: now, ..earlier },
                None => TrackedFinding { finding, first_seen: now, last_seen: now, since: wall, has_started: false },
            };
            if !tracked.has_started && now - tracked.first_seen >= tracked.finding.delay {
                tracked.has_started = true;
                started.push(self.to_problem(&tracked));
            }
            self.known.insert(key, tracked);
        }
        before.retain(|_, tracked| tracked.has_started);
        self.known.extend(before.extract_if(.., |_, it| now - it.last_seen < it.finding.delay.min(END_DELAY_MAX)));
        let ended = before.values().map(|tracked| self.to_problem(tracked));
        ProblemChanges { started: summarize(started), ended: summarize(ended) }
    }

    /// The current problems whose finding matches.
    pub(super) fn problems(&self, is_wanted: impl Fn(&ProblemFinding) -> bool) -> Vec<ProblemEntry> {
        summarize(self.started().filter(|it| is_wanted(&it.finding)).map(|it| self.to_problem(it)))
    }

    /// The number of subjects of each code that has any.
    pub(super) fn counts(&self) -> BTreeMap<ProblemCode, usize> {
        let mut counts = BTreeMap::new();
        for tracked in self.started() {
            *counts.entry(tracked.finding.code).or_default() += 1;
        }
        counts
    }

    fn started(&self) -> impl Iterator<Item = &TrackedFinding> {
        self.known.values().filter(|tracked| tracked.has_started)
    }

    fn to_problem(&self, tracked: &TrackedFinding) -> ProblemEntry {
        tracked.finding.to_problem(&self.node, tracked.since)
    }
}

#[cfg(test)]
mod tests {
    use super::super::problem::SubjectKind;
    use super::*;

    /// Runs a round each second, in which these paths fail with these causes. Returns the changes with their seconds.
    fn changes(rounds: &[&[(&str, &str)]]) -> Vec<String> {
        let mut tracker = ProblemTracker::new("a".into());
        let start = Instant::now();
        let mut log = Vec::new();
        for (second, failures) in (0..).zip(rounds) {
            let finding = |(path, cause): &(&str, &str)| {
                ProblemFinding::new(ProblemCode::SourceFailing, SubjectKind::Path, *path, *cause, "")
            };
            let elapsed = Duration::from_secs(second);
            let findings = failures.iter().map(finding).collect();
            let ProblemChanges { started, ended } =
                tracker.update(findings, start + elapsed, SystemTime::UNIX_EPOCH + elapsed);
            for (what, problems) in [("start", started), ("end", ended)] {
                for ProblemEntry { subject, cause, since, .. } in problems {
                    log.push(format!("{second}: {what} {} {cause} since {}", subject.names.join(","), &since[17..19]));
                }
            }
        }
        log
    }

    #[test]
    fn brief_findings_are_no_problem() {
        let failing: &[_] = &[("door", "closed")];
        assert_eq!(changes(&[failing, failing, failing, &[], failing, failing, &[]]), [""; 0]);
    }

    #[test]
    fn changing_cause_continues_the_problem() {
        let closed: &[_] = &[("door", "closed")];
        let refused: &[_] = &[("door", "refused"), ("door", "second")];
        let expected = ["4: start door closed since 01", "8: end door refused since 01"];
        assert_eq!(changes(&[&[], closed, refused, closed, closed, refused, &[], &[], &[]]), expected);
    }

    #[test]
    fn problem_does_not_flap() {
        let failing: &[_] = &[("door", "closed")];
        let bursts = [failing, failing, failing, failing, &[], &[]].repeat(5);
        assert_eq!(changes(&bursts), ["3: start door closed since 00"]);
    }

    #[test]
    fn subjects_start_together_and_end_separately() {
        let both: &[_] = &[("door", "refused"), ("yard", "refused")];
        let expected =
            ["3: start door,yard refused since 00", "6: end yard refused since 00", "7: end door refused since 00"];
        assert_eq!(changes(&[both, both, both, both, &both[..1], &[], &[], &[]]), expected);
    }
}
