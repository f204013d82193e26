//! The cluster thread, which isolates membership from work that could delay it.
//!
//! Heartbeats, Raft and claims run on a dedicated thread. The rest of the node sends it requests through [`Cluster`]
//! and reads the replicated state directly from [`SharedState`].

use std::io;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::task::LocalSet;
use tracing::error;
use weft_proto::wire::hello::ClusterId;

use super::bootstrap::error::BootstrapError;
use super::bootstrap::files::IdentityFiles;
use super::bootstrap::join_server::JoinServer;
use super::bootstrap::options::BootstrapOptions;
use super::bootstrap::outcome::{Bootstrap, JoinMode};
use super::bootstrap::outdated::{accept_outdated, mark_outdated};
use super::bootstrap::progress::BootstrapProgress;
use super::bootstrap::rekey::RekeyCommand;
use super::config::MemberConfig;
use super::exit::MemberExit;
use super::fleet::feed::SettingsProjector;
use super::handle::cluster::{Cluster, Job};
use super::in_role::EdgeMember;
use super::leader::voters::VoterPlanner;
use super::member::Member;
use super::transport::NodeTransport;
use crate::mesh::{EdgeLine, Incoming, Mesh};
use crate::query::QueryClient;
use crate::raft::StartError;
use crate::task::spawn_local;

/// The configuration of the cluster thread.
pub struct ClusterConfig {
    /// How the node bootstraps.
    pub bootstrap: BootstrapOptions,
    /// The member configuration. The transport comes from the bootstrap.
    pub member: MemberConfig<()>,
}

/// The settings that concern edges.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct EdgeOptions {
    /// The kind of this node's uplink, if it is an edge.
    pub line: EdgeLine,
    /// Derives the edges' settings, if this node is a core node. Without it, they get none.
    pub projector: Option<Arc<dyn SettingsProjector>>,
}

/// The startup timeout for a standalone node, which only needs a few disk writes.
const FOUND_TIMEOUT: Duration = Duration::from_secs(10);

/// How often a starting edge looks for its view.
const START_POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Cluster {
    /// Starts the thread. If the node stops participating, the reason is sent to `ended`.
    pub async fn start(config: ClusterConfig, ended: oneshot::Sender<MemberExit>) -> Result<Self, BootstrapError> {
        Self::start_with(config, EdgeOptions::default(), ended).await
    }

    /// Like [`Self::start`]. An edge has started once it has a view, which it may have stored.
    pub async fn start_with(
        config: ClusterConfig,
        edges: EdgeOptions,
        ended: oneshot::Sender<MemberExit>,
    ) -> Result<Self, BootstrapError> {
        let (started, start) = oneshot::channel();
        thread::Builder::new().name("cluster".into()).spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            match runtime {
                Ok(runtime) => LocalSet::new().block_on(&runtime, run(config, edges, started, ended)),
                Err(error) => drop(started.send(Err(error.into()))),
            }
        })?;
        start.await.unwrap_or_else(|_| Err(io::Error::other("the cluster thread has stopped").into()))
    }
}

