//! Short spans for path and node events, consumed by the node's exporter.
//!
//! A span identifies its [`Trace`] by subject and its parent by a [`SpanKey`]. The exporter derives ids from both,
//! identically on every node. Spans go to a dedicated subscriber, so logs and traces do not affect each other. Until
//! [`install`] is called, which the simulation never does, this module reads no clock and generates no random numbers.

mod context;
pub(crate) mod failover;
mod recorder;
mod span;
mod viewer;
mod waiters;

use std::fmt;

use sha2::{Digest as _, Sha256};
use weft_proto::id::{Epoch, PathName};
use weft_proto::wire::entry::{ClaimId, NodeId};

pub use self::context::{remember_caller, with_caller};
pub(crate) use self::recorder::is_installed;
pub use self::recorder::{count_dropped, dropped, install, set_paused};
pub(crate) use self::span::FirstFrame;
pub use self::span::{TraceSpan, fields};
pub use self::viewer::{ViewerStep, viewer_authenticated};
pub use self::waiters::SourceTrace;
pub(crate) use self::waiters::{Waiter, publisher_arrived};

/// Records the spans that no event ends: viewers that have left, and paths that stay silent after a failover. Call it
/// about once a second.
pub fn record_overdue(has_owner: impl Fn(&PathName) -> bool) {
    viewer::end_idle();
    failover::record_silent_paths(has_owner);
}

/// The subject of a trace. Its `Display` output must be the same in all releases.
#[derive(Clone, Copy, Debug)]
pub enum Trace<'a> {
    /// The current lifetime of a path.
    Path(&'a PathName),
    /// The entry that gave a running node's path to a standby, identified by the epoch that it grants.
    Failover(Epoch),
    /// The failure of a node's incarnation, with all its paths.
    NodeFailure(NodeId, u64),
    /// A revision of the configuration.
    Configuration(u64),
    /// An operation local to this node, identified by a random key.
    Local(SpanKey),
}

/// Identifies a span within its trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpanKey(pub u64);

impl Trace<'_> {
    /// Extracts the path from a trace's `Display` output, if it is a path trace.
    pub fn path_in(displayed: &str) -> Option<PathName> {
        PathName::new(displayed.strip_prefix("path ")?).ok()
    }
}

impl fmt::Display for Trace<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Path(path) => write!(f, "path {path}"),
            Self::Failover(Epoch(epoch)) => write!(f, "failover {epoch}"),
            Self::NodeFailure(node, incarnation) => write!(f, "failure {node} {incarnation}"),
            Self::Configuration(revision) => write!(f, "configuration {revision}"),
            Self::Local(SpanKey(key)) => write!(f, "local {key}"),
        }
    }
}

impl SpanKey {
    /// The key of the root span.
    pub const ROOT: Self = Self(0);

    /// Generates a random key.
    pub fn random() -> Self {
        Self(rand::random())
    }

    /// Derives a span key from a claim id. The leader can do the same, so entries need no trace context.
    pub(crate) fn of_claim(id: ClaimId) -> Self {
        let hash = Sha256::digest([id.node.0, id.incarnation, id.number].map(u64::to_be_bytes).as_flattened());
        Self(u64::from_be_bytes(std::array::from_fn(|index| hash[index])))
    }
}
