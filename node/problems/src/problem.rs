//! A finding of a check, and an entry of the list.

use std::fmt;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_base::clock::rfc3339_millis;

use super::code::{ProblemCode, ProblemSeverity};

/// The most subjects or nodes that a sentence names.
const SPOKEN_NAMES_MAX: usize = 5;

/// The most paths that one entry carries beside its subjects.
pub(super) const PROBLEM_PATHS_MAX: usize = 1000;

/// What a problem can be about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum SubjectKind {
    /// A member, by its label.
    Node,
    /// Two members, as in `a to b`.
    Link,
    /// An address in `cluster.peers`.
    Peer,
    /// A path, or an entry of `paths`.
    Path,
    /// A second storage.
    Storage,
    /// A file or a folder.
    File,
    /// A key of the configuration.
    Setting,
    /// A kind that a newer node reports.
    #[default]
    #[serde(other)]
    Other,
}

/// Something that is wrong at this moment. It becomes a problem if it lasts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProblemFinding {
    /// Its kind.
    pub code: ProblemCode,
    /// The kind of its subject.
    pub kind: SubjectKind,
    /// Its subject. Together with the code, it identifies the problem.
    pub subject: String,
    /// What was observed, and no guess. Subjects with the same cause and remedy share an entry, so it does not name them.
    pub cause: String,
    /// What to do.
    pub remedy: String,
    /// The paths that have no stream because of it, if its subject is a node.
    pub paths: Vec<String>,
    /// How long it must last.
    pub delay: Duration,
    /// Whether every core node sees it by itself, so that no node reports it to another.
    pub is_shared: bool,
}

/// An entry of the list of problems.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ProblemEntry {
    /// Its kind, which the troubleshooting page explains. Later releases add others.
    pub code: String,
    /// How urgent it is.
    pub severity: ProblemSeverity,
    /// The code in a few words.
    pub title: String,
    /// What it is about.
    pub subject: ProblemSubject,
    /// Up to 100 nodes that have it; empty for a problem of the whole cluster.
    pub nodes: Vec<String>,
    /// Up to 1,000 paths that have no stream because of a problem of a node, in order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<String>,
    /// When it was first seen.
    #[schema(format = DateTime)]
    pub since: String,
    /// What was observed.
    pub cause: String,
    /// What to do.
    pub remedy: String,
}

/// The things that one cause affects.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ProblemSubject {
    /// Their kind.
    #[serde(rename = "type")]
    pub kind: SubjectKind,
    /// Up to 100 of their names.
    pub names: Vec<String>,
    /// The number of further ones.
    pub omitted: usize,
}

/// The problems of the cluster, as one node sees them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ProblemList {
    /// The responding node.
    pub node: String,
    /// The most urgent come first.
    pub items: Vec<ProblemEntry>,
}

impl ProblemFinding {
    /// Creates a finding with the delay and visibility of its code.
    pub fn new(
        code: ProblemCode,
        kind: SubjectKind,
        subject: impl Into<String>,
        cause: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        Self {
            code,
            kind,
            subject: subject.into(),
            cause: cause.into(),
            remedy: remedy.into(),
            paths: Vec::new(),
            delay: code.delay(),
            is_shared: code.is_shared(),
        }
    }

    /// Makes it an entry. `node` is the label of the node that has found it.
    pub fn to_problem(&self, node: &str, since: SystemTime) -> ProblemEntry {
        ProblemEntry {
            code: self.code.name().to_owned(),
            severity: self.code.severity(),
            title: self.code.title().to_owned(),
            subject: ProblemSubject { kind: self.kind, names: vec![self.subject.clone()], omitted: 0 },
            nodes: if self.is_shared { Vec::new() } else { vec![node.to_owned()] },
            paths: self.paths.iter().take(PROBLEM_PATHS_MAX).cloned().collect(),
            since: rfc3339_millis(since),
            cause: self.cause.clone(),
            remedy: self.remedy.clone(),
        }
    }
}

impl ProblemEntry {
    /// Whether a path is among its subjects, or has no stream because of it.
    pub fn concerns_path(&self, path: &str) -> bool {
        let names = if self.subject.kind == SubjectKind::Path { &self.subject.names } else { &self.paths };
        names.iter().any(|name| name == path)
    }

    /// The title and the subjects: `Source failing: door, yard`.
    pub fn what(&self) -> String {
        format!("{}: {}", self.title, list_names(&self.subject.names, self.subject.omitted))
    }

    /// The nodes that have it, unless they are its subjects: `on a, b`.
    pub fn place(&self) -> Option<String> {
        let is_known = self.subject.kind != SubjectKind::Node && !self.nodes.is_empty();
        is_known.then(|| format!("on {}", list_names(&self.nodes, 0)))
    }

    /// Both of these: `Source failing: door, yard (on a, b)`.
    pub fn headline(&self) -> String {
        match self.place() {
            Some(place) => format!("{} ({place})", self.what()),
            None => self.what(),
        }
    }
}

/// The whole problem in one line.
impl fmt::Display for ProblemEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}; {}", self.headline(), self.cause, self.remedy)
    }
}

/// Names a few things, and counts the rest together with `omitted`.
pub fn list_names(names: &[String], omitted: usize) -> String {
    let (spoken, rest) = names.split_at(names.len().min(SPOKEN_NAMES_MAX));
    match rest.len().saturating_add(omitted) {
        0 => spoken.join(", "),
        more => format!("{} and {more} more", spoken.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sentence_names_a_few_subjects() {
        let finding =
            ProblemFinding::new(ProblemCode::SourceFailing, SubjectKind::Path, "door", "timed out", "check it");
        let mut problem = finding.to_problem("a", SystemTime::UNIX_EPOCH);
        assert_eq!(problem.to_string(), "Source failing: door (on a): timed out; check it");
        problem.subject.names = (1..=7).map(|number| number.to_string()).collect();
        problem.subject.omitted = 10;
        assert_eq!(problem.headline(), "Source failing: 1, 2, 3, 4, 5 and 12 more (on a)");
    }

    #[test]
    fn entry_of_a_newer_node_is_understood() {
        let text = r#"{"code": "lensDirty", "subject": {"type": "lens", "names": ["left"]}, "hint": 1}"#;
        let problem: ProblemEntry = serde_json::from_str(text).unwrap();
        assert_eq!(
            problem.subject,
            ProblemSubject { kind: SubjectKind::Other, names: vec!["left".into()], omitted: 0 }
        );
    }
}
