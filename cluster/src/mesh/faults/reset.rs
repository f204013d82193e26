//! Resets: connections that break abruptly, as when a firewall between two nodes drops their state.

use std::future::pending;
use std::pin::pin;

use quinn::{Connection, VarInt};
use weft_proto::wire::entry::NodeId;

use super::{FaultTable, FaultTarget, Faults};

/// Waits for the next reset of the connections to a node. Never completes if fault injection is disabled.
pub(crate) async fn reset(faults: Option<&Faults>, node: NodeId) {
    let Some(Faults(shared)) = faults else { return pending().await };
    let known = shared.table.lock().last;
    loop {
        let changed = shared.changed.notified();
        if shared.table.lock().take_reset(node, known) {
            return;
        }
        changed.await;
    }
}

/// Runs `serving` to completion, and closes its connection if a reset is injected.
pub(crate) async fn with_resets<T>(
    faults: Option<&Faults>,
    node: NodeId,
    connection: &Connection,
    serving: impl Future<Output = T>,
) -> T {
    let mut serving = pin!(serving);
    tokio::select! {
        served = &mut serving => return served,
        () = reset(faults, node) => connection.close(VarInt::from_u32(RESET), b"reset by an injected fault"),
    }
    serving.await
}

impl FaultTable {
    /// Whether a fault newer than `known` resets the connections to `node`. If so, increments its `affected` count.
    fn take_reset(&mut self, node: NodeId, known: u64) -> bool {
        let addresses = self.nodes.get(&node).map_or(&[][..], Vec::as_slice);
        let means = |target| target == FaultTarget::Node(node) || addresses.iter().any(|at| self.concerns(target, *at));
        let mut newer = self.leases.range(known + 1..);
        let found = newer.find(|(_, active)| active.lease.fault.reset && means(active.lease.target));
        let Some((&number, _)) = found else { return false };
        self.leases.entry(number).and_modify(|active| active.lease.affected += 1);
        true
    }
}

/// A close code that the peer does not recognize.
const RESET: u32 = 0xfa17;
