//! Other keys for a cluster that runs: whoever has the old ones, of a lost disk or a removed node, is shut out afterwards.
//!
//! First all members trust the new authority beside the old one, then each shows a certificate of the new one, then the old one
//! counts for nothing. Between two steps every member is taken by every other, and connections that stand are not touched; so nobody
//! notices. All members must be there. What is begun and not ended harms nothing, and is done again from the beginning.

use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tracing::{info, warn};
use weft_proto::wire::control::{ControlRequest, ControlResponse};
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::rekey::Rekey;

use super::BootstrapError;
use super::files::IdentityFiles;
use crate::identity::{Authority, AuthoritySeed, CaCertificate, LeafKey};
use crate::membership::member::Member;
use crate::membership::transport::NodeTransport;
use crate::mesh::Transport;
use crate::ownership::MemberState;

/// How long a member may take for a step: a few files on its disk.
const STEP: Duration = Duration::from_secs(5);

/// A step that this node is to make.
pub(in crate::membership) struct RekeyCommand {
    pub(super) step: Rekey,
    pub(super) reply: oneshot::Sender<ControlResponse>,
}

/// Where rekey commands go.
pub(in crate::membership) type RekeySender = mpsc::Sender<RekeyCommand>;

/// Why a cluster has its old keys still.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RekeyError {
    /// The node is alone: others have no keys of it.
    #[error("this node is not in a cluster")]
    Alone,
    /// A member that is away would be locked out.
    #[error("{0} is unreachable: start it, or remove it from the cluster first")]
    Away(String),
    /// A member has not made a step.
    #[error("{0} has not installed the new keys; the old keys are still valid. Try again")]
    Unfinished(String),
    /// No keys could be drawn.
    #[error("cannot generate new keys: {0}")]
    Keys(String),
}

/// What is under way at this node.
#[derive(Default)]
pub(super) struct PendingRekey {
    /// An authority that is to sign a certificate for this key.
    next: Option<(CaCertificate, LeafKey)>,
    /// The node has another authority than before.
    is_new: bool,
}

impl IdentityFiles {
    /// Makes a step.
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
                self.trust_nobody_else().await?;
                if core::mem::take(&mut pending.is_new) {
                    info!("cluster keys rotated; the old keys are no longer valid");
                }
                Ok(Vec::new())
            }
        }
    }
}

impl Member<NodeTransport> {
    /// Gives the cluster other keys; the number of its members. `own`: where this node's orders go.
    pub(in crate::membership) async fn rekey(&self, own: RekeySender) -> Result<usize, RekeyError> {
        let failed = |error: crate::identity::IdentityError| RekeyError::Keys(error.to_string());
        let authority = Authority::from_seed(&AuthoritySeed::draw()).map_err(failed)?;
        let trusted = authority.certificate().der().to_vec();
        let mut requests = Vec::new();
        for node in self.all_members()? {
            match self.command(node, &own, Rekey::Trust(trusted.clone())).await {
                Ok(request) => requests.push((node, authority.issue_for(node, &request, self.wall()).map_err(failed)?)),
                Err(error) => {
                    // Nobody has the new authority yet: it is forgotten, where that can be said.
                    for (told, _) in requests {
                        let _ = self.command(told, &own, Rekey::Finish).await;
                    }
                    return Err(error);
                }
            }
        }
        let voters = self.consensus().raft_status().voters;
        let count = requests.len();
        for (node, certificate) in requests {
            let key = voters.contains(&node).then(|| authority.key_pem());
            self.command(node, &own, Rekey::Adopt { certificate: certificate.to_vec(), key }).await?;
        }
        let members = self.all_members()?;
        if members.len() != count {
            return Err(RekeyError::Unfinished("a node that joined during the rotation".into()));
        }
        for node in members {
            self.command(node, &own, Rekey::Finish).await?;
        }
        Ok(count)
    }

    /// All members, if all are there.
    fn all_members(&self) -> Result<Vec<NodeId>, RekeyError> {
        let state = self.consensus().state().read();
        let is_there = |node: NodeId, state: MemberState| {
            matches!(state, MemberState::Up | MemberState::Draining) && (node == self.id() || self.hears(node))
        };
        let away = state.members().iter().find(|(node, member)| !is_there(*node, member.state));
        match away {
            Some((_, member)) => Err(RekeyError::Away(member.facts.name.clone())),
            None => Ok(state.members().iter().map(|(node, _)| node).collect()),
        }
    }

    async fn command(&self, node: NodeId, own: &RekeySender, step: Rekey) -> Result<Vec<u8>, RekeyError> {
        let answer = if node == self.id() {
            let (reply, answer) = oneshot::channel();
            let sent = own.send(RekeyCommand { step, reply }).await.is_ok();
            if sent { answer.await.ok() } else { None }
        } else {
            self.transport().call(node, ControlRequest::Rekey(step), STEP).await.ok()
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
