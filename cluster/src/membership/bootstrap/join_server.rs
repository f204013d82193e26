//! Admits new nodes, sends the CA key to voters and signs certificates.

use std::time::Duration;

use sha2::{Digest as _, Sha256};
use tokio::sync::mpsc;
use tracing::{info, warn};
use weft_proto::wire::OLDEST_LEVEL;
use weft_proto::wire::control::{ControlRequest, ControlResponse};
use weft_proto::wire::entry::{Entry, EntryRefusal, EntryResponse, NodeId, PresentedToken, TokenHash};
use weft_proto::wire::hello::ClusterId;
use weft_proto::wire::join::{JoinAccepted, JoinMessage, JoinRefusal, JoinRequest, JoinResponse, RenewalRequest};
use weft_proto::wire::token::TokenSecret;

use super::files::SharedAuthority;
use super::rejoin::EdgeRejoin;
use super::rekey::{RekeyCommand, RekeySender};
use super::secret::FormationAuth;
use crate::identity::IdentityError;
use crate::membership::member::Member;
use crate::membership::transport::NodeTransport;
use crate::mesh::{ConnectionRefusal, Incoming, IncomingJoin, MeshAlert, MeshOutput};
use crate::ownership::OpenToken;
use crate::task::spawn_local;

/// The timeout for committing a join request. The joining node waits five seconds.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(4);

/// The state of the join server.
pub(crate) struct JoinServer {
    pub(super) output: MeshOutput,
    pub(super) authority: SharedAuthority,
    /// Authenticates bootstrap peers, if a secret is configured.
    pub(super) formation_auth: Option<FormationAuth>,
    /// The channel for key rotation steps.
    pub(crate) rekey_sender: RekeySender,
    pub(super) to_member: mpsc::Sender<Incoming>,
    /// Set on an edge, and handed to the maintenance task.
    pub(crate) rejoin: Option<EdgeRejoin>,
}

impl JoinServer {
    /// Serves join requests until the mesh ends.
    pub(crate) async fn keep(mut self, member: Member<NodeTransport>, cluster: ClusterId) {
        loop {
            let MeshOutput { incoming, notices, joins } = &mut self.output;
            tokio::select! {
                biased;
                event = incoming.recv() => match event {
                    Some(event) => self.pass(event, &member),
                    None => return,
                },
                Some(asked) = joins.recv() => self.handle_join(asked, &member, cluster),
                Some(notice) = notices.recv() => {
                    log_alert(notice);
                    match notice {
                        MeshAlert::Removed { .. } => member.was_removed(),
                        MeshAlert::Superseded { by, refusal: ConnectionRefusal::OlderIncarnation } => {
                            member.was_found_outdated(by);
                        }
                        MeshAlert::Superseded { .. } | MeshAlert::Twin { .. } => {}
                    }
                }
            }
        }
    }

    /// Handles key and certificate requests and forwards everything else to the member.
    fn pass(&self, event: Incoming, member: &Member<NodeTransport>) {
        match event {
            Incoming::Call { from, request: ControlRequest::AuthorityKey(()), reply } => {
                let key = self
                    .authority
                    .get()
                    .filter(|_| member.may_hold_authority(from))
                    .map(|authority| authority.key_pem());
                let _ = reply.send(key.map_or(ControlResponse::Unable(()), ControlResponse::AuthorityKey));
            }
            Incoming::Call { from, request: ControlRequest::Certificate(csr), reply } => {
                let now = member.wall();
                let authority = self.authority.get().filter(|_| member.is_known_member(from));
                let signed = authority.map(|authority| authority.issue_as(is_edge(member, from), from, &csr, now));
                let signed = signed.and_then(Result::ok).map(|certificate| certificate.to_vec());
                let _ = reply.send(signed.map_or(ControlResponse::Unable(()), ControlResponse::Certificate));
            }
            Incoming::Call { from, request: ControlRequest::Rekey(step), reply } => {
                let votes = member.consensus().raft_status().voters.contains(&from);
                let command = RekeyCommand { step, reply };
                // If the queue is full, the request gets no response and the rotation has to be restarted.
                match votes {
                    true => drop(self.rekey_sender.try_send(command)),
                    false => drop(command.reply.send(ControlResponse::Unable(()))),
                }
            }
            event => {
                // Safe to drop if the member's queue is full: signals and calls are retried.
                let _ = self.to_member.try_send(event);
            }
        }
    }

