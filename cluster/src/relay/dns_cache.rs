//! Resolves the relay addresses of other nodes.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;

use parking_lot::Mutex;
use weft_proto::wire::entry::NodeId;

use crate::mesh::{AddressBook, resolve};

/// DNS lookup timeouts. The shorter one applies when there is a cached address to fall back on.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
const LOOKUP_TIMEOUT_CACHED: Duration = Duration::from_millis(250);

/// Caches the last successful lookup of each node's name.
#[derive(Debug, Default)]
pub(super) struct DnsCache {
    resolved: Mutex<HashMap<NodeId, (String, Vec<SocketAddr>)>>,
    /// Addresses known from control connections. Relays listen on the next port.
    met: AddressBook,
}

impl DnsCache {
    pub(super) fn new(met: AddressBook) -> Self {
        Self { resolved: Mutex::default(), met }
    }

    /// Returns the candidate addresses of a node's relays. The first is derived from its control connection, which is
    /// right even if DNS is stale or the node has moved. Resolved addresses follow, and then earlier ones.
    pub(super) async fn find(&self, node: NodeId, address: &str) -> Vec<SocketAddr> {
        let mut found = self.locate(node, address).await;
        let next = |at: SocketAddr| Some(SocketAddr::new(at.ip(), at.port().checked_add(1)?));
        let met: Vec<SocketAddr> = self.met.of(node).into_iter().filter_map(next).collect();
        found.extend(met.into_iter().filter(|at| !found.contains(at)).collect::<Vec<_>>());
        let current = self.met.last_met(node).and_then(next);
        found.sort_by_key(|at| Some(*at) != current);
        found
    }

    /// Resolves a node's name. This is done every time, because a node may restart at another address. Falls back to
    /// the cached result if the lookup fails, so that a DNS outage does not stop relaying.
    async fn locate(&self, node: NodeId, address: &str) -> Vec<SocketAddr> {
        let is_met = self.met.last_met(node).is_some();
        let known = self.resolved.lock().get(&node).filter(|(name, _)| name == address).map(|(_, found)| found.clone());
        let found =
            resolve(address, if known.is_some() || is_met { LOOKUP_TIMEOUT_CACHED } else { LOOKUP_TIMEOUT }).await;
        if found.is_empty() {
            return known.unwrap_or_default();
        }
        self.resolved.lock().insert(node, (address.to_owned(), found.clone()));
        found
    }

    /// Drops the cached result after a failed dial, so that the next lookup gets the full timeout.
    pub(super) fn forget(&self, node: NodeId) {
        self.resolved.lock().remove(&node);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn failed_lookup_uses_cached_address() {
        let names = DnsCache::default();
        // `.invalid` never resolves (RFC 2606 section 2).
        assert!(names.locate(NodeId(2), "b.invalid:1").await.is_empty());
        let was = ["127.0.0.1:1".parse().unwrap()];
        names.resolved.lock().insert(NodeId(2), ("b.invalid:1".into(), was.to_vec()));
        assert_eq!(names.locate(NodeId(2), "b.invalid:1").await, was);
        assert!(names.locate(NodeId(2), "c.invalid:1").await.is_empty(), "another name");
        assert!(names.locate(NodeId(3), "b.invalid:1").await.is_empty(), "another node");
        assert_eq!(names.locate(NodeId(2), "127.0.0.2:1").await, ["127.0.0.2:1".parse().unwrap()], "it has moved");
        names.resolved.lock().insert(NodeId(2), ("b.invalid:1".into(), was.to_vec()));
        names.forget(NodeId(2));
        assert!(names.locate(NodeId(2), "b.invalid:1").await.is_empty());
    }

    #[tokio::test]
    async fn control_address_comes_first() {
        let names = DnsCache::default();
        names.met.met(NodeId(2), "127.0.0.1:7".parse().unwrap());
        assert_eq!(names.find(NodeId(2), "b.invalid:1").await, ["127.0.0.1:8".parse().unwrap()]);
        let both = ["127.0.0.1:8", "127.0.0.2:1"].map(|at| at.parse::<SocketAddr>().unwrap());
        assert_eq!(names.find(NodeId(2), "127.0.0.2:1").await, both);
    }
}
