//! The half-open connections of a port or an address in the order of their arrival, and which of them is dropped first.

use std::collections::BTreeSet;

/// A queue of this length is ordinary traffic rather than a flood, and loses no connection. Otherwise the clients of a
/// full node would push each other out before any has logged in.
const ORDINARY_LENGTH: usize = 4;

/// A silent connection counts as this many talking ones. The weight is finite because every client starts silent: a
/// flood that talks must not leave newcomers without the time to send their first bytes.
const SILENT_WEIGHT: usize = 8;

/// The progress of a connection that has no accepted request yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoginStage {
    /// The client has sent nothing. A PROXY header is not the client's.
    Silent,
    /// The client has sent something, such as a TLS hello or a request without credentials, and the node waits for more.
    Talking,
    /// The node is working on a request, so the connection is never dropped.
    Busy,
}

/// Connection ids for each [`LoginStage`]. Ids grow, so the first is the oldest.
#[derive(Debug, Default)]
pub(super) struct StageQueues([BTreeSet<u64>; 3]);

/// A connection that may be dropped for a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DropCandidate {
    /// The weighted length of its queue. The greatest is dropped first, so a flood displaces itself.
    weight: usize,
    pub(super) id: u64,
}

impl StageQueues {
    pub(super) fn len(&self) -> usize {
        self.0.iter().map(BTreeSet::len).sum()
    }

    pub(super) fn insert(&mut self, id: u64, stage: LoginStage) {
        self.0[stage as usize].insert(id);
    }

    pub(super) fn remove(&mut self, id: u64, stage: LoginStage) {
        self.0[stage as usize].remove(&id);
    }

    /// The oldest connection of the queue with the greatest weight.
    pub(super) fn candidate(&self) -> Option<DropCandidate> {
        let silent = self.oldest(LoginStage::Silent, SILENT_WEIGHT);
        let talking = self.oldest(LoginStage::Talking, 1);
        silent.max(talking)
    }

    fn oldest(&self, stage: LoginStage, weight: usize) -> Option<DropCandidate> {
        let queue = &self.0[stage as usize];
        if queue.len() <= ORDINARY_LENGTH {
            return None;
        }
        Some(DropCandidate { weight: queue.len() * weight, id: *queue.first()? })
    }
}
