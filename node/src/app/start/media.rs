//! The step of a start after which media flows: recording, playback, the protocol servers, sources and forwards.

use std::sync::Arc;

use weft_admin::problems::Problems;
use weft_cluster::membership::Cluster;
use weft_cluster::task::spawn_local;
use weft_recording::Recording;
use weft_recording::playback::{PageServer, PlaybackHandler, PlaybackServer, ReplaySource};
use weft_serve::forward::{ForwardRegistry, Forwarder};
use weft_serve::pull::SourceRegistry;
use weft_serve::server::{RunningServer, Sockets};
use weft_serve::session::token_key;

use super::join::JoinedNode;
use super::shared::SharedParts;
use crate::app::cameras::{self, CameraFinder};
use crate::app::moves::SourceMoves;
use crate::app::servers::PROTOCOLS;
use crate::app::sources::SourceManager;
use crate::app::{StartError, camera_news, show_news};

/// The parts that receive, record and send streams.
pub(super) struct MediaParts {
    /// The node's list of problems, which recording is the first to use.
    pub(super) problems: Arc<Problems>,
    pub(super) recording: Arc<Recording>,
    pub(super) playback: PlaybackServer,
    /// One for each of [`PROTOCOLS`].
    pub(super) servers: Vec<RunningServer>,
    pub(super) source_registry: SourceRegistry,
    pub(super) sources: SourceManager,
    pub(super) moves: Arc<SourceMoves>,
    pub(super) finder: Arc<CameraFinder>,
    pub(super) forward_registry: ForwardRegistry,
    pub(super) forwarder: Forwarder,
}

impl MediaParts {
    pub(super) fn start(
        shared: &SharedParts,
        joined: &JoinedNode,
        protocol_sockets: Vec<Sockets>,
        playback_sockets: Sockets,
    ) -> Result<Self, StartError> {
        let SharedParts { services, pool, .. } = shared;
        let config = &shared.effective.config;
        let cluster = &joined.cluster;
        let fabric = &services.fabric;

        // Recording starts before any publisher can arrive.
        let problems = Arc::new(Problems::new(fabric.node()));
        let recording = start_recording(shared, cluster, &problems);
        // All ports are open now, and their descriptors must not be promised to the first clients.
        services.admission.recount();
        let playback = PlaybackHandler::new(services.clone(), shared.auth.clone(), recording.archive().clone());
        let playback = PlaybackServer::start(config, playback, playback_sockets);
        cameras::start(&services.cameras, cluster, recording.archive().clone());
        camera_news::start(services, cluster);
        services.playback.connect(PageServer::of(&playback));
        services.footage.connect(ReplaySource::of(&playback));
        spawn_local(token_key::share(services.clone(), cluster.clone()));
        let servers = start_protocols(shared, cluster, protocol_sockets)?;

        // Sources and forwards come last, because their clients belong to the protocol servers.
        let clients = || servers.iter().filter_map(RunningServer::client).collect();
        let source_registry = SourceRegistry::default();
        let sources = SourceManager::start(config, services, pool, clients(), source_registry.clone());
        let policy = shared.policy.clone();
        let moves = SourceMoves::start(cluster.clone(), fabric.clone(), source_registry.clone(), policy, clients());
        let finder = Arc::new(CameraFinder::new(cluster.clone(), clients()));
        let forward_registry = ForwardRegistry::new(fabric.node());
        let forward_clients = servers.iter().flat_map(RunningServer::forward_clients).collect();
        spawn_local(show_news::share(services.clone(), forward_registry.clone(), cluster.clone()));
        let isolation = joined.host.isolation();
        let forwarder = Forwarder::start(services.clone(), pool, forward_clients, forward_registry.clone(), isolation);
        Ok(Self {
            problems,
            recording,
            playback,
            servers,
            source_registry,
            sources,
            moves,
            finder,
            forward_registry,
            forwarder,
        })
    }
}

fn start_recording(shared: &SharedParts, cluster: &Cluster, own_problems: &Arc<Problems>) -> Arc<Recording> {
    // Pool nodes come and go, and would only repeat what the core nodes report about a storage.
    let problems =
        if cluster.is_pool() { Arc::new(Problems::new(shared.services.fabric.node())) } else { own_problems.clone() };
    Recording::start(&shared.services, cluster, problems, &shared.effective)
}

fn start_protocols(
    shared: &SharedParts,
    cluster: &Cluster,
    sockets: Vec<Sockets>,
) -> Result<Vec<RunningServer>, StartError> {
    let mut servers = Vec::new();
    for (protocol, sockets) in PROTOCOLS.iter().zip(sockets) {
        servers.push(protocol.start(&shared.services, sockets, cluster, &shared.pool)?);
    }
    Ok(servers)
}
