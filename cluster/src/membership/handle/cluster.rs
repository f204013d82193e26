//! The handle through which the rest of the node reaches the cluster thread.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use weft_proto::id::PathName;

use crate::fitness::{Fitness, Task};
use crate::identity::TlsIdentity;
use crate::membership::bootstrap::rekey::{RekeyError, RekeySender};
use crate::membership::health::loads::LoadBoard;
use crate::membership::member::Member;
use crate::membership::mover::Mover;
use crate::membership::paths::source_rules::SourceRules;
use crate::membership::status::MemberStatus;
use crate::membership::tasks::level::LevelError;
use crate::membership::transport::NodeTransport;
use crate::mesh::{AddressBook, IncomingQuery, Mesh, PeerStatus};
use crate::ownership::{Entry, EntryResponse, NodeId, PathScope, PublisherKind, SourceRule};
use crate::query::QueryClient;
use crate::raft::{ProposeError, SharedState};
use crate::task::spawn_local;
use crate::topology::Topology;

pub(crate) type Job = Box<dyn FnOnce(Member<NodeTransport>) + Send>;

/// A handle to the cluster thread. Cheap to clone.
#[derive(Clone)]
pub struct Cluster {
    pub(crate) id: NodeId,
    pub(crate) jobs: mpsc::UnboundedSender<Job>,
    pub(crate) state: SharedState,
    pub(crate) rules: SourceRules,
    pub(crate) topology: Topology,
    pub(crate) loads: LoadBoard,
    pub(crate) query_client: QueryClient<NodeTransport>,
    /// The node's TLS identity and trusted CAs, or `None` if standalone.
    pub(crate) identity: Option<TlsIdentity>,
    /// The channel for this node's key rotation steps.
    pub(crate) rekey_sender: Option<RekeySender>,
}

impl Cluster {
    /// This node's id.
    pub const fn id(&self) -> NodeId {
        self.id
    }

    /// The node's TLS identity, or `None` if standalone.
    pub const fn identity(&self) -> Option<&TlsIdentity> {
        self.identity.as_ref()
    }

    /// The addresses of the other nodes, or `None` if standalone.
    pub fn address_book(&self) -> Option<AddressBook> {
        self.query_client.transport().address_book()
    }

    /// The connections to the other nodes, or `None` if standalone.
    pub fn mesh(&self) -> Option<Mesh> {
        self.query_client.transport().mesh().cloned()
    }

    /// Whether this node is an edge.
    pub fn is_edge(&self) -> bool {
        self.state.read().is_edge(self.id)
    }

    /// Whether this node is a pool node.
    pub const fn is_pool(&self) -> bool {
        self.id.is_pool()
    }

    /// Whether this node is neither an edge nor a pool node.
    pub fn is_core(&self) -> bool {
        !self.is_pool() && !self.is_edge()
    }

    /// Whether this node started its cluster by itself, so that all others have joined an existing one.
    pub async fn is_sole_founder(&self) -> bool {
        self.ask(|member| async move { member.shared.inner.lock().remembered.is_empty() }).await == Some(true)
    }

    /// Whether another node would take a path over if it lost contact with this one.
    pub fn has_successor(&self, path: &PathName) -> bool {
        let rule = self.rules.of(path);
        let state = self.state.read();
        let Some(record) = state.paths().get(path) else { return false };
        let is_pulled = record.owner.is_some_and(|owner| owner.kind == PublisherKind::Pulled);
        let mut others = state.members().iter().map(|(node, _)| node).filter(|node| *node != self.id);
        record.standby_among(|node| node != self.id).is_some()
            || is_pulled && others.any(|node| rule.permits_path(&state, node, path))
    }

    /// Returns the paths that this node may use.
    pub fn scope(&self) -> PathScope {
        let state = self.state.read();
        if state.is_edge(self.id) { state.scope(self.id) } else { PathScope::all() }.clone()
    }

    /// Tells which nodes can do what.
    pub const fn fitness(&self) -> &Fitness {
        &self.rules.fitness
    }

    /// The nodes that can do a task now, in an order on which all nodes agree.
    pub fn nodes_fit_for(&self, task: Task) -> Vec<NodeId> {
        let state = self.state.read();
        state.members().iter().map(|(node, _)| node).filter(|node| self.fitness().is_fit(&state, *node, task)).collect()
    }

    /// Whether this node's role lets it do a task at all.
    pub fn suits(&self, task: Task) -> bool {
        task.suits(&self.state.read(), self.id)
    }

    /// Returns where a path's source may run.
    pub fn source_rule(&self, path: &PathName) -> SourceRule {
        self.rules.of(path)
    }

