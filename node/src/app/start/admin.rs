//! The steps of a start that let operators watch and change the node: metrics, the checks for problems, and the API.

use std::sync::Arc;

use tokio::sync::mpsc;
use weft_admin::acme::AcmeService;
use weft_admin::metrics::{MetricSources, MetricsServer, ScrapeHandler};
use weft_admin::problems::ProblemBoard;
use weft_base::query::QueryRouter;
use weft_cluster::Storage;
use weft_cluster::membership::Cluster;
use weft_serve::server::{RunningServer, Sockets};

use super::join::JoinedNode;
use super::media::MediaParts;
use super::shared::SharedParts;
use crate::app::api::NodeApi;
use crate::app::cluster_api::ClusterApi;
use crate::app::configuration::{ConfigManager, LocalEditRequest};
use crate::app::control::{ApiBackends, ApiServer};
use crate::app::faults::NodeFaults;
use crate::app::peer_queries::{self, MeshPeers};
use crate::app::problems::{self, CheckedParts, SharedFindings};
use crate::app::routing::BalanceApi;
use crate::app::{access, cluster, console, hooks, key_holders, load, memory, standby_sources, transcoders};

/// The parts behind the API, and the servers for metrics and certificates.
pub(super) struct AdminParts {
    pub(super) metrics: MetricsServer,
    pub(super) acme: AcmeService,
    pub(super) configuration: Arc<ConfigManager>,
    pub(super) edit_requests: mpsc::Receiver<LocalEditRequest>,
    pub(super) reload_failure: SharedFindings,
    pub(super) taken_ports: SharedFindings,
    board: Arc<ProblemBoard>,
    node_api: Arc<NodeApi>,
}

impl AdminParts {
    /// Starts everything but the API's server, and adds the queries for metrics.
    pub(super) fn start(
        shared: &SharedParts,
        joined: &JoinedNode,
        media: &MediaParts,
        metrics_sockets: Sockets,
        mut acme: AcmeService,
        queries: &mut QueryRouter,
    ) -> Self {
        let SharedParts { services, pool, .. } = shared;
        let config = &shared.effective.config;
        let cluster = &joined.cluster;

        let board = ProblemBoard::new(cluster.clone(), services.fabric.node().to_owned());
        let scrapes = scrape_handler(shared, cluster, media, board.clone());
        scrapes.add_queries(queries);
        let metrics = MetricsServer::start(config, scrapes, metrics_sockets);

        let node_api = node_api(shared, cluster, media);
        transcoders::start(services.transcoders.clone(), cluster.clone(), media.moves.mover.clone());
        load::start(services.clone(), cluster.clone(), node_api.clone(), pool);
        memory::start(pool);
        node_api.report_readiness(&services.probes);
        acme.start(config, cluster);
        let (configuration, edit_requests) = ConfigManager::start(
            (cluster.clone(), joined.clock),
            cluster::name(config),
            shared.effective.clone(),
            joined.in_force_tx.clone(),
            media.recording.clone(),
        );

        let reload_failure = SharedFindings::default();
        let taken_ports = SharedFindings::default();
        taken_ports.set(problems::machine::taken_ports(
            &media.servers,
            &shared.effective.config,
            shared.services.fabric.node(),
        ));
        let admin = Self { metrics, acme, configuration, edit_requests, reload_failure, taken_ports, board, node_api };
        admin.start_checks(shared, joined, media);
        admin
    }

    /// Starts answering other nodes, and then the API's clients.
    pub(super) async fn serve_api(
        &self,
        shared: &SharedParts,
        joined: &JoinedNode,
        media: &MediaParts,
        sockets: Sockets,
        mut queries: QueryRouter,
    ) -> ApiServer {
        let services = &shared.services;
        let config = &shared.effective.config;
        let cluster = &joined.cluster;

        let backends = self.api_backends(shared, joined, media);
        services.snapshots.clone().start(cluster, services.transcoders.clone());
        let console = console::start(&backends, &services.fabric);

        media.servers.iter().for_each(|server| server.add_queries(&mut queries));
        console.add_queries(&mut queries);
        self.acme.state().add_queries(&mut queries);
        media.moves.add_queries(&mut queries);
        key_holders::add_queries(&config.data_dir, &mut queries);
        services.posts.add_queries(&mut queries, cluster.clone(), services.fabric.clone(), joined.host.isolation());
        peer_queries::add_queries(&backends, cluster, &mut queries);
        queries.serve(cluster);

        access::offer_setup(config, &sockets, &backends.setup).await;
        ApiServer::start(config, backends, console, sockets)
    }

