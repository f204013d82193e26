//! Maintains a running node's identity files: renews its certificate and fetches the CA key once it may hold it.
//!
//! Runs as a separate task so that a slow disk or an unresponsive leader cannot delay requests from other nodes.

use std::time::Duration;

use tokio::sync::mpsc;
use tracing::{info, warn};
use weft_proto::wire::control::{ControlRequest, ControlResponse};
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::rekey::Rekey;

use super::error::BootstrapError;
use super::files::IdentityFiles;
use super::rejoin::EdgeRejoin;
use super::rekey::{PendingRekey, RekeyCommand};
use crate::identity::LeafKey;
use crate::membership::member::Member;
use crate::membership::transport::NodeTransport;
use crate::mesh::{Mesh, Transport};

/// How often to check whether the CA key or a new certificate is needed.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The timeout for signing requests.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

impl IdentityFiles {
    /// Runs the maintenance loop until the mesh shuts down.
    pub(crate) async fn maintain(
        mut self,
        mesh: Mesh,
        member: Member<NodeTransport>,
        mut rekey_sender: mpsc::Receiver<RekeyCommand>,
        mut rejoin: Option<EdgeRejoin>,
    ) {
        let mut check = tokio::time::interval(CHECK_INTERVAL);
        check.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let (mut failed, mut pending) = (None, PendingRekey::default());
        loop {
            tokio::select! {
                biased;
                Some(RekeyCommand { step, reply }) = rekey_sender.recv() => {
                    let finishes = step == Rekey::Finish;
                    let answer = self.follow(step, &mut pending).await;
                    if finishes && answer.is_ok() {
                        mesh.dismiss_guests();
                    }
                    let refused = |error: BootstrapError| {
                        warn!("cannot install the new cluster keys: {error}");
                        ControlResponse::Unable(())
                    };
                    // The caller may be gone.
                    let _ = reply.send(answer.map_or_else(refused, ControlResponse::Rekeyed));
                    continue;
                }
                _ = check.tick() => {}
            }
            let mut checked = self.check(&mesh, &member).await;
            if let Some((rejoin, edge)) = rejoin.as_mut().zip(member.as_edge()) {
                checked = checked.and(rejoin.check(&mut self, &mesh, &edge).await);
            }
            let error = checked.err().map(|error| error.to_string());
            if let Some(error) = &error
                && failed != Some(error.clone())
            {
                warn!("cannot renew the node certificate, will retry: {error}");
            }
            failed = error;
        }
    }

    async fn check(&mut self, mesh: &Mesh, member: &Member<NodeTransport>) -> Result<(), BootstrapError> {
        let raft_status = member.consensus().raft_status();
        let leader = raft_status.leader.filter(|leader| *leader != member.id());
        if self.authority.get().is_none()
            && member.may_hold_authority(member.id())
            && let Some(authority) = member.fetch_authority(mesh, &self.current.authority()).await
        {
            self.take_authority(authority).await?;
            info!("this node has the CA key and can accept join requests");
        }
        if let Some(edge) = member.as_edge()
            && edge.is_up()
        {
            self.keep_addresses(edge.core_addresses()).await?;
        }
        // An edge that joined release 0.2.0 has stored a certificate that would let a thief pose as a core node.
        let is_too_wide = member.is_edge() && self.leaf.is_for_servers();
        if member.cluster_wall(leader).is_some_and(|now| is_too_wide || self.leaf.is_due(now)) {
            let key = LeafKey::draw()?;
            let certificate = match (self.authority.get(), leader) {
                (Some(authority), _) => {
                    Some(authority.issue_for(member.id(), &key.request()?, member.wall())?.to_vec())
                }
                (None, Some(leader)) => sign(mesh, leader, key.request()?).await,
                (None, None) => None,
            };
            if let Some(certificate) = certificate {
                self.renew(key.certified(certificate.into())?).await?;
                info!("node certificate renewed");
            }
        }
        Ok(())
    }
}

async fn sign(mesh: &Mesh, leader: NodeId, csr: Vec<u8>) -> Option<Vec<u8>> {
    match mesh.call(leader, ControlRequest::Certificate(csr), REQUEST_TIMEOUT).await {
        Ok(ControlResponse::Certificate(certificate)) => Some(certificate),
        _ => None,
    }
}
