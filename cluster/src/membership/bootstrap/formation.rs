//! Forming a cluster from a shared secret, and joining one with a token.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::sleep;
use tracing::info;
use weft_proto::time::WallClock;
use weft_proto::wire::entry::{MemberInfo, NodeId};
use weft_proto::wire::hello::ClusterId;
use weft_proto::wire::join::JoinRefusal;
use weft_proto::wire::token::Token;

use super::error::BootstrapError;
use super::files::{self, IdentityFiles};
use super::options::BootstrapOptions;
use super::outcome::{Bootstrap, JoinMode, bootstrap, greet};
use super::secret::{FormationAuth, invitation_of};
use crate::identity::{Authority, AuthoritySeed, LeafKey};
use crate::mesh::{ConnectionRefusal, JoinError, JoinedCluster, Mesh, TCP_ONLY, join, responds_on_tcp};
use crate::storage::Storage;

/// The interval between peer discovery rounds.
pub(super) const DISCOVERY_INTERVAL: Duration = Duration::from_millis(200);

/// The delay between join attempts.
const JOIN_RETRY_DELAY: Duration = Duration::from_millis(500);

impl BootstrapOptions {
    /// Retries until the join request succeeds or fails permanently.
    pub(super) async fn join_until_decided(
        &self,
        token: &Token,
        key: &LeafKey,
        facts: &MemberInfo,
    ) -> Result<JoinedCluster, JoinError> {
        loop {
            match join(token, self.state.id, key, facts.clone()).await {
                Err(error @ (JoinError::Unreachable(_) | JoinError::Refused(JoinRefusal::NotNow))) => {
                    let asked = token.addresses.join(", ");
                    self.progress
                        .set_waiting(&format!("trying to join through the nodes in the join token ({asked}): {error}"));
                    sleep(JOIN_RETRY_DELAY).await;
                }
                decided => return decided,
            }
        }
    }

    /// Opens an existing single-node cluster to other nodes.
    pub(super) async fn open_up(
        &self,
        secret: &[u8],
        storage: Storage,
        now: WallClock,
    ) -> Result<Bootstrap, BootstrapError> {
        let is_ended = files::has_rotated_keys(&self.folder);
        let seed = if is_ended { AuthoritySeed::draw() } else { AuthoritySeed::from_secret(secret)? };
        let identity_files =
            IdentityFiles::under(Authority::from_seed(&seed)?, self.state.id, storage.clone(), now).await?;
        if !is_ended {
            identity_files.remember_secret(secret).await?;
        }
        let cluster = ClusterId(rand::random());
        self.settle(&storage, cluster, true).await?;
        info!("starting a cluster from this node's existing data; other nodes can join it");
        let (mesh, output) = self.start_mesh(&identity_files.current, cluster)?;
        Ok(bootstrap(
            mesh,
            output,
            identity_files,
            FormationAuth::of(&self.mode),
            JoinMode::Found(self.state.epoch_base),
        ))
    }

    /// Discovers the peers, then joins their cluster or forms a new one with them.
    pub(super) async fn form(
        &self,
        expect: usize,
        peers: &[String],
        secret: &[u8],
        facts: &MemberInfo,
        storage: Storage,
        now: WallClock,
    ) -> Result<Bootstrap, BootstrapError> {
        let authority = Authority::from_seed(&AuthoritySeed::from_secret(secret)?)?;
        let trusted = authority.certificate().hash();
        let identity_files = IdentityFiles::under(authority, self.state.id, storage.clone(), now).await?;
        identity_files.remember_secret(secret).await?;
        let (mesh, output) = self.start_mesh(&identity_files.current, ClusterId::NONE)?;
        let formation_auth = FormationAuth::of(&self.mode);
        let key = LeafKey::draw()?;
        info!(expect, peers = peers.join(", "), "looking for bootstrap peers");
        loop {
            let (seen, missing) = discover(&mesh, peers).await;
            let clustered = seen.iter().find(|(_, (_, cluster))| *cluster != ClusterId::NONE);
            if let Some((_, (address, _))) = clustered {
                let token = invitation_of(secret, trusted, vec![address.clone()]);
                match join(&token, self.state.id, &key, facts.clone()).await {
                    Ok(joined) => {
                        files::keep_members(&storage, &joined.members).await?;
                        self.settle(&storage, joined.cluster, false).await?;
                        mesh.set_cluster(joined.cluster);
                        greet(&mesh, joined.members.clone());
                        self.progress.finish("joined the cluster");
                        return Ok(bootstrap(mesh, output, identity_files, formation_auth, JoinMode::Admitted)
                            .among(joined.members));
                    }
                    Err(error @ JoinError::Refused(refusal)) if refusal != JoinRefusal::NotNow => {
                        return Err(error.into());
                    }
                    Err(error) => {
                        self.progress.set_waiting(&format!("trying to join the cluster at {address}: {error}"));
                    }
                }
            } else if seen.len() >= expect && is_founder(self.state.id, &seen) {
                let cluster = ClusterId(rand::random());
                let members: Vec<(NodeId, String)> =
                    seen.into_iter().map(|(node, (address, _))| (node, address)).collect();
                // Persist first, so that a restart bootstraps the same cluster with the same voters.
                files::keep_members(&storage, &members).await?;
                self.settle(&storage, cluster, true).await?;
                mesh.set_cluster(cluster);
                greet(&mesh, members.clone());
                self.progress.finish("all expected nodes found; this node bootstraps the cluster");
                let joining = JoinMode::Found(self.state.epoch_base);
                return Ok(bootstrap(mesh, output, identity_files, formation_auth, joining).among(members));
            } else {
                self.progress.set_waiting(&describe_wait(expect, &seen, &missing));
            }
            sleep(DISCOVERY_INTERVAL).await;
        }
    }
}

