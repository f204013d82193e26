//! Gets a cut-off edge back into its cluster, without interrupting what it serves locally.
//!
//! While it was away, its certificate may have expired, the voters may have been replaced, or the keys rotated. A renewal
//! cures the first two, since its response lists the members. The last needs a new token.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::{info, warn};
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::join::JoinRefusal;
use weft_proto::wire::token::Token;

use super::error::BootstrapError;
use super::files::{self, IdentityFiles};
use super::options::BootstrapOptions;
use super::redeem;
use crate::backoff::Backoff;
use crate::membership::exit::MemberExit;
use crate::membership::in_role::EdgeMember;
use crate::membership::transport::NodeTransport;
use crate::mesh::{JoinError, JoinedCluster, Mesh, Transport as _, join, renew_as};
use crate::ownership::MemberInfo;

/// An edge that has just started usually connects within this time.
const FIRST_ATTEMPT_AFTER: Duration = Duration::from_secs(1);

/// The pause between attempts. Control connections are retried much more often, and usually succeed first.
const ATTEMPT_INTERVAL: Duration = Duration::from_secs(5);

/// The pause doubles up to this while the cluster responds, but the edge stays out.
const ATTEMPT_INTERVAL_MAX: Duration = Duration::from_secs(60);

/// A further certificate is stored only after this time, which spares the card of an edge that is refused for another
/// reason.
const STORE_INTERVAL: Duration = Duration::from_secs(3600);

/// How often an attempt checks whether the edge has connected anyway.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The state of an edge's attempts to rejoin.
pub(crate) struct EdgeRejoin {
    seeds: Vec<String>,
    /// A token that could not be tried at the start.
    token: Option<Token>,
    next: Instant,
    backoff: Backoff,
    /// When a certificate was last stored during this outage, and the members that came with it.
    stored: Option<(Instant, Vec<(NodeId, String)>)>,
    /// The last failure that was logged.
    logged: Option<String>,
}

impl BootstrapOptions {
    /// Returns `None` unless this node is an edge.
    pub(super) fn edge_rejoin(&self, facts: &MemberInfo) -> Option<EdgeRejoin> {
        let token = self.untried_token(facts).cloned();
        let rejoin = EdgeRejoin {
            seeds: self.seeds.clone(),
            token,
            next: Instant::now() + FIRST_ATTEMPT_AFTER,
            backoff: Backoff::new(ATTEMPT_INTERVAL, ATTEMPT_INTERVAL_MAX),
            stored: None,
            logged: None,
        };
        files::is_edge_folder(&self.folder).then_some(rejoin)
    }
}

impl EdgeRejoin {
    /// Tries to get a new certificate, if the edge has no connection and an attempt is due.
    pub(super) async fn check(
        &mut self,
        files: &mut IdentityFiles,
        mesh: &Mesh,
        member: &EdgeMember<NodeTransport>,
    ) -> Result<(), BootstrapError> {
        let is_connected = || !mesh.round_trips().is_empty();
        let is_stuck = member.is_offline() || !member.knows(member.id()) || files.leaf.is_over(member.wall());
        if is_connected() {
            self.backoff.reset();
            self.stored = None;
        }
        // A box that is refused has a valid certificate, so only a token can help it.
        let is_hopeless = member.refusal().is_some() && self.token.is_none();
        if is_connected() || !is_stuck || is_hopeless || Instant::now() < self.next {
            return Ok(());
        }
        let connected = async {
            while !is_connected() {
                sleep(POLL_INTERVAL).await;
            }
        };
        let attempt = tokio::select! {
            biased;
            attempt = self.attempt(files, member) => attempt,
            () = connected => return Ok(()),
        };
        let is_unanswered = matches!(
            attempt,
            Err(JoinError::Unreachable(_) | JoinError::Socket(_) | JoinError::Refused(JoinRefusal::NotNow))
        );
        let pause = if is_unanswered {
            self.backoff.reset();
            ATTEMPT_INTERVAL
        } else {
            self.backoff.next_delay()
        };
        self.next = Instant::now() + pause;
        let is_stored = |joined: &JoinedCluster| {
            let is_recent = |(at, members): &(Instant, _)| at.elapsed() < STORE_INTERVAL && *members == joined.members;
            self.stored.as_ref().is_some_and(is_recent) && joined.authority == files.current.authority()
        };
        match attempt {
            Ok(joined) if is_stored(&joined) => {}
            Ok(joined) => {
                files.rejoin(&joined).await?;
                member.relearn(&joined.members);
                mesh.redial();
                self.stored = Some((Instant::now(), joined.members));
                self.logged = None;
                info!("received a new node certificate; rejoining the cluster");
            }
            // The box needs another id, which it can only take at its start.
            Err(JoinError::Refused(JoinRefusal::IdUsed)) => member.end(MemberExit::Duplicate),
            Err(_) if is_unanswered => {}
            Err(error) => self.log(&error),
        }
        Ok(())
    }

    async fn attempt(
        &mut self,
        files: &IdentityFiles,
        member: &EdgeMember<NodeTransport>,
    ) -> Result<JoinedCluster, JoinError> {
        let is_refused = member.refusal().is_some();
        let mut addresses: Vec<String> = member.core_addresses().into_iter().map(|(_, address)| address).collect();
        addresses.extend(self.seeds.iter().cloned());
        addresses.retain(|address| !is_refused && *address != member.shared.facts.address);
        addresses.sort();
        addresses.dedup();
        let (authority, mut last) = (files.current.authority(), JoinError::Refused(JoinRefusal::NotNow));
        for address in addresses {
            match renew_as(true, &[address], &files.leaf, &authority).await {
                Err(JoinError::Unreachable(_) | JoinError::Refused(JoinRefusal::NotNow)) => {}
                Err(error) => last = error,
                joined => return joined,
            }
        }
        let Some(token) = self.token.as_ref().filter(|_| is_refused || last != JoinError::Refused(JoinRefusal::NotNow))
        else {
            return Err(last);
        };
        let facts = &member.shared.facts;
        let storage = files.storage().map_err(|error| JoinError::Socket(error.to_string()))?;
        let key = files::waiting_key(storage.folder(), storage).await;
        let joined =
            join(token, member.id(), &key.map_err(|error| JoinError::Socket(error.to_string()))?, facts.clone()).await;
        if matches!(joined, Ok(_) | Err(JoinError::Refused(JoinRefusal::BadToken))) {
            // Without the mark, the token is only tried once more.
            let _ = files::set_edge(storage, Some(redeem::mark(token, facts))).await;
            files::forget_waiting_key(storage.folder());
            self.token = None;
        }
        joined
    }

    fn log(&mut self, error: &JoinError) {
        let text = match error {
            JoinError::OtherCluster => "the cluster's keys were rotated while it was away".to_owned(),
            JoinError::Refused(JoinRefusal::NoMember) => {
                "the cluster does not know it. After a restore, `weft cluster approve` lets it in".to_owned()
            }
            error => error.to_string(),
        };
        if self.logged.as_ref() != Some(&text) {
            warn!("this edge cannot rejoin: {text}; restart it with a new token from `weft cluster token --edge`");
            self.logged = Some(text);
        }
    }
}