    /// Starts the standbys of sources, and the checks that feed the list of problems.
    fn start_checks(&self, shared: &SharedParts, joined: &JoinedNode, media: &MediaParts) {
        let certificates = self.acme.served();
        let fabric = shared.services.fabric.clone();
        let standbys =
            standby_sources::start(joined.cluster.clone(), fabric, joined.history.clone(), shared.policy.clone());
        problems::start(CheckedParts {
            board: self.board.clone(),
            cluster: joined.cluster.clone(),
            storage: joined.storage.clone(),
            unwritable: joined.unwritable.clone(),
            services: shared.services.clone(),
            auth: shared.auth.clone(),
            policy: shared.policy.clone(),
            configuration: self.configuration.clone(),
            sources: media.source_registry.clone(),
            forwards: media.forward_registry.clone(),
            problems: media.problems.clone(),
            certificates,
            reload: self.reload_failure.clone(),
            ports: self.taken_ports.clone(),
            standbys,
            bootstrap: joined.progress.clone(),
        });
    }

    fn api_backends(&self, shared: &SharedParts, joined: &JoinedNode, media: &MediaParts) -> ApiBackends {
        let cluster = &joined.cluster;
        let cluster_api = ClusterApi::new(
            cluster.clone(),
            joined.history.clone(),
            cluster::name(&shared.effective.config),
            shared.relays.clone(),
            media.moves.clone(),
            self.configuration.clone(),
        );
        ApiBackends {
            node: self.node_api.clone(),
            cluster: Arc::new(cluster_api),
            balance: Arc::new(BalanceApi::new(cluster.clone(), shared.policy.clone(), media.moves.clone())),
            config: self.configuration.clone(),
            others: Arc::new(MeshPeers::new(cluster.clone())),
            faults: node_faults(shared, joined, media),
            auth: shared.auth.clone(),
            recordings: media.recording.clone(),
            problems: self.board.clone(),
            setup: Arc::default(),
            finder: media.finder.clone(),
        }
    }
}

fn scrape_handler(
    shared: &SharedParts,
    cluster: &Cluster,
    media: &MediaParts,
    board: Arc<ProblemBoard>,
) -> ScrapeHandler {
    let sources = MetricSources::new(
        &shared.services,
        &media.servers,
        (cluster, shared.relays.clone()),
        &shared.auth,
        shared.policy.clone(),
        media.source_registry.clone(),
        (media.recording.clone(), board),
    );
    ScrapeHandler::new(sources.with(media.forward_registry.by_id()))
}

fn node_api(shared: &SharedParts, cluster: &Cluster, media: &MediaParts) -> Arc<NodeApi> {
    let mut collections: Vec<_> = media.servers.iter().flat_map(RunningServer::collections).collect();
    collections.push(weft_web::stream_sessions(&shared.services));
    collections.extend(hooks::collections(&shared.services.hooks));
    collections.push(media.forward_registry.by_path());
    collections.push(media.source_registry.by_path());
    Arc::new(NodeApi::new(
        (&shared.services, media.recording.clone()),
        cluster.clone(),
        media.source_registry.clone(),
        media.forward_registry.clone(),
        shared.policy.clone(),
        media.moves.clone(),
        collections,
    ))
}

/// Returns the faults that the API may inject, which exist only with `chaos`.
fn node_faults(shared: &SharedParts, joined: &JoinedNode, media: &MediaParts) -> Option<Arc<NodeFaults>> {
    let mesh = joined.mesh_faults.clone()?;
    let clients = shared.services.faults.clone()?;
    let disk = joined.storage.as_ref().map(Storage::faults).unwrap_or_default();
    media.recording.follow_faults(disk.clone());
    Some(Arc::new(NodeFaults::new(mesh, clients, disk, joined.cluster.clone(), joined.clock)))
}
