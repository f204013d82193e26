//! Chooses the holders that a request concerns, and asks them all at once.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use tokio::time::{Instant, timeout_at};
use weft_base::query::{self, PeerQuery};
use weft_cluster::fitness::Task;
use weft_cluster::ownership::{MemberRecord, MemberState, NodeId, State};
use weft_proto::id::PathName;

use super::{Archive, ArchiveScope, Gathered};
use crate::bucket::StorageHolder;
use crate::holder::{ArchiveError, Holder, HolderResult};
use crate::local::LocalHolder;
use crate::remote::RemoteNode;

/// The label of any second storage in lists of nodes.
pub(crate) const STORAGE_LABEL: &str = "storage";

const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// A holder, and the name under which users know it.
pub(crate) struct LabelledHolder {
    pub(crate) label: String,
    /// `None` for a storage.
    pub(crate) node: Option<NodeId>,
    pub(crate) kind: HolderKind,
}

pub(crate) enum HolderKind {
    Here(LocalHolder),
    Node(RemoteNode),
    /// Each node reads it directly.
    Storage(StorageHolder),
}

/// The holders to ask.
#[derive(Clone, Default)]
pub(crate) struct Audience {
    pub(crate) holders: Vec<Arc<LabelledHolder>>,
    /// The labels of those that are down.
    pub(crate) missing: BTreeSet<String>,
}

/// The answer of each holder that gave one.
pub(crate) type Answers<T> = Gathered<Vec<(Arc<LabelledHolder>, T)>>;

impl Archive {
    /// The nodes that record, beginning with this one. An edge that is down is missing only if it may have footage of `path`.
    pub(crate) fn nodes(&self, scope: ArchiveScope, path: Option<&PathName>) -> Audience {
        self.nodes_among(path, |_, _| scope == ArchiveScope::Cluster)
    }

    /// This node, and the other core nodes.
    pub(super) fn core_nodes(&self) -> Audience {
        self.nodes_among(None, |state, node| !state.is_edge(node))
    }

    fn nodes_among(&self, path: Option<&PathName>, is_wanted: impl Fn(&State, NodeId) -> bool) -> Audience {
        let mut audience = Audience::default();
        if self.cluster.suits(Task::KeepFootage) {
            audience.add(self.fabric.node(), Some(self.cluster.id()), HolderKind::Here(self.local.clone()));
        }
        // Without a quorum nobody is declared down, and each request would wait for its timeout.
        let is_alone = !self.cluster.is_edge() && !self.cluster.reaches_a_peer();
        let state = self.cluster.state().read();
        let is_other = |(node, _): &(NodeId, &MemberRecord)| {
            is_wanted(&state, *node) && *node != self.cluster.id() && Task::KeepFootage.suits(&state, *node)
        };
        for (node, member) in state.members().iter().filter(is_other) {
            if is_alone || member.state == MemberState::Down {
                let matters = !state.is_edge(node) || path.is_none_or(|path| self.edge_may_hold(&state, node, path));
                audience.missing.extend(matters.then(|| member.facts.name.clone()));
            } else {
                audience.add(&member.facts.name, Some(node), HolderKind::Node(RemoteNode::new(&self.fabric, node)));
            }
        }
        // A reinstalled machine is a new node with the same label.
        audience.missing.retain(|label| audience.holders.iter().all(|up| up.label != *label));
        audience
    }

    /// Sends a query to each of these nodes. `here` gives this node's response.
    pub(super) async fn query_nodes<Q: PeerQuery, F: Future<Output = HolderResult<Q::Response>>>(
        &self,
        nodes: &Audience,
        query: &Q,
        here: impl Fn() -> F,
    ) -> HolderResult<Answers<Q::Response>> {
        let here = &here;
        let answers = nodes.ask(|holder| async move {
            match holder.node {
                Some(node) if !holder.is_here() => query::ask_slowly(&self.cluster, node, query, QUERY_TIMEOUT)
                    .await
                    .map_err(|_| ArchiveError::NoAnswer),
                _ => here().await,
            }
        });
        answers.await
    }

    /// The second storages. Each knows which paths it has to be searched for.
    pub(crate) fn storages(&self, scope: ArchiveScope) -> Audience {
        let config = self.config();
        let mut audience = Audience::default();
        if scope == ArchiveScope::Cluster {
            for bucket in self.buckets.searched() {
                audience.add(
                    STORAGE_LABEL,
                    None,
                    HolderKind::Storage(StorageHolder { bucket, config: config.clone() }),
                );
            }
        }
        audience
    }

    /// The nodes, and then the second storages.
    pub(crate) fn holders(&self, scope: ArchiveScope, path: Option<&PathName>) -> Audience {
        let mut audience = self.nodes(scope, path);
        audience.holders.extend(self.storages(scope).holders);
        audience
    }
}

impl Audience {
    /// Asks all holders at once. Fails only if every one of them does, and then returns the first error.
    pub(crate) async fn ask<T, F: Future<Output = HolderResult<T>>>(
        &self,
        ask: impl Fn(Arc<LabelledHolder>) -> F,
    ) -> HolderResult<Answers<T>> {
        let mut answers = join_all(self.holders.iter().cloned().map(ask)).await;
        if !answers.is_empty() && answers.iter().all(Result::is_err) {
            answers.swap_remove(0)?;
        }
        let mut gathered = Gathered { found: Vec::new(), missing: self.missing.clone() };
        for (holder, answer) in self.holders.iter().zip(answers) {
            match answer {
                Ok(answer) => gathered.found.push((holder.clone(), answer)),
                Err(_) => drop(gathered.missing.insert(holder.label.clone())),
            }
        }
        Ok(gathered)
    }

    /// Like [`Self::ask`], but a holder that is late is missing, and all of them may be.
    pub(crate) async fn ask_until<T, F: Future<Output = HolderResult<T>>>(
        &self,
        deadline: Instant,
        ask: impl Fn(Arc<LabelledHolder>) -> F,
    ) -> Answers<T> {
        let timed =
            |holder| timeout_at(deadline, ask(holder)).map(|answer| answer.unwrap_or(Err(ArchiveError::NoAnswer)));
        self.ask(timed).await.unwrap_or_else(|_| {
            let labels = self.holders.iter().map(|holder| &holder.label).chain(&self.missing);
            Gathered { found: Vec::new(), missing: labels.cloned().collect() }
        })
    }

    fn add(&mut self, label: &str, node: Option<NodeId>, kind: HolderKind) {
        self.holders.push(Arc::new(LabelledHolder { label: label.to_owned(), node, kind }));
    }
}

impl LabelledHolder {
    pub(crate) const fn is_here(&self) -> bool {
        matches!(self.kind, HolderKind::Here(_))
    }

    pub(crate) const fn is_storage(&self) -> bool {
        matches!(self.kind, HolderKind::Storage(_))
    }
}

impl Deref for LabelledHolder {
    type Target = dyn Holder;

    fn deref(&self) -> &Self::Target {
        match &self.kind {
            HolderKind::Here(holder) => holder,
            HolderKind::Node(holder) => holder,
            HolderKind::Storage(holder) => holder,
        }
    }
}

impl fmt::Debug for LabelledHolder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.label)
    }
}
