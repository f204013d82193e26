//! Combines the [lists of problems](weft_problems) of all nodes. `report` is what a node sends to the others, and `board`
//! fetches those reports.

mod board;
mod report;

pub use weft_problems::{
    ProblemChanges, ProblemCode, ProblemEntry, ProblemFinding, ProblemList, ProblemSeverity, ProblemSubject, Problems,
    SubjectKind, list_names,
};

pub use self::board::ProblemBoard;
