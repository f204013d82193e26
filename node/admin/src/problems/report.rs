//! What a node tells a core node about its problems.
//!
//! Reports are exchanged as JSON. Every field has a default, so that releases can add fields.

use serde::{Deserialize, Serialize};
use weft_base::query::{Callers, Encoded, PeerQuery};
use weft_cluster::ownership::PathScope;
use weft_problems::{PROBLEM_NAMES_MAX, ProblemCode, ProblemEntry, SubjectKind};

use crate::limits::{PROBLEM_REPORT_BYTES_MAX, PROBLEM_TEXT_BYTES_MAX, PROBLEMS_PER_REPORT_MAX};

/// The request for a [`ProblemReport`].
#[derive(Serialize, Deserialize)]
pub(super) struct ProblemQuery;

impl PeerQuery for ProblemQuery {
    const NAME: &str = "problemReport";
    const CALLERS: Callers = Callers::Trusted;
    type Response = Encoded<ProblemReport>;
}

/// The problems that only this node can see.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ProblemReport {
    pub(super) problems: Vec<ProblemEntry>,
}

impl ProblemReport {
    /// Encodes the report. If it is too long, the least urgent problems are left out.
    pub(super) fn encode(mut self) -> Encoded<Self> {
        loop {
            let encoded = Encoded::new(&self);
            if encoded.size() <= PROBLEM_REPORT_BYTES_MAX || self.problems.pop().is_none() {
                return encoded;
            }
        }
    }

    /// Decodes the report of the node with this label. An edge has a `scope`. It may have been stolen, so it speaks only for
    /// itself and its paths.
    pub(super) fn decode(encoded: &Encoded<Self>, node: &str, scope: Option<&PathScope>) -> Option<Self> {
        if encoded.size() > PROBLEM_REPORT_BYTES_MAX {
            return None;
        }
        let mut report = encoded.decode()?;
        report.problems.truncate(PROBLEMS_PER_REPORT_MAX);
        report.problems.retain_mut(|problem| {
            let names = &mut problem.subject.names;
            match (scope, problem.subject.kind) {
                (Some(scope), SubjectKind::Path) => names.retain(|path| scope.contains(path)),
                (Some(_), SubjectKind::Node) => names.retain(|name| name == node),
                _ => {}
            }
            names.sort_unstable();
            names.truncate(PROBLEM_NAMES_MAX);
            for text in [&mut problem.code, &mut problem.title, &mut problem.cause, &mut problem.remedy] {
                text.truncate(text.floor_char_boundary(PROBLEM_TEXT_BYTES_MAX));
            }
            // Only the problems of absent nodes have paths, and each node finds those by itself.
            problem.paths.clear();
            problem.nodes = vec![node.to_owned()];
            !names.is_empty() && !ProblemCode::parse(&problem.code).is_some_and(ProblemCode::is_shared)
        });
        Some(report)
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use weft_problems::ProblemFinding;

    use super::*;

    fn problem(code: ProblemCode, kind: SubjectKind, subject: &str, cause: &str) -> ProblemEntry {
        ProblemFinding::new(code, kind, subject, cause, "").to_problem("bank", SystemTime::UNIX_EPOCH)
    }

    #[test]
    fn edge_speaks_only_for_itself() {
        let problems = vec![
            problem(ProblemCode::SourceFailing, SubjectKind::Path, "shop/door", &"é".repeat(5000)),
            problem(ProblemCode::SourceFailing, SubjectKind::Path, "bank/door", ""),
            problem(ProblemCode::DiskSlow, SubjectKind::Node, "bank", ""),
            problem(ProblemCode::NodeDown, SubjectKind::Node, "shop", ""),
        ];
        let bytes = ProblemReport { problems }.encode();
        let scope = PathScope::parse(&["shop/*".into()]).unwrap();
        let kept = ProblemReport::decode(&bytes, "shop", Some(&scope)).unwrap().problems;
        assert_eq!(
            kept.iter().map(ProblemEntry::headline).collect::<Vec<_>>(),
            ["Source failing: shop/door (on shop)"]
        );
        assert_eq!(kept[0].cause.len(), PROBLEM_TEXT_BYTES_MAX);
    }

    #[test]
    fn long_report_keeps_its_first_problems() {
        let long = problem(ProblemCode::SourceFailing, SubjectKind::Path, "door", &"x".repeat(100_000));
        let report = || ProblemReport { problems: vec![long.clone(); 4] };
        let bytes = report().encode();
        assert_eq!(ProblemReport::decode(&bytes, "a", None).unwrap().problems.len(), 2);
        assert!(ProblemReport::decode(&Encoded::new(&report()), "a", None).is_none());
    }
}
