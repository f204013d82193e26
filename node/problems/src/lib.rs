//! A node's list of problems. The API, the console, the commands, the metrics, the log and the webhooks all show this
//! list, and judge nothing themselves.
//!
//! A problem is state. About once a second the node's checks, which are in `weft-node`, return every [`ProblemFinding`] that
//! holds at that moment. A problem therefore ends as soon as its cause or its subject does. Nothing passes through Raft.
//! Code that learns of a fault only by trying, such as a recorder, **raises** a finding instead, which holds until it is resolved.
//!
//! | File | Job |
//! |---|---|
//! | `code` | The table of codes |
//! | `problem` | A finding, and an entry of the list |
//! | `summary` | Combines entries with the same cause, and keeps the list short |
//! | `tracker` | Decides when findings start and end to be problems |
//! | `shared` | The tracker, for all threads of a node |

mod code;
mod problem;
mod shared;
mod summary;
mod tracker;

pub use self::code::{ProblemCode, ProblemSeverity};
pub use self::problem::{ProblemEntry, ProblemFinding, ProblemList, ProblemSubject, SubjectKind, list_names};
pub use self::shared::{FindingChange, Problems, RaisedFinding};
pub use self::summary::{PROBLEM_NAMES_MAX, summarize};
pub use self::tracker::ProblemChanges;
