//! Experiment targets: local processes, with or without network namespaces, containers, pods, or any cluster reachable
//! through its API.

mod api;
mod compose;
mod kubernetes;
mod line;
mod local;
mod network;
mod node;
pub(crate) mod ports;
mod programs;
mod remote;
mod retry;
mod spec;

use std::sync::Arc;

pub(crate) use self::api::ApiClient;
pub(super) use self::api::{ClusterStatus, PathStatus};
pub(super) use self::local::{LocalCluster, isolate, temporary_folder};
use self::network::Network;
use self::node::START_TIMEOUT;
pub(super) use self::node::{Interruption, Node};
pub(super) use self::programs::execute;
pub(super) use self::retry::retry;
pub(super) use self::spec::TargetSpec;
use super::Result;
use super::guardian::Held;
use crate::sys::process::Signal;

/// A running cluster.
pub(super) trait Target: Send + Sync {
    /// Returns the nodes, sorted by name. Addresses may change when a node restarts.
    fn nodes(&self) -> Vec<Arc<Node>>;

    /// Stops a node's process. The returned undo action restores it if the tool dies.
    fn interrupt(&self, node: &str, how: Interruption) -> Result<Option<Held>>;

    /// Resumes or restarts an interrupted node.
    fn restore(&self, node: &str, from: Interruption) -> Result<()>;

    /// Returns the local cluster, for faults that need access to a node's files.
    fn local(&self) -> Option<&LocalCluster> {
        None
    }

    /// Returns the network of nodes that run in namespaces.
    fn network(&self) -> Result<&Network> {
        self.local().and_then(|local| local.network.as_ref()).ok_or_else(|| "this requires --namespaces".into())
    }
}

impl Target for LocalCluster {
    fn nodes(&self) -> Vec<Arc<Node>> {
        self.nodes.clone()
    }

    fn interrupt(&self, node: &str, how: Interruption) -> Result<Option<Held>> {
        // A restart must not hide a crash.
        if !self.signal(node, Signal::Continue) {
            return Err(format!("node {node} exited unexpectedly"));
        }
        match how {
            Interruption::Kill => self.end(node, Signal::Kill),
            Interruption::Terminate => self.end(node, Signal::Terminate),
            Interruption::Pause => drop(self.signal(node, Signal::Stop)),
        }
        Ok(None)
    }

    fn restore(&self, node: &str, from: Interruption) -> Result<()> {
        if from != Interruption::Pause {
            return self.spawn(node);
        }
        self.signal(node, Signal::Continue);
        Ok(())
    }

    fn local(&self) -> Option<&LocalCluster> {
        Some(self)
    }
}
