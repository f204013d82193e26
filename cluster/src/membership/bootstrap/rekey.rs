//! Rotates the keys of a running cluster, locking out anyone who has the old keys from a lost disk or a removed node.
//!
//! There are three steps: all members trust the new CA alongside the old one, each switches to a certificate from the
//! new CA, and then all drop the old CA. Members accept each other throughout and existing connections stay open, so
//! there is no disruption. All core members must be reachable; an edge that is not rejoins by token later, and such
//! a pool node is removed. An interrupted rotation is harmless and is retried from the start.

use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tracing::{info, warn};
use weft_proto::wire::control::{ControlRequest, ControlResponse};
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::rekey::Rekey;

use super::error::BootstrapError;
use super::files::IdentityFiles;
use crate::identity::{Authority, AuthoritySeed, CaCertificate, LeafKey};
use crate::membership::member::Member;
use crate::membership::transport::NodeTransport;
use crate::mesh::Transport;
use crate::ownership::{Entry, FleetChange};

/// The timeout for one step on one member, which writes a few files.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// A rotation step for this node to perform.
pub(crate) struct RekeyCommand {
    pub(super) step: Rekey,
    pub(super) reply: oneshot::Sender<ControlResponse>,
}

/// Sends rotation steps to the maintenance task.
pub(crate) type RekeySender = mpsc::Sender<RekeyCommand>;

/// Why a key rotation failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RekeyError {
    /// The node is standalone, so there are no keys to rotate.
    #[error("this node is not in a cluster")]
    Alone,
    /// A member is unreachable and would be locked out.
    #[error("{0} is unreachable: start it, or remove it from the cluster first")]
    Away(String),
    /// A member did not complete a step.
    #[error("{0} has not installed the new keys; the old keys are still valid. Try again")]
    Unfinished(String),
    /// Key generation failed.
    #[error("cannot generate new keys: {0}")]
    Keys(String),
}

/// The state of a rotation in progress on this node.
#[derive(Default)]
pub(super) struct PendingRekey {
    /// The new CA and the key it will certify.
    next: Option<(CaCertificate, LeafKey)>,
    /// The node has switched to the new CA.
    is_new: bool,
}

impl IdentityFiles {
    /// Performs one rotation step.
    pub(super) async fn follow(&mut self, step: Rekey, pending: &mut PendingRekey) -> Result<Vec<u8>, BootstrapError> {
        match step {
            Rekey::Trust(authority) => {
                let (authority, key) = (CaCertificate::from_der(authority.into())?, LeafKey::draw()?);
                let request = key.request()?;
                self.trust_also(authority.clone()).await?;
                pending.next = Some((authority, key));
                Ok(request)
            }
            Rekey::Adopt { certificate, key } => {
                let Some((authority, own)) = pending.next.take() else { return Err(BootstrapError::NoStep) };
                let key = key.map(|key| Authority::from_key_pem(key.as_bytes())).transpose()?;
                self.adopt(own.certified(certificate.into())?, authority, key).await?;
                pending.is_new = true;
                Ok(Vec::new())
            }
            Rekey::Finish => {
                self.trust_only_own_ca().await?;
                if core::mem::take(&mut pending.is_new) {
                    info!("cluster keys rotated; the old keys are no longer valid");
                }
                Ok(Vec::new())
            }
        }
    }
}

