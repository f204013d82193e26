//! Divides the limit of open files between clients and the node itself.

use crate::limits::{DESCRIPTOR_RESERVE_DIVISOR, DESCRIPTOR_RESERVE_MAX, DESCRIPTOR_RESERVE_SHARES};

/// The limit of open files, and how much of it the node needs.
#[derive(Clone, Copy, Debug)]
pub(super) struct DescriptorBudget {
    pub(super) limit: u64,
    /// The open descriptors that are not clients' connections: listeners, sources, recordings and the cluster.
    pub(super) own: u64,
}

impl Default for DescriptorBudget {
    fn default() -> Self {
        Self { limit: u64::MAX, own: 0 }
    }
}

impl DescriptorBudget {
    /// The descriptors that clients may hold.
    pub(super) fn for_clients(self) -> u64 {
        self.unused() - self.reserve()
    }

    /// The part of the reserve that one of its users may take.
    pub(super) fn share(self) -> u64 {
        // Even a node that has used up its limit tries to serve its operator.
        (self.reserve() / DESCRIPTOR_RESERVE_SHARES).max(2)
    }

    /// The descriptors that stay free, so that the node can open more than it has now.
    fn reserve(self) -> u64 {
        let wanted = (self.limit / DESCRIPTOR_RESERVE_DIVISOR).min(DESCRIPTOR_RESERVE_MAX);
        // A node that needs most of the limit itself must still admit some clients.
        wanted.min(self.unused() / 2)
    }

    const fn unused(self) -> u64 {
        self.limit.saturating_sub(self.own)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_get_what_the_node_leaves() {
        let for_clients = |limit, own| DescriptorBudget { limit, own }.for_clients();
        assert_eq!(for_clients(256, 74), 118);
        assert_eq!(for_clients(1024, 274), 494, "100 recorded cameras");
        assert_eq!(for_clients(1024, 900), 62);
        assert_eq!(for_clients(1024, 1100), 0, "the limit was lowered");
        assert_eq!(for_clients(131_072, 976), 126_000);
    }
}
