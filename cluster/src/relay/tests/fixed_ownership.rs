//! An ownership client without Raft: it reads a state that the test has written, and grants every claim.

use weft_proto::id::{Epoch, PathName};
use weft_proto::time::WallClock;

use crate::ownership::{ClaimFuture, NodeId, OwnersChanged, OwnershipClient, PathOwnership};
use crate::raft::SharedState;

pub(super) struct FixedOwnership {
    pub(super) node: NodeId,
    pub(super) state: SharedState,
}

impl OwnershipClient for FixedOwnership {
    fn claim(&self, _: &PathName, _: bool) -> ClaimFuture {
        Box::pin(std::future::ready(Ok(super::EPOCH)))
    }

    fn let_go(&self, _: &PathName) {}

    fn standing(&self, path: &PathName) -> PathOwnership {
        PathOwnership::of(&self.state.read(), self.node, path)
    }

    fn birth_time(&self, path: &PathName) -> Option<WallClock> {
        self.state.read().paths().get(path).map(|ownership| WallClock::from_unix_micros(ownership.born_micros))
    }

    fn applied_index(&self) -> Option<u64> {
        self.state.applied()
    }

    fn changed(&self) -> OwnersChanged {
        let (state, seen) = (self.state.clone(), self.state.applied());
        Box::pin(async move { state.wait_for_change(seen).await })
    }

    fn owner(&self, _: &PathName) -> Option<(String, Epoch)> {
        None
    }
}
