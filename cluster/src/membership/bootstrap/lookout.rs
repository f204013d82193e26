//! Lets a node that has run alone look for its bootstrap peers while it keeps serving.
//!
//! The peers see it as a node without a cluster, so it counts towards `expect`. It stores nothing. The node has to
//! restart to enter a cluster, so the search ends only when that will succeed: the node is the founder, or has been admitted.

use std::io;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::sleep;
use weft_proto::wire::hello::ClusterId;

use super::error::BootstrapError;
use super::files;
use super::formation::{DISCOVERY_INTERVAL, describe_wait, discover, is_founder};
use super::options::{BootstrapMode, BootstrapOptions};
use super::progress::BootstrapNotice;
use super::secret::invitation_of;
use crate::clock::Clock;
use crate::identity::{Authority, AuthoritySeed, LeafKey, TlsIdentity};
use crate::mesh::join;
use crate::ownership::{MemberInfo, State};
use crate::raft::{Disk as _, DiskImage, replay_log};

/// The pause after a refused join request. It keeps the node within the rate that the peers allow.
const REFUSAL_PAUSE: Duration = Duration::from_secs(1);

/// Shorter than the start of a peer, which would otherwise form a second cluster just after a change.
const CHANGE_POLL: Duration = Duration::from_millis(5);

/// Completes when the node can enter a cluster, or the search has failed. The cluster port is free again by then.
pub type PeerSearch = oneshot::Receiver<Result<(), BootstrapError>>;

impl BootstrapOptions {
    /// The stored state, if the data folder has a cluster that has never had or invited a second member. Blocks.
    pub fn solitary_state(&self) -> Option<State> {
        if files::is_edge_folder(&self.folder)
            || files::members(&self.folder).iter().any(|(id, _)| *id != self.state.id)
        {
            return None;
        }
        let image = self.storage.as_ref()?.load().ok().filter(|image| *image != DiskImage::default())?;
        let (state, ..) = replay_log(&image).ok()?;
        let members = state.members();
        let is_alone = members.iter().all(|(node, _)| node == self.state.id) && members.removed().is_empty();
        (is_alone && state.open_tokens().is_empty()).then_some(state)
    }

    /// Searches on a thread of its own. Once `keeps_cluster` holds, the node poses as a cluster, so that the peers do not
    /// form another, and the first peer ends the search.
    pub fn look_for_peers(
        &self,
        facts: MemberInfo,
        clock: Clock,
        keeps_cluster: impl Fn() -> bool + Send + 'static,
    ) -> io::Result<PeerSearch> {
        let options = Self { seeds: Vec::new(), storage: None, faults: None, ..self.clone() };
        let (done, search) = oneshot::channel();
        std::thread::Builder::new().name("lookout".into()).spawn(move || {
            let result = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
                // Dropping the runtime closes the sockets.
                Ok(runtime) => runtime.block_on(options.wait_for_peers(&facts, clock, keeps_cluster)),
                Err(error) => Err(error.into()),
            };
            options.progress.set_notice(None);
            // The node may be stopping.
            let _ = done.send(result);
        })?;
        Ok(search)
    }

    async fn wait_for_peers(
        &self,
        facts: &MemberInfo,
        clock: Clock,
        keeps_cluster: impl Fn() -> bool,
    ) -> Result<(), BootstrapError> {
        let BootstrapMode::Bootstrap { expect, peers, secret } = &self.mode else { return Ok(()) };
        let authority = Authority::from_seed(&AuthoritySeed::from_secret(secret)?)?;
        let mut leaf = authority.issue(self.state.id, clock.wall())?;
        let identity = TlsIdentity::new(&leaf, authority.certificate().clone())?;
        // Without its output, the mesh tells joining nodes to try again.
        let (mesh, _) = self.start_mesh(&identity, ClusterId::NONE)?;
        let key = LeafKey::draw()?;
        loop {
            if leaf.is_due(clock.wall()) {
                leaf = authority.issue(self.state.id, clock.wall())?;
                identity.replace(&leaf)?;
            }
            let (seen, missing) = tokio::select! {
                biased;
                () = until(&keeps_cluster), if mesh.cluster() == ClusterId::NONE => {
                    mesh.set_cluster(ClusterId(rand::random()));
                    continue;
                }
                found = discover(&mesh, peers) => found,
            };
            let others = seen.iter().filter(|(node, _)| **node != self.state.id).map(|(_, peer)| peer);
            let members = others.clone().filter(|(_, cluster)| *cluster != ClusterId::NONE);
            let members: Vec<String> = members.map(|(address, _)| address.clone()).collect();
            let founds = members.is_empty() && seen.len() >= *expect && is_founder(self.state.id, &seen);
            if founds || keeps_cluster() && others.count() > 0 {
                break;
            }
            let (cause, pause) = if members.is_empty() {
                (describe_wait(*expect, &seen, &missing), DISCOVERY_INTERVAL)
            } else {
                // After its restart the node asks again, and a known node gets the same response.
                let token = invitation_of(secret, authority.certificate().hash(), members);
                let Err(error) = join(&token, self.state.id, &key, facts.clone()).await else { break };
                (format!("cannot join the cluster at {}: {error}", token.addresses.join(", ")), REFUSAL_PAUSE)
            };
            self.progress.set_notice(Some(BootstrapNotice::WaitingForPeers(cause)));
            tokio::select! {
                biased;
                () = until(&keeps_cluster), if mesh.cluster() == ClusterId::NONE => {}
                () = sleep(pause) => {}
            }
        }
        mesh.leave().await;
        Ok(())
    }
}

async fn until(holds: impl Fn() -> bool) {
    while !holds() {
        sleep(CHANGE_POLL).await;
    }
}
