//! Faults in the kernel's network, for nodes in namespaces. They end with the namespaces, so the guardian has no part.

use super::{Evidence, Injection};
use crate::experiment::schema::Action;
use crate::experiment::target::Node;

impl Injection<'_> {
    /// Cuts the node's line from those of its target, or from all lines.
    pub(super) fn cut_line(&self, node: &Node) -> Evidence {
        let network = self.run.target.network()?;
        let peers = (self.step.action == Action::LinkCut).then(|| self.peers()).transpose()?;
        network.cut(self.planned.seed, &node.name, peers.as_deref())?;
        self.hold();
        match network.mend(self.planned.seed, &node.name)? {
            0 => Err("it affected no packets".into()),
            count => Ok(format!("packets dropped: {count}")),
        }
    }

    pub(super) fn limit_line(&self, node: &Node) -> Evidence {
        let line = self.run.target.network()?.line(&node.name);
        line.limit(self.step.bandwidth.map(|bandwidth| bandwidth.rate))?;
        let before = line.limited_packets();
        self.hold();
        let after = line.limited_packets();
        line.limit(None)?;
        match after?.saturating_sub(before?) {
            0 => Err("it affected no packets".into()),
            count => Ok(format!("packets affected: {count}")),
        }
    }

    pub(super) fn change_address(&self, node: &Node) -> Evidence {
        let address = self.run.target.network()?.line(&node.name).change_address()?;
        self.hold();
        Ok(format!("the public address of {} is now {address}", node.name))
    }
}
