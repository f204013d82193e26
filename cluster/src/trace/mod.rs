//! Short spans of what happens to paths and nodes, for the node's exporter.
//!
//! A span names its [`Trace`] by what it is about, and its parent by a [`SpanKey`]. The exporter turns both into ids, in the same way on
//! every node. Spans go to a subscriber of their own, so logs and traces do not affect each other. Until [`install`] is called, which no
//! simulation does, nothing here reads a clock or draws a number.

mod context;
mod recorder;
mod span;

use std::fmt;

use sha2::{Digest as _, Sha256};
use weft_proto::id::{Epoch, PathName};
use weft_proto::wire::entry::ClaimId;

pub(crate) use self::context::Waiter;
pub use self::context::{remember_caller, with_caller};
pub use self::recorder::{count_dropped, dropped, install, set_paused};
pub(crate) use self::span::FirstFrame;
pub use self::span::{TraceSpan, fields};

/// What a trace is about. Nodes of different releases must display it alike.
#[derive(Clone, Copy, Debug)]
pub enum Trace<'a> {
    /// The present life of a path.
    Path(&'a PathName),
    /// The entry that took paths from their owner, by the epoch that it gives.
    Failover(Epoch),
    /// A revision of the configuration.
    Configuration(u64),
    /// Something that only this node does, under a random key.
    Local(SpanKey),
}

/// Names a span within its trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpanKey(pub u64);

impl Trace<'_> {
    /// The path in a displayed trace, if it is about one.
    pub fn path_in(displayed: &str) -> Option<PathName> {
        PathName::new(displayed.strip_prefix("path ")?).ok()
    }
}

impl fmt::Display for Trace<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Path(path) => write!(f, "path {path}"),
            Self::Failover(Epoch(epoch)) => write!(f, "failover {epoch}"),
            Self::Configuration(revision) => write!(f, "configuration {revision}"),
            Self::Local(SpanKey(key)) => write!(f, "local {key}"),
        }
    }
}

impl SpanKey {
    /// The span without a parent.
    pub const ROOT: Self = Self(0);

    /// A new one.
    pub fn random() -> Self {
        Self(rand::random())
    }

    /// The leader finds a claim's span by the id in its entry, so entries need carry nothing for traces.
    pub(crate) fn of_claim(id: ClaimId) -> Self {
        let hash = Sha256::digest([id.node.0, id.incarnation, id.number].map(u64::to_be_bytes).as_flattened());
        Self(u64::from_be_bytes(std::array::from_fn(|index| hash[index])))
    }
}
