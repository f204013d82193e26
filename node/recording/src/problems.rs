//! Shows the findings that recording has raised in the node's [list](weft_problems), in the older form that the status of
//! recordings, its metric and the console's reports have.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_base::clock::{rfc3339_millis, unix_micros};
use weft_problems::{
    FindingChange, ProblemCode, ProblemFinding, ProblemSeverity, Problems, RaisedFinding, SubjectKind,
};

use crate::limits::RECORDING_PROBLEMS_PER_KIND_MAX;

/// The name of all of a node's disks as a place of footage. That of a storage is its identity.
pub const DISKS: &str = "disks";

/// A problem with recordings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct RecordingProblem {
    /// `stopped`, `copyMissing`, `storageDown`, `uploadFails`, `foreignStorage`, `versioned`, `unreadable`,
    /// `undeletable`, `held`, `clock`, `kept`, `unconfigured`, `bookkeeping`, `backlog` or `diskMissing`.
    /// Newer kinds have the name of their code in the list of problems.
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

/// The `kind` of a code, if recording raises it.
pub(crate) fn kind_of(code: ProblemCode) -> Option<&'static str> {
    Some(match code {
        ProblemCode::NotRecorded => "stopped",
        ProblemCode::UploadFailing => "uploadFails",
        ProblemCode::StorageForeign => "foreignStorage",
        ProblemCode::StorageVersioned => "versioned",
        ProblemCode::FolderUnreadable => "unreadable",
        ProblemCode::FootageUndeletable => "undeletable",
        ProblemCode::FootageHeld => "held",
        ProblemCode::ClockWrong => "clock",
        ProblemCode::FootageKept => "kept",
        ProblemCode::FootageUnconfigured => "unconfigured",
        ProblemCode::BookkeepingFailing => "bookkeeping",
        ProblemCode::UploadBacklog => "backlog",
        _ if code.is_about_recordings() => code.name(),
        _ => return None,
    })
}

/// The most urgent come first.
pub(crate) fn current(problems: &Problems) -> Vec<RecordingProblem> {
    let mut all = Vec::new();
    for of_code in problems.raised().chunk_by(|a, b| a.finding.code == b.finding.code) {
        let shown = of_code.iter().take(RECORDING_PROBLEMS_PER_KIND_MAX);
        all.extend(shown.filter_map(|raised| describe(raised, problems.node())));
    }
    all.sort_by_key(|problem| problem.severity);
    all
}

/// The latest changes, oldest first.
pub(crate) fn changes(problems: &Problems) -> Vec<ProblemChange> {
    let convert = |FindingChange { at, is_end, raised }| {
        let problem = describe(&raised, problems.node())?;
        Some(ProblemChange { at_micros: unix_micros(at).max(0).cast_unsigned(), is_end, problem })
    };
    problems.changes().into_iter().filter_map(convert).collect()
}

fn describe(raised: &RaisedFinding, node: &str) -> Option<RecordingProblem> {
    use ProblemCode::{
        CannotRecord, ClockWrong, CopyMissing, FootageEvicted, FootageGap, NotRecorded, RecordingWillStop,
        RetentionShort, SpaceNotFreed,
    };
    let ProblemFinding { code, kind, subject, cause, remedy, .. } = &raised.finding;
    let message = match code {
        NotRecorded => format!("{subject} is not being recorded: {cause}"),
        CopyMissing => format!("{subject} is recorded without its copy: {cause}"),
        CannotRecord | RecordingWillStop | RetentionShort | SpaceNotFreed | FootageGap | FootageEvicted => {
            format!("{cause}: {remedy}")
        }
        _ => cause.clone(),
    };
    let subject = match (code, kind) {
        (ClockWrong, _) => "clock",
        (_, SubjectKind::Node) => DISKS,
        _ => subject,
    };
    Some(RecordingProblem {
        kind: kind_of(*code)?.to_owned(),
        severity: code.severity(),
        subject: subject.to_owned(),
        message,
        since: rfc3339_millis(raised.since),
        node: node.to_owned(),
    })
}

/// Makes these subjects the only ones with a problem of this code.
pub(crate) fn replace(
    problems: &Problems,
    code: ProblemCode,
    kind: SubjectKind,
    causes: BTreeMap<String, String>,
    remedy: &str,
) {
    problems.resolve_if(code, |subject| !causes.contains_key(subject));
    for (subject, cause) in causes {
        problems.set(code, kind, &subject, Some(cause), remedy);
    }
}
