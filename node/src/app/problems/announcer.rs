//! Decides which starts and ends of problems this node sends to webhooks. Performs no I/O.
//!
//! Of a problem that all core nodes see, only the reporter sends the start. The next reporter may never have seen that
//! problem, so the node that sent the start also sends the end.

use std::collections::BTreeMap;

use weft_admin::problems::{ProblemChanges, ProblemEntry};
use weft_config::webhooks::{PROBLEM_END, PROBLEM_START};

#[derive(Default)]
pub(super) struct Announcer {
    /// The problems that have started on this node and not ended, by their code.
    open: BTreeMap<String, OpenProblems>,
}

#[derive(Default)]
struct OpenProblems {
    subjects: usize,
    is_announced: bool,
}

impl Announcer {
    /// Returns each event's type and data.
    pub(super) fn events<'a>(
        &mut self,
        changes: &'a ProblemChanges,
        is_reporter: bool,
    ) -> Vec<(&'static str, &'a ProblemEntry)> {
        let subjects = |problem: &ProblemEntry| problem.subject.names.len() + problem.subject.omitted;
        let is_own = |problem: &ProblemEntry| !problem.nodes.is_empty();
        let mut events = Vec::new();
        for problem in &changes.ended {
            let open = self.open.entry(problem.code.clone()).or_default();
            open.subjects = open.subjects.saturating_sub(subjects(problem));
            if is_own(problem) || is_reporter || open.is_announced {
                events.push((PROBLEM_END, problem));
            }
        }
        self.open.retain(|_, open| open.subjects > 0);
        for problem in &changes.started {
            let open = self.open.entry(problem.code.clone()).or_default();
            open.subjects += subjects(problem);
            open.is_announced |= is_reporter;
            if is_own(problem) || is_reporter {
                events.push((PROBLEM_START, problem));
            }
        }
        events
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};

    use super::*;

    /// The events of a problem that starts and ends, if this node is the reporter at these two moments.
    fn events(announcer: &mut Announcer, code: ProblemCode, is_reporter: [bool; 2]) -> Vec<&'static str> {
        let problem =
            vec![ProblemFinding::new(code, SubjectKind::Node, "b", "", "").to_problem("a", SystemTime::UNIX_EPOCH)];
        let start = ProblemChanges { started: problem.clone(), ended: Vec::new() };
        let end = ProblemChanges { started: Vec::new(), ended: problem };
        let mut events = announcer.events(&start, is_reporter[0]);
        events.extend(announcer.events(&end, is_reporter[1]));
        events.into_iter().map(|(event, _)| event).collect()
    }

    #[test]
    fn whoever_sent_the_start_sends_the_end() {
        let announcer = &mut Announcer::default();
        assert_eq!(events(announcer, ProblemCode::NodeDown, [true, false]), [PROBLEM_START, PROBLEM_END]);
        assert_eq!(events(announcer, ProblemCode::NodeDown, [false, false]), [""; 0]);
        assert_eq!(events(announcer, ProblemCode::NodeDown, [false, true]), [PROBLEM_END]);
        assert_eq!(events(announcer, ProblemCode::DiskSlow, [false, false]), [PROBLEM_START, PROBLEM_END]);
    }
}
