//! An existing cluster, controlled only through its API.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{ApiClient, Interruption, Node, Target};
use crate::access::AccessArgs;
use crate::experiment::Result;
use crate::experiment::guardian::Held;

pub(super) struct RemoteCluster(BTreeMap<String, Arc<Node>>);

impl RemoteCluster {
    /// Discovers all members. Those missing from `urls` are expected at their mesh host, on the first URL's port.
    pub(super) fn find(urls: &[String], access: &AccessArgs) -> Result<Self> {
        let discover = |url: &String| Node::discover(url, access, Some).map(|node| (node.name.clone(), Arc::new(node)));
        let mut nodes: BTreeMap<_, _> = urls.iter().map(discover).collect::<Result<_>>()?;
        let first = ApiClient::new(&urls[0], access)?;
        let scheme = if first.url.tls.is_some() { "https" } else { "http" };
        let port = first.url.authority.rsplit(':').next().unwrap_or_default();
        for member in first.status()?.nodes {
            if !nodes.contains_key(&member.name) {
                let host = member.address.rsplit_once(':').map_or("", |(host, _)| host);
                let found =
                    discover(&format!("{scheme}://{host}:{port}")).ok().filter(|(name, _)| *name == member.name);
                nodes.extend([found.ok_or_else(|| {
                    format!("node {} is not at {host}:{port}; give an --api for each node", member.name)
                })?]);
            }
        }
        Ok(Self(nodes))
    }
}

impl Target for RemoteCluster {
    fn nodes(&self) -> Vec<Arc<Node>> {
        self.0.values().cloned().collect()
    }

    fn interrupt(&self, _: &str, _: Interruption) -> Result<Option<Held>> {
        Err("the API cannot stop a process".into())
    }

    fn restore(&self, _: &str, _: Interruption) -> Result<()> {
        Ok(())
    }
}
