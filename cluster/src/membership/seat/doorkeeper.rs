//! Lets nodes in, hands the authority's key to voters, and signs certificates.

use std::time::Duration;

use sha2::{Digest as _, Sha256};
use tokio::task::spawn_local;
use tracing::{info, warn};
use weft_proto::wire::control::{Request, Response};
use weft_proto::wire::entry::{Answer, Entry, Invitation, Refusal, TokenHash};
use weft_proto::wire::hello::ClusterId;
use weft_proto::wire::join::{JoinAnswer, JoinAsk, JoinRefusal, JoinRequest, Joined, Renewal};
use weft_proto::wire::token::TokenSecret;

use super::Door;
use super::rekey::Order;
use crate::identity::IdentityError;
use crate::membership::link::Link;
use crate::membership::member::Member;
use crate::mesh::{Incoming, JoinAsked, MeshOutput, Notice};

/// How long a wish to join may take to be agreed on; the newcomer waits five seconds.
const AGREE: Duration = Duration::from_secs(4);

impl Door {
    /// Keeps the door until the mesh ends.
    pub(in crate::membership) async fn keep(mut self, member: Member<Link>, cluster: ClusterId) {
        loop {
            let MeshOutput { incoming, notices, joins } = &mut self.output;
            tokio::select! {
                biased;
                event = incoming.recv() => match event {
                    Some(event) => self.pass(event, &member),
                    None => return,
                },
                Some(asked) = joins.recv() => self.hear(asked, &member, cluster),
                Some(notice) = notices.recv() => {
                    complain(notice);
                    if matches!(notice, Notice::Removed { .. }) {
                        member.was_removed();
                    }
                }
            }
        }
    }

    /// What is about papers is answered here; all else is the member's.
    fn pass(&self, event: Incoming, member: &Member<Link>) {
        match event {
            Incoming::Call { from, request: Request::AuthorityKey(()), reply } => {
                let votes = member.consensus().standing().voters.contains(&from);
                let key = self.authority.get().filter(|_| votes).map(|authority| authority.key_pem());
                let _ = reply.send(key.map_or(Response::Unable(()), Response::AuthorityKey));
            }
            Incoming::Call { from, request: Request::Certificate(csr), reply } => {
                let now = member.wall();
                let authority = self.authority.get().filter(|_| member.is_known_member(from));
                let signed = authority.map(|authority| authority.issue_for(from, &csr, now));
                let signed = signed.and_then(Result::ok).map(|certificate| certificate.to_vec());
                let _ = reply.send(signed.map_or(Response::Unable(()), Response::Certificate));
            }
            Incoming::Call { from, request: Request::Rekey(step), reply } => {
                let votes = member.consensus().standing().voters.contains(&from);
                let order = Order { step, reply };
                // Where it is not taken the answer is none, and all is begun again.
                match votes {
                    true => drop(self.orders.try_send(order)),
                    false => drop(order.reply.send(Response::Unable(()))),
                }
            }
            event => {
                // A member that is so far behind hears of it again: signals and calls are repeated.
                let _ = self.to_member.try_send(event);
            }
        }
    }

    fn hear(&self, asked: JoinAsked, member: &Member<Link>, cluster: ClusterId) {
        let JoinAsked { ask, from, reply } = asked;
        let now = member.wall();
        let Some(authority) = self.authority.get() else {
            let _ = reply.send(JoinAnswer::Refused(JoinRefusal::NotNow));
            return;
        };
        let trusted = authority.certificate().der().to_vec();
        let joined = move |member: &Member<Link>, certificate| {
            JoinAnswer::Joined(Joined { cluster, certificate, authority: trusted, members: member.addresses() })
        };
        let request = match ask {
            JoinAsk::Join(request) => request,
            JoinAsk::Renew(Renewal { certificate, csr }) => {
                let answer = match authority.renew(&certificate, &csr, now) {
                    Ok((node, certificate)) if member.knows(node) => {
                        info!(%node, %from, "renewed the expired certificate of a member");
                        joined(member, certificate.to_vec())
                    }
                    Ok(_) | Err(IdentityError::BadCertificate) => JoinAnswer::Refused(JoinRefusal::NoMember),
                    Err(_) => JoinAnswer::Refused(JoinRefusal::BadRequest),
                };
                let _ = reply.send(answer);
                return;
            }
        };
        let certificate = match authority.issue_for(request.node, &request.csr, now) {
            Ok(certificate) => certificate.to_vec(),
            Err(_) => {
                let _ = reply.send(JoinAnswer::Refused(JoinRefusal::BadRequest));
                return;
            }
        };
        let (welcome, member) = (self.welcome.clone(), member.clone());
        spawn_local(async move {
            let node = request.node;
            let welcome = match welcome {
                Some(welcome) if welcome.counts(&authority).await => Some(welcome.hash()),
                _ => None,
            };
            let answer = match let_in(&member, request, welcome, now.unix_micros()).await {
                Ok(()) => {
                    info!(%node, %from, "join request accepted");
                    joined(&member, certificate)
                }
                Err(refusal) => {
                    warn!(%node, %from, "join request refused: {refusal}");
                    JoinAnswer::Refused(refusal)
                }
            };
            let _ = reply.send(answer);
        });
    }
}

async fn let_in(
    member: &Member<Link>,
    request: JoinRequest,
    welcome: Option<TokenHash>,
    now_micros: i64,
) -> Result<(), JoinRefusal> {
    let hash = TokenSecret(request.secret).hash();
    let asked = Sha256::digest(&request.csr).into();
    let token = (welcome != Some(hash)).then_some(Invitation { hash, request: asked, now_micros });
    let node = request.node;
    if token.is_none() && (member.knows(node) || member.awaits(node)) {
        // It was let in before, and the answer was lost: it has the secret, and the id is its own. Or it is to vote from the
        // beginning: then nothing can be agreed before it comes, and it says itself that it is a member.
        return Ok(());
    }
    if member.consensus().state().read().base() == 0 {
        // Nobody is a member before the first voters are.
        return Err(JoinRefusal::NotNow);
    }
    let join = Entry::Join { node, facts: request.facts, token };
    match member.consensus().propose(join, AGREE).await {
        Ok((_, Answer::Done)) => Ok(()),
        // It has lost its papers. The token was looked at first, and is good; who is heard has not lost anything.
        Ok((_, Answer::Refused(Refusal::IdUsed))) if member.knows(node) && (token.is_none() || !member.hears(node)) => {
            Ok(())
        }
        Ok((_, Answer::Refused(refusal))) => Err(match refusal {
            Refusal::IdUsed => JoinRefusal::IdUsed,
            Refusal::TooMany => JoinRefusal::TooMany,
            Refusal::BadLevel => JoinRefusal::Level,
            _ => JoinRefusal::BadToken,
        }),
        Ok(_) | Err(_) => Err(JoinRefusal::NotNow),
    }
}

/// Another process with this node's id is a mistake that only a person can mend.
fn complain(notice: Notice) {
    match notice {
        Notice::Twin { address, incarnation } => {
            warn!(%address, incarnation, "another process has this node's id: was its data folder copied?");
        }
        Notice::Superseded { by, refusal } => {
            warn!(%by, %refusal, "a peer refused the connection: another process has this node's id");
        }
        Notice::Removed { by } => warn!(%by, "this node was removed from the cluster"),
    }
}