    /// Creates this node's mover. There must be only one.
    pub fn mover(&self) -> Arc<Mover> {
        Mover::new(self.id, self.state.clone(), self.rules.clone())
    }

    /// The control connections to the other nodes.
    pub fn mesh_peers(&self) -> Vec<PeerStatus> {
        match self.query_client.transport() {
            NodeTransport::Alone => Vec::new(),
            NodeTransport::Mesh(mesh) => mesh.peers(),
        }
    }

    /// Whether there is a control connection to any other node.
    pub fn reaches_a_peer(&self) -> bool {
        matches!(self.query_client.transport(), NodeTransport::Mesh(mesh) if mesh.has_link())
    }

    /// This node's copy of the replicated state.
    pub const fn state(&self) -> &SharedState {
        &self.state
    }

    /// The client for querying other nodes' local state.
    pub const fn query_client(&self) -> &QueryClient<NodeTransport> {
        &self.query_client
    }

    /// Incoming queries from other nodes, for the rest of this node to answer.
    pub fn queries(&self) -> mpsc::Receiver<IncomingQuery> {
        self.query_client.transport().queries()
    }

    /// Runs a closure on the cluster thread. Returns `None` if the thread has stopped.
    pub async fn ask<R, F>(&self, question: impl FnOnce(Member<NodeTransport>) -> F + Send + 'static) -> Option<R>
    where
        F: Future<Output = R> + 'static,
        R: Send + 'static,
    {
        let (reply, answer) = oneshot::channel();
        let job: Job = Box::new(move |member| {
            let asked = question(member);
            spawn_local(async move {
                // The caller may be gone.
                let _ = reply.send(asked.await);
            });
        });
        self.jobs.send(job).ok()?;
        answer.await.ok()
    }

    /// Proposes an entry; see [`Consensus::propose`](crate::raft::Consensus::propose).
    pub async fn propose(&self, entry: Entry, within: Duration) -> Result<(u64, EntryResponse), ProposeError> {
        let asked = self.ask(move |member| async move { member.consensus().propose(entry, within).await });
        asked.await.unwrap_or(Err(ProposeError::Stopped))
    }

    /// Waits until this node has applied everything committed before the call.
    pub async fn catch_up(&self, within: Duration) -> Result<(), ProposeError> {
        let asked = self.ask(move |member| async move { member.consensus().catch_up(within).await });
        asked.await.unwrap_or(Err(ProposeError::Stopped))
    }

    /// Waits until the cluster takes changes of its configuration, its edges and its pool.
    pub async fn wait_for_level(&self, within: Duration) -> Result<(), LevelError> {
        let asked = self.ask(move |member| async move { member.wait_for_level(within).await });
        asked.await.unwrap_or(Err(ProposeError::Stopped.into()))
    }

    /// Returns this node's view of the cluster.
    pub async fn status(&self) -> Option<MemberStatus> {
        self.ask(|member| async move { member.status() }).await
    }

    /// Serializes this node's copy of the replicated state; see [`crate::raft::read_backup`].
    pub fn backup(&self) -> Vec<u8> {
        crate::raft::backup(&self.state.read())
    }

    /// Rotates the keys of the running cluster, revoking the old ones. Returns the member count.
    pub async fn rekey(&self) -> Result<usize, RekeyError> {
        let rekey_sender = self.rekey_sender.clone().ok_or(RekeyError::Alone)?;
        let asked = self.ask(move |member| async move { member.rekey(rekey_sender).await });
        asked.await.unwrap_or(Err(RekeyError::Alone))
    }

    /// Signals that the set of sources changed. If this node is the leader, it assigns them immediately.
    pub fn sources_changed(&self) {
        // Nothing to do if the thread has stopped.
        let _ = self.jobs.send(Box::new(|member| {
            if let Some(core) = member.as_core() {
                core.place_sources();
            }
        }));
    }

    /// Announces shutdown to the other nodes so that they need not wait for failure detection.
    pub async fn leave(&self) {
        // Nothing to do if the thread has stopped.
        let _ = self.ask(|member| async move { member.leave().await }).await;
    }

    /// Waits until the replicated state shows this node as up. Returns false on timeout.
    pub async fn is_up(&self, within: Duration) -> bool {
        let asked = self.ask(move |member| async move {
            let up = async {
                loop {
                    // Read the index before checking, so that any later entry ends the wait.
                    let seen = member.consensus().state().applied();
                    if member.is_up() {
                        return;
                    }
                    member.consensus().state().wait_for_change(seen).await;
                }
            };
            tokio::time::timeout(within, up).await.is_ok()
        });
        asked.await.unwrap_or(false)
    }
}