type DiscoveredPeers = BTreeMap<NodeId, (String, ClusterId)>;

/// The node with the lowest id is the founder. Waiting for all expected nodes guarantees there is only one.
pub(super) fn is_founder(me: NodeId, seen: &DiscoveredPeers) -> bool {
    seen.first_key_value().is_some_and(|(first, _)| *first == me)
}

/// Probes the addresses. Returns the nodes found, including this one, and a sentence for each address that failed.
pub(super) async fn discover(mesh: &Mesh, peers: &[String]) -> (DiscoveredPeers, Vec<String>) {
    let asked = peers.iter().map(|address| async move {
        // Both start together, or a node that starts in between would seem to answer only on TCP.
        let (answer, has_tcp) = tokio::join!(mesh.acquaint(address), responds_on_tcp(address));
        (address, answer, has_tcp)
    });
    let mut seen = DiscoveredPeers::new();
    let mut missing = Vec::new();
    for (address, answer, has_tcp) in futures_util::future::join_all(asked).await {
        match answer {
            Ok(hello) => drop(seen.insert(hello.node, (address.clone(), hello.cluster))),
            Err(refusal) => missing.push(describe_refusal(address, refusal, has_tcp)),
        }
    }
    (seen, missing)
}

fn describe_refusal(address: &str, refusal: ConnectionRefusal, has_tcp: bool) -> String {
    match refusal {
        ConnectionRefusal::Certificate => {
            format!(
                "{address} has a different secret (`cluster.bootstrap.secretFile`), different keys, or another date"
            )
        }
        ConnectionRefusal::Deadline if has_tcp => format!("{address} {TCP_ONLY}"),
        ConnectionRefusal::Deadline | ConnectionRefusal::Handshake => format!("{address} does not answer"),
        refusal => format!("{address} {refusal}"),
    }
}

/// Describes which peers the node is waiting for.
pub(super) fn describe_wait(expect: usize, seen: &DiscoveredPeers, missing: &[String]) -> String {
    match missing {
        [] if seen.len() >= expect => {
            "all expected nodes found; waiting for another node to bootstrap the cluster".to_owned()
        }
        [] => format!("{} of {expect} nodes found; `cluster.bootstrap.peers` lists no others", seen.len()),
        missing => format!("{} of {expect} nodes found; {}", seen.len(), missing.join("; ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowest_id_is_the_only_founder() {
        let seen: DiscoveredPeers = [3, 5, 9].map(|id| (NodeId(id), (String::new(), ClusterId::NONE))).into();
        let founders = [3, 5, 9].into_iter().filter(|id| is_founder(NodeId(*id), &seen));
        assert_eq!(founders.collect::<Vec<_>>(), [3]);
    }

    #[test]
    fn wait_message_lists_missing_peers() {
        let seen: DiscoveredPeers = [(NodeId(3), (String::new(), ClusterId::NONE))].into();
        let missing = [
            describe_refusal("b:1", ConnectionRefusal::Deadline, false),
            describe_refusal("c:1", ConnectionRefusal::Certificate, true),
        ];
        assert_eq!(
            describe_wait(3, &seen, &missing),
            "1 of 3 nodes found; b:1 does not answer; c:1 has a different secret (`cluster.bootstrap.secretFile`), \
             different keys, or another date"
        );
    }
}
