//! The cluster interface that path actors use to acquire a path before accepting a publisher.

use std::pin::Pin;
use std::time::Duration;

use weft_proto::id::{Epoch, PathName};
use weft_proto::time::WallClock;
use weft_proto::wire::relay::PathProgress;

use super::{NodeId, SourceRule, State};

/// The reason that a claim failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ClaimError {
    /// Another node owns the path, and the claim did not request a takeover.
    #[error("another node owns the path")]
    Owned(NodeId),
    /// No quorum was available before the timeout.
    #[error("the cluster has no quorum: the path cannot be claimed")]
    NoQuorum,
    /// The node does not accept publishers because it is draining, was removed, or has lost its disk.
    #[error("the node does not accept publishers")]
    NotServing,
    /// The maximum number of paths has been reached.
    #[error("the cluster has reached its maximum number of paths")]
    TooMany,
    /// No node that may pull the source is up and reachable.
    #[error("no node that `sourceZone` and `sourceNodes` permit is available")]
    NoNode,
}

/// A pending change of the committed state.
pub(crate) type OwnersChanged = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The committed ownership of a path, from this node's point of view.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PathOwnership {
    /// The current owner.
    pub owner: OwnedBy,
    /// The current epoch.
    pub epoch: Epoch,
    /// The rank of this node's registered standby, if any.
    pub registered: Option<u8>,
    /// Whether this node's standby is next in line.
    pub is_next: bool,
    /// The best rank among the standbys of other nodes.
    pub best_elsewhere: Option<u8>,
}

impl PathOwnership {
    /// Looks up a path in the state, from the point of view of `node`.
    pub(crate) fn of(state: &State, node: NodeId, path: &PathName) -> Self {
        let Some(ownership) = state.paths().get(path) else { return Self::default() };
        let owner = match ownership.owner_node() {
            Some(owner) if owner == node => OwnedBy::This,
            Some(_) => OwnedBy::Other,
            None => OwnedBy::Nobody,
        };
        let standbys = &ownership.standbys;
        Self {
            owner,
            epoch: ownership.epoch,
            registered: standbys.iter().find(|standby| standby.claim.node == node).map(|standby| standby.rank),
            is_next: standbys.first().is_some_and(|standby| standby.claim.node == node),
            best_elsewhere: standbys.iter().find(|standby| standby.claim.node != node).map(|standby| standby.rank),
        }
    }
}

/// The owner of a path, relative to this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OwnedBy {
    /// The path has no owner.
    #[default]
    Nobody,
    /// This node owns the path.
    This,
    /// Another node owns the path.
    Other,
}

/// The reason that a transcoded output cannot start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoTranscoder {
    /// No permitted node has a working encoder.
    #[error("no node has a working ffmpeg for transcoding: `weft doctor` tells why")]
    Encoder,
    /// All slots are taken.
    #[error("all transcoding slots are taken: try again later, or raise `transcodeSlots`")]
    Slot,
}

/// Resolves to the epoch of a granted claim.
pub type ClaimFuture = Pin<Box<dyn Future<Output = Result<Epoch, ClaimError>> + Send>>;

/// Resolves when a standby has been registered.
pub type StandbyFuture = Pin<Box<dyn Future<Output = Result<(), ClaimError>> + Send>>;

/// Resolves to the progress of a path on other nodes, if known.
pub type ProgressFuture = Pin<Box<dyn Future<Output = Option<PathProgress>> + Send>>;

/// Resolves to whether this node serves a path.
pub(crate) type ServesFuture = Pin<Box<dyn Future<Output = bool> + Send>>;