impl Member<NodeTransport> {
    /// Rotates the cluster keys and returns the member count. `own` receives this node's steps.
    pub(crate) async fn rekey(&self, own: RekeySender) -> Result<usize, RekeyError> {
        let failed = |error: crate::identity::IdentityError| RekeyError::Keys(error.to_string());
        let authority = Authority::from_seed(&AuthoritySeed::draw()).map_err(failed)?;
        let trusted = authority.certificate().der().to_vec();
        let is_edge = |node| self.consensus().state().read().is_edge(node);
        let may_miss = |node: NodeId| is_edge(node) || node.is_pool();
        let mut requests = Vec::new();
        let members = self.all_members()?;
        for node in members.iter().copied() {
            match self.command(node, &own, Rekey::Trust(trusted.clone())).await {
                Ok(request) => requests
                    .push((node, authority.issue_as(is_edge(node), node, &request, self.wall()).map_err(failed)?)),
                Err(_) if may_miss(node) => {}
                Err(error) => {
                    // No node uses the new CA yet, so roll back on a best-effort basis.
                    for (prepared, _) in requests {
                        let _ = self.command(prepared, &own, Rekey::Finish).await;
                    }
                    return Err(error);
                }
            }
        }
        let voters = self.consensus().raft_status().voters;
        let mut adopted = Vec::new();
        for (node, certificate) in requests {
            let key = voters.contains(&node).then(|| authority.key_pem());
            match self.command(node, &own, Rekey::Adopt { certificate: certificate.to_vec(), key }).await {
                Ok(_) => adopted.push(node),
                Err(_) if may_miss(node) => {}
                Err(error) => return Err(error),
            }
        }
        if self.all_members()?.into_iter().any(|node| !members.contains(&node) && !may_miss(node)) {
            return Err(RekeyError::Unfinished("a node that joined during the rotation".into()));
        }
        // Edges go first, because the last step makes a core node disconnect them.
        adopted.sort_by_key(|node| !is_edge(*node));
        for node in &adopted {
            if let Err(error) = self.command(*node, &own, Rekey::Finish).await
                && !may_miss(*node)
            {
                return Err(error);
            }
        }
        // The join tokens name the old keys, but a thief's client need not check that.
        let revoke = Entry::Fleet(FleetChange::RevokeTokens(None).into());
        if let Err(error) = self.consensus().propose(revoke, STEP_TIMEOUT).await {
            warn!("the join tokens were not revoked: {error}");
        }
        self.remove_pool_nodes_except(&adopted).await;
        let state = self.consensus().state().read();
        for (_, edge) in state.members().iter().filter(|(node, _)| state.is_edge(*node) && !adopted.contains(node)) {
            warn!(node = edge.facts.name, "an absent edge did not get the new keys: it needs a new token to rejoin");
        }
        Ok(adopted.len())
    }

    /// A pool node with the old keys would keep its connections, but could open no new one.
    async fn remove_pool_nodes_except(&self, adopted: &[NodeId]) {
        let members = self.consensus().state().read().members().clone();
        for (node, member) in members.iter().filter(|(node, _)| node.is_pool() && !adopted.contains(node)) {
            if let Err(error) = self.consensus().propose(Entry::Remove { node }, STEP_TIMEOUT).await {
                warn!(node = member.facts.name, %error, "a pool node did not get the new keys: remove it");
            }
        }
    }

    /// Returns the members that are running, or an error if a core member is unreachable. An edge or pool node is
    /// tried even if its first heartbeat has not arrived.
    fn all_members(&self) -> Result<Vec<NodeId>, RekeyError> {
        let members = self.consensus().state().read().members().clone();
        let mut running = Vec::new();
        for (node, member) in members.iter() {
            let is_there = member.state.is_running() && (node == self.id() || self.hears(node));
            if !is_there && self.consensus().state().read().is_core(node) {
                return Err(RekeyError::Away(member.facts.name.clone()));
            }
            if member.state.is_running() {
                running.push(node);
            }
        }
        Ok(running)
    }

    async fn command(&self, node: NodeId, own: &RekeySender, step: Rekey) -> Result<Vec<u8>, RekeyError> {
        let answer = if node == self.id() {
            let (reply, answer) = oneshot::channel();
            let sent = own.send(RekeyCommand { step, reply }).await.is_ok();
            if sent { answer.await.ok() } else { None }
        } else {
            self.transport().call(node, ControlRequest::Rekey(step), STEP_TIMEOUT).await.ok()
        };
        if let Some(ControlResponse::Rekeyed(request)) = answer {
            return Ok(request);
        }
        let name = self.consensus().state().read().members().get(node).map(|member| member.facts.name.clone());
        let name = name.unwrap_or_else(|| node.to_string());
        warn!(node = name, "a member has not installed the new cluster keys");
        Err(RekeyError::Unfinished(name))
    }
}