async fn run(
    config: ClusterConfig,
    edges: EdgeOptions,
    started: oneshot::Sender<Result<Cluster, BootstrapError>>,
    ended: oneshot::Sender<MemberExit>,
) {
    let progress = config.bootstrap.progress.clone();
    let storage = config.bootstrap.storage.clone();
    let begun = tokio::select! {
        biased;
        () = progress.port_failure.raised() => Err(BootstrapError::Ended(MemberExit::PortFailed)),
        begun = begin(config, edges) => begun,
    };
    let (member, incoming, join_server) = match begun {
        Ok(begun) => begun,
        Err(error) => return drop(started.send(Err(error))),
    };
    let identity = join_server.as_ref().map(|((_, identity_files, _), _)| identity_files.current.clone());
    if let (Some(_), Some(storage)) = (&identity, &storage)
        && let Err(error) = accept_outdated(storage)
    {
        error!(%error, "cannot remove the file `outdated` from the data folder: remove it before the next start");
    }
    let rekey_sender = join_server.as_ref().map(|((join_server, ..), _)| join_server.rekey_sender.clone());
    if let Some(((mut join_server, identity_files, taken), cluster)) = join_server {
        let rejoin = join_server.rejoin.take();
        spawn_local(join_server.keep(member.clone(), cluster));
        if let NodeTransport::Mesh(mesh) = member.transport() {
            spawn_local(identity_files.maintain(mesh.clone(), member.clone(), taken, rejoin));
        }
    }
    let (jobs, mut queue) = mpsc::unbounded_channel::<Job>();
    let (id, state) = (member.id(), member.consensus().state().clone());
    let query_client = QueryClient::new(id, state.clone(), member.transport().clone());
    let (rules, topology) = (member.shared.rules.clone(), member.shared.topology.clone());
    let loads = member.shared.loads.clone();
    let cluster = Cluster { id, jobs, state, rules, topology, loads, query_client, identity, rekey_sender };
    let mut life = std::pin::pin!(async {
        tokio::select! {
            biased;
            () = progress.port_failure.raised() => MemberExit::PortFailed,
            why = member.run(incoming) => why,
        }
    });
    let exit = match member.as_edge() {
        Some(edge) => tokio::select! {
            biased;
            () = wait_for_view(&edge, &progress) => None,
            why = &mut life => Some(why),
        },
        None => None,
    };
    if started.send(exit.map_or(Ok(cluster), |why| Err(BootstrapError::Ended(why)))).is_err() || exit.is_some() {
        return;
    }
    loop {
        tokio::select! {
            biased;
            why = &mut life => {
                error!("{why}: this node no longer takes part in the cluster");
                if let (MemberExit::Outdated, Some(storage)) = (why, &storage) {
                    member.consensus().shut_down().await;
                    mark_outdated(storage).await;
                }
                let _ = ended.send(why);
                break;
            }
            job = queue.recv() => match job {
                Some(job) => job(member.clone()),
                // All handles were dropped: the node is shutting down.
                None => break,
            },
        }
    }
    member.consensus().shut_down().await;
}

/// Waits until an edge has a view with its own record. It must not serve with its file's settings.
async fn wait_for_view(edge: &EdgeMember<NodeTransport>, progress: &BootstrapProgress) {
    let mut has_waited = false;
    while !edge.knows(edge.id()) {
        let refusal = edge.refusal().map(|refusal| refusal.to_string());
        progress
            .set_waiting(refusal.as_deref().unwrap_or("this edge has no stored settings, and waits for a core node"));
        has_waited = true;
        tokio::time::sleep(START_POLL_INTERVAL).await;
    }
    if has_waited {
        progress.finish("received this edge's settings");
    }
}

/// The components that run alongside the member.
type BackgroundParts = (JoinServer, IdentityFiles, mpsc::Receiver<RekeyCommand>);

type StartedMember = (Member<NodeTransport>, mpsc::Receiver<Incoming>, Option<(BackgroundParts, ClusterId)>);

async fn begin(config: ClusterConfig, edges: EdgeOptions) -> Result<StartedMember, BootstrapError> {
    let ClusterConfig { mut bootstrap, member: mut part } = config;
    bootstrap.redeem_token(&part.facts).await?;
    part.id = bootstrap.state.id;
    let storage = bootstrap.storage.clone();
    let image = part.disk.load()?;
    let is_new = image.vote.is_none() && image.log.is_empty() && image.snapshot.is_none();
    let Bootstrap { link, joining, incoming, join_server, members } =
        bootstrap.take(&part.facts, part.clock, is_new).await?;
    match link.mesh() {
        Some(mesh) => mesh.set_line(edges.line),
        None => part.disk.stand_alone(),
    }
    let member = Member::start(part.over(link.clone()), &image).await?;
    member.remember(&members);
    edges.projector.into_iter().for_each(|projector| member.project_with(projector));
    match joining {
        JoinMode::Found(base) if is_new => {
            let voters = VoterPlanner::first(member.id(), members.iter().map(|(node, _)| *node));
            let founding = tokio::time::timeout(FOUND_TIMEOUT, member.found(base, &voters)).await;
            founding.map_err(|_| StartError::Raft("cannot bootstrap the cluster".into()))??;
        }
        // A sole voter need not wait for an election timeout.
        _ if matches!(link, NodeTransport::Alone) => member.consensus().campaign().await,
        _ => {}
    }
    let cluster = storage.and_then(|storage| storage.recall().ok()).and_then(|state| state.cluster);
    // A pool node stores nothing.
    let cluster = cluster.or_else(|| link.mesh().map(Mesh::cluster));
    Ok((member, incoming, join_server.zip(cluster)))
}