/// Claims and releases paths on behalf of this node.
pub trait OwnershipClient: Send + Sync + 'static {
    /// Makes this node the path's owner and returns the epoch, or the current epoch if it is the owner already. With
    /// `take_over`, the path may be taken from another node.
    fn claim(&self, path: &PathName, take_over: bool) -> ClaimFuture;

    /// Like [`Self::claim`], for a path whose source this node is pulling or is about to pull.
    fn claim_source(&self, path: &PathName, take_over: bool) -> ClaimFuture {
        self.claim(path, take_over)
    }

    /// Claims an on-demand source for a local reader. If another node has to pull it, asks that node to start, and fails
    /// with [`ClaimError::Owned`].
    fn demand_source(&self, path: &PathName) -> ClaimFuture {
        self.claim_source(path, false)
    }

    /// Checks that a transcoded output is running or has a node to run on.
    fn transcoder_vacancy(&self, _: &PathName) -> Result<(), NoTranscoder> {
        Ok(())
    }

    /// Whether this node is a pool node, which takes no publishers.
    fn is_pool_node(&self) -> bool {
        false
    }

    /// Whether this node may pull a source with this rule.
    fn may_pull(&self, _: &SourceRule) -> bool {
        true
    }

    /// Whether all nodes can relay messages of timed data.
    fn carries_messages(&self) -> bool {
        true
    }

    /// The time to add to a claim's deadline for the distance to the other nodes.
    fn allowance(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the epoch under which this node already owns the path, without acquiring it.
    fn held(&self, path: &PathName) -> ClaimFuture {
        self.claim(path, false)
    }

    /// Whether this node still serves or claims the path. If so, a loss of the path has yet to be reported.
    fn serves(&self, _: &PathName) -> ServesFuture {
        Box::pin(std::future::ready(false))
    }

    /// Marks a path as no longer served. It is released after a short delay, unless it is claimed again first.
    fn let_go(&self, path: &PathName);

    /// Asks how far a path that this node now owns has progressed on other nodes. Yields `None` if none responds in
    /// time.
    fn reached(&self, _: &PathName) -> ProgressFuture {
        Box::pin(std::future::ready(None))
    }

    /// Returns the committed ownership of a path.
    fn standing(&self, _: &PathName) -> PathOwnership {
        PathOwnership::default()
    }

    /// Returns the committed origin of a path: the wall clock time at which its path time is zero.
    fn birth_time(&self, _: &PathName) -> Option<WallClock> {
        None
    }

    /// Returns a number that grows when all nodes restart.
    fn restarts(&self) -> u64 {
        0
    }

    /// Returns the index of the last Raft entry applied on this node. Ownership cannot change while it stays the same.
    fn applied_index(&self) -> Option<u64> {
        None
    }

    /// Resolves when [`Self::applied_index`] differs from its value at this call.
    fn changed(&self) -> OwnersChanged {
        Box::pin(std::future::pending())
    }

    /// Returns this node's paths that have standbys on other nodes, and the paths for which it has registered a
    /// standby.
    fn awaited(&self) -> Vec<PathName> {
        Vec::new()
    }

    /// Registers a standby on this node for a path that another node owns. Lower ranks take over first.
    fn stand_by(&self, _: &PathName, _: u8) -> StandbyFuture {
        Box::pin(std::future::ready(Err(ClaimError::NotServing)))
    }

    /// Unregisters this node's standby for a path.
    fn stand_down(&self, _: &PathName) {}

    /// Transfers one of this node's paths to the next standby on another node, if there is one.
    fn hand_over(&self, _: &PathName) {}

    /// Returns the owner's label and the epoch, if the path has a known owner.
    fn owner(&self, path: &PathName) -> Option<(String, Epoch)>;

    /// Returns the public host of another node that clients can be redirected to. Rotates through the nodes in this
    /// node's zone, and falls back to other zones.
    fn elsewhere(&self) -> Option<String> {
        None
    }
}

/// Grants every claim locally, without consensus. For tests.
#[cfg(test)]
#[derive(Debug, Default)]
pub(crate) struct LocalOwnership(parking_lot::Mutex<(u64, std::collections::BTreeMap<PathName, Epoch>)>);

#[cfg(test)]
impl OwnershipClient for LocalOwnership {
    fn claim(&self, path: &PathName, _: bool) -> ClaimFuture {
        let (next, held) = &mut *self.0.lock();
        let epoch = *held.entry(path.clone()).or_insert_with(|| {
            *next += 1;
            Epoch(1000 + *next)
        });
        Box::pin(async move { Ok(epoch) })
    }

    fn let_go(&self, path: &PathName) {
        self.0.lock().1.remove(path);
    }

    fn standing(&self, path: &PathName) -> PathOwnership {
        let epoch = self.0.lock().1.get(path).copied();
        let owner = if epoch.is_some() { OwnedBy::This } else { OwnedBy::Nobody };
        PathOwnership { owner, epoch: epoch.unwrap_or_default(), ..PathOwnership::default() }
    }

    fn owner(&self, path: &PathName) -> Option<(String, Epoch)> {
        self.0.lock().1.get(path).map(|epoch| ("a".into(), *epoch))
    }
}