    fn handle_join(&self, asked: IncomingJoin, member: &Member<NodeTransport>, cluster: ClusterId) {
        let IncomingJoin { ask, from, reply } = asked;
        let now = member.wall();
        let Some(authority) = self.authority.get() else {
            let _ = reply.send(JoinResponse::Refused(JoinRefusal::NotNow));
            return;
        };
        let trusted = authority.certificate().der().to_vec();
        let joined = move |member: &Member<NodeTransport>, certificate| {
            JoinResponse::Joined(JoinAccepted { cluster, certificate, authority: trusted, members: member.addresses() })
        };
        let request = match ask {
            JoinMessage::Join(request) if !request.node.is_pool() => request,
            JoinMessage::JoinPool(request) if request.node.is_pool() => request,
            // The id in a certificate shows the role, so it must match the request.
            JoinMessage::Join(_) | JoinMessage::JoinPool(_) => {
                return drop(reply.send(JoinResponse::Refused(JoinRefusal::BadRequest)));
            }
            JoinMessage::Renew(RenewalRequest { certificate, csr }) => {
                let answer = match authority.renew_as(|node| is_edge(member, node), &certificate, &csr, now) {
                    Ok((node, certificate)) if member.knows(node) => {
                        info!(%node, %from, "renewed the expired certificate of a member");
                        joined(member, certificate.to_vec())
                    }
                    Ok(_) | Err(IdentityError::BadCertificate) => JoinResponse::Refused(JoinRefusal::NoMember),
                    Err(_) => JoinResponse::Refused(JoinRefusal::BadRequest),
                };
                let _ = reply.send(answer);
                return;
            }
        };
        // Which kind of certificate it gets is only known once it is admitted, but a bad request must not use a token up.
        let issue = |is_edge| authority.issue_as(is_edge, request.node, &request.csr, now);
        let (Ok(for_core), Ok(for_edge)) = (issue(false), issue(true)) else {
            let _ = reply.send(JoinResponse::Refused(JoinRefusal::BadRequest));
            return;
        };
        let (formation_auth, member) = (self.formation_auth.clone(), member.clone());
        spawn_local(async move {
            let node = request.node;
            let formation_auth = match formation_auth {
                Some(formation_auth) if formation_auth.counts(&authority).await => Some(formation_auth.hash()),
                _ => None,
            };
            let admitted = if node.is_pool() {
                member.admit_to_pool(request, from.ip(), formation_auth).await
            } else {
                admit(&member, request, formation_auth, now.unix_micros()).await
            };
            let answer = match admitted {
                Ok(()) => {
                    info!(%node, %from, "join request accepted");
                    joined(&member, if is_edge(&member, node) { for_edge } else { for_core }.to_vec())
                }
                Err(refusal) => {
                    warn!(%node, %from, "join request refused: {refusal}");
                    JoinResponse::Refused(refusal)
                }
            };
            let _ = reply.send(answer);
        });
    }
}

async fn admit(
    member: &Member<NodeTransport>,
    request: JoinRequest,
    formation_auth: Option<TokenHash>,
    now_micros: i64,
) -> Result<(), JoinRefusal> {
    // The state would admit it while the cluster's own level is still low, but it could never connect.
    if request.facts.level < OLDEST_LEVEL {
        return Err(JoinRefusal::Level);
    }
    let hash = TokenSecret(request.secret).hash();
    let asked = Sha256::digest(&request.csr).into();
    let token = (formation_auth != Some(hash)).then_some(PresentedToken { hash, request: asked, now_micros });
    let node = request.node;
    if token.is_none() && (member.knows(node) || member.awaits(node)) {
        // The node has the secret. Either it was already admitted and the response was lost, or it is an initial voter,
        // which may be needed for a quorum and proposes its own join.
        return Ok(());
    }
    if member.consensus().state().read().base() == 0 {
        // The initial voters must join first.
        return Err(JoinRefusal::NotNow);
    }
    let namesake = member.consensus().state().read().named(&request.facts.name);
    let join = Entry::Join { node, facts: request.facts, token };
    let applied = async {
        let (index, answer) = member.consensus().propose(join, COMMIT_TIMEOUT).await.ok()?;
        member.consensus().state().wait_for(index).await;
        Some(answer)
    };
    let answer = tokio::time::timeout(COMMIT_TIMEOUT, applied).await.ok().flatten();
    let is_core_token = {
        let state = member.consensus().state().read();
        let is_for_core = |open: &OpenToken| open.hash == hash && open.scope.is_none();
        token.is_none() || state.open_tokens().iter().any(is_for_core)
    };
    match answer {
        Some(EntryResponse::Done) => Ok(()),
        // An edge that has just gone silent can be replaced as soon as it is declared down.
        Some(EntryResponse::Refused(EntryRefusal::NameUsed))
            if namesake.is_some_and(|node| is_leaving(member, node)) =>
        {
            Err(JoinRefusal::NotNow)
        }
        // A member lost its identity files. The token has already been validated. A member that still sends heartbeats
        // cannot have lost them.
        Some(EntryResponse::Refused(EntryRefusal::IdUsed))
            if member.knows(node) && (token.is_none() || !member.hears(node)) && is_core_token =>
        {
            Ok(())
        }
        Some(EntryResponse::Refused(refusal)) => Err(match refusal {
            EntryRefusal::IdUsed => JoinRefusal::IdUsed,
            EntryRefusal::TooMany => JoinRefusal::TooMany,
            EntryRefusal::BadLevel => JoinRefusal::Level,
            EntryRefusal::NameUsed => JoinRefusal::NameUsed,
            _ => JoinRefusal::BadToken,
        }),
        Some(_) | None => Err(JoinRefusal::NotNow),
    }
}

fn is_edge(member: &Member<NodeTransport>, node: NodeId) -> bool {
    member.consensus().state().read().is_edge(node)
}

/// Whether an edge counts as running, but is no longer heard.
fn is_leaving(member: &Member<NodeTransport>, node: NodeId) -> bool {
    let is_running = member.consensus().state().read().members().is_running(node);
    is_edge(member, node) && is_running && !member.hears(node)
}

/// Logs a mesh alert. A duplicate node id needs an operator to fix it.
fn log_alert(notice: MeshAlert) {
    match notice {
        MeshAlert::Twin { address, incarnation } => {
            warn!(%address, incarnation, "another process has this node's id: was its data folder copied?");
        }
        MeshAlert::Superseded { by, refusal: ConnectionRefusal::OlderIncarnation } => {
            warn!(%by, "a peer refused the connection: it knows a later process of this node");
        }
        MeshAlert::Superseded { by, refusal } => {
            warn!(%by, %refusal, "a peer refused the connection: another process has this node's id");
        }
        MeshAlert::Removed { by } => warn!(%by, "this node was removed from the cluster"),
    }
}
