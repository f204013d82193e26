//! Decides the join request of a pool node.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use weft_proto::wire::join::{JoinRefusal, JoinRequest};
use weft_proto::wire::token::TokenSecret;

use crate::membership::member::Member;
use crate::membership::tasks::level::LevelError;
use crate::mesh::Transport;
use crate::ownership::{Entry, EntryRefusal, EntryResponse, PoolChange, TokenHash};

/// The timeout for each read and commit. The joining node waits five seconds, and then asks again.
const STEP_TIMEOUT: Duration = Duration::from_secs(2);

impl<T: Transport> Member<T> {
    /// `secret` is the hash that nodes with the cluster's secret present, if that is still valid.
    pub(crate) async fn admit_to_pool(
        &self,
        request: JoinRequest,
        from: IpAddr,
        secret: Option<TokenHash>,
    ) -> Result<(), JoinRefusal> {
        let hash = TokenSecret(request.secret).hash();
        let token = (secret != Some(hash)).then_some(hash);
        self.prepare_pool(token).await?;

        let JoinRequest { node, mut facts, csr, .. } = request;
        // The host name of a container rarely resolves, so by default the node advertises only its port.
        if let Some(port) = facts.address.strip_prefix(':').and_then(|port| port.parse().ok()) {
            facts.address = SocketAddr::new(from, port).to_string();
        }
        let request = Sha256::digest(csr).into();
        let join = PoolChange::Join { node, facts, token, request, now_micros: self.wall_micros() };
        match self.consensus().propose(Entry::Pool(join.into()), STEP_TIMEOUT).await {
            Ok((_, EntryResponse::Done)) => Ok(()),
            Ok((_, EntryResponse::Refused(refusal))) => Err(match refusal {
                EntryRefusal::IdUsed => JoinRefusal::IdUsed,
                EntryRefusal::NameUsed => JoinRefusal::NameUsed,
                EntryRefusal::TooMany => JoinRefusal::PoolFull,
                EntryRefusal::TooOld => JoinRefusal::Level,
                _ => JoinRefusal::BadToken,
            }),
            Ok(_) | Err(_) => Err(JoinRefusal::NotNow),
        }
    }

    /// Checks the token before anything is written, and makes sure that the cluster takes the entry.
    async fn prepare_pool(&self, token: Option<TokenHash>) -> Result<(), JoinRefusal> {
        self.consensus().catch_up(STEP_TIMEOUT).await.map_err(|_| JoinRefusal::NotNow)?;
        {
            let state = self.consensus().state().read();
            if token.is_some_and(|hash| !state.pool_tokens().contains_key(&hash)) {
                return Err(JoinRefusal::BadToken);
            }
            // The cluster is still forming, and has no access rules for the node to apply.
            if state.revision() == 0 {
                return Err(JoinRefusal::NotNow);
            }
        }
        self.wait_for_level(STEP_TIMEOUT).await.map_err(|error| match error {
            LevelError::HeldDown(_) => JoinRefusal::PoolLevel,
            LevelError::Propose(_) => JoinRefusal::NotNow,
        })
    }
}
