//! Starts a node: binds its ports, joins its cluster, then wires fabric, protocol servers and API.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tracing::info;
use weft_admin::acme::AcmeService;
use weft_admin::metrics::{MetricSources, MetricsServer, ScrapeHandler};
use weft_admin::problems::{ProblemBoard, Problems};
use weft_base::query::QueryRouter;
use weft_base::state::DataFolder;
use weft_base::sys::machine;
use weft_cluster::membership::{BootstrapProgress, Cluster, OwnershipHistory};
use weft_cluster::mesh::faults::Faults;
use weft_cluster::ownership::OwnershipClient as _;
use weft_cluster::task::spawn_local;
use weft_cluster::{Clock, Fabric, FabricConfig, Storage};
use weft_config::policy::ConfigPolicy;
use weft_config::{Config, LoadSource, LoadedConfig};
use weft_media::convert::Conversions;
use weft_media::rendition::Renditions;
use weft_media::transcode::Transcoders;
use weft_recording::Recording;
use weft_recording::playback::{PageServer, PlaybackHandler, PlaybackServer};
use weft_serve::audit::AuditTrail;
use weft_serve::auth::{AuthManager, local_token};
use weft_serve::forward::{ForwardRegistry, Forwarder};
use weft_serve::hooks::HookAuthenticator;
use weft_serve::http::{HealthProbes, PlaybackLink, PlayerLink};
use weft_serve::io::telemetry::logs::LogLevels;
use weft_serve::io::telemetry::traces::Traces;
use weft_serve::io::worker::WorkerPool;
use weft_serve::io::worker::admission::Admission;
use weft_serve::pull::SourceRegistry;
use weft_serve::server::{RunningServer, Sockets};
use weft_serve::session::capacity::NodeCapacity;
use weft_serve::session::token::TokenSigner;
use weft_serve::session::{Services, token_key};
use weft_serve::uplink::Uplink;

use super::configuration::{self, CommitObserver, ConfigManager, DeferredOwnershipEvents, NewcomerGuard};
use super::last_folder::LastFolder;
use super::servers::PROTOCOLS;
use super::storage::NodeStorage;
use super::{
    Node, StartError, access, api, cameras, cluster, cluster_api, control, faults, hooks, load, lone_node, memory,
    moves, offers, peer_queries, problems, routing, sources, storage,
};

impl Node {
    pub(super) async fn start(
        loaded: LoadedConfig,
        mut source: LoadSource,
        levels: LogLevels,
    ) -> Result<Self, StartError> {
        // The stored edits may move or close ports, so they are read before any is bound.
        let data_folder = storage::find_folder(&loaded.config, &source)?;
        let mut last_folder = LastFolder::of(&loaded, &data_folder);
        last_folder.check().map_err(StartError::State)?;
        let loaded = configuration::read(loaded, &mut source, &data_folder).map_err(StartError::State)?;
        let config = &loaded.config;
        let cores = || std::thread::available_parallelism().map_or(1, usize::from);
        let workers = config.workers.unwrap_or_else(cores).max(1);
        let admission = Admission::start();
        let mut acme = AcmeService::bind(config, &data_folder, admission.clone())?;
        let sockets = PROTOCOLS.iter().map(|protocol| protocol.bind(config, &acme.unbound(), workers));
        let sockets = sockets.collect::<Result<Vec<_>, _>>()?;
        let api_sockets = control::bind(config, &acme.unbound())?;
        let metrics_sockets = MetricsServer::bind(config, &acme.unbound())?;
        let playback_sockets = PlaybackServer::bind(config, &acme.unbound())?;

        let clock = Clock::start();
        let NodeStorage { state, disk: log_disk, writer, problem: unwritable } =
            storage::open(config, &data_folder, clock).await?;
        info!(id = %state.id, incarnation = state.incarnation, "node starting");
        let local_token = local_token::load_or_create(&data_folder).map_err(StartError::State)?;
        let disk = writer.as_ref().map(Storage::faults).unwrap_or_default();
        let [(revision, in_force), (agreed_tx, agreed)] = [watch::channel(0), watch::channel(0)];
        let host = Arc::new(DeferredOwnershipEvents::new(agreed.clone(), in_force));
        let history = Arc::new(OwnershipHistory::new(clock));
        let has_settings = Arc::new(AtomicBool::new(false));
        let observer = CommitObserver {
            history: history.clone(),
            revision: agreed_tx.clone(),
            has_settings: has_settings.clone(),
        };
        let observer = Arc::new(observer);
        let chaos = config.chaos.then(|| Faults::new(clock));
        let mut bootstrap = cluster::bootstrap_options(config, state, writer.clone(), chaos.clone())?;
        let replaced = bootstrap.replace_if_outdated(storage::draw_node_id()).await;
        replaced.map_err(|error| StartError::Cluster(error.to_string()))?;
        let start_mode = lone_node::prepare(&loaded, &data_folder, &mut bootstrap, clock, has_settings).await?;
        let newcomer = NewcomerGuard::start(&bootstrap, &loaded, &data_folder);
        let mut newcomer = newcomer.map_err(|error| StartError::data(&config.data_dir, error))?;
        let progress = bootstrap.progress.clone();
        let joining = cluster::start(config, bootstrap, log_disk, clock, host.clone(), observer);
        let joining = start_mode.join(&data_folder, joining);
        let (cluster, ended) = answering_probes(joining, config, &api_sockets, &admission, progress.clone()).await?;
        let traces = Traces::start(&cluster::name(config), &cluster);

        let mut effective = configuration::begin(&loaded, &cluster, &agreed_tx);
        newcomer.apply(&mut effective);
        let config = &effective.config;
        levels.set(config.log.level);
        sockets.iter().chain([&api_sockets, &metrics_sockets, &playback_sockets]).for_each(Sockets::announce);
        let policy = Arc::new(ConfigPolicy::new(config.clone()));
        let (services, auth) = start_services(config, &policy, &cluster, &data_folder, admission, local_token, clock);
        let fabric = services.fabric.clone();
        host.set(fabric.host(), cluster.identity().is_some());
        let pool = WorkerPool::start(workers);
        let relays = cluster::open_relays(config, &cluster, &fabric, &pool, clock, chaos.clone())?;
        if cluster.catch_up(CATCH_UP_TIMEOUT).await.is_ok() && *agreed.borrow() > effective.revision {
            effective = configuration::begin(&loaded, &cluster, &agreed_tx);
            newcomer.apply(&mut effective);
            policy.set(effective.config.clone());
            auth.reconfigure(&effective.config.auth);
        }
        let config = &effective.config;
        last_folder.update(&effective);
        configuration::report_overrides(&effective);
        tracing::info!("{}", access::summary(config));
        access::warn_of_compatibility(config);
        let own_problems = Arc::new(Problems::new(fabric.node()));
        // Pool nodes come and go, and would only repeat what the core nodes report about a storage.
        let recording_problems =
            if cluster.is_pool() { Arc::new(Problems::new(fabric.node())) } else { own_problems.clone() };
        let recording = Recording::start(&services, &cluster, recording_problems, &effective);
        services.admission.recount();
        let playback = PlaybackHandler::new(services.clone(), recording.archive().clone());
        let playback = PlaybackServer::start(config, playback, playback_sockets);
        cameras::start(&services.cameras, &cluster, recording.archive().clone());
        super::camera_news::start(&services, &cluster);
        services.playback.connect(PageServer::of(&playback));
        spawn_local(token_key::share(services.clone(), cluster.clone()));
        let servers = PROTOCOLS
            .iter()
            .zip(sockets)
            .map(|(protocol, sockets)| protocol.start(&services, sockets, &cluster, &pool));
        let servers = servers.collect::<Result<Vec<_>, _>>()?;
        let (registry, clients) =
            (SourceRegistry::default(), || servers.iter().filter_map(RunningServer::client).collect());
        let sources = sources::SourceManager::start(config, &services, &pool, clients(), registry.clone());
        let offers = offers::SourceOffers::start(cluster.clone(), fabric.clone(), registry.clone(), clients());
        let finder = Arc::new(cameras::CameraFinder::new(cluster.clone(), clients()));
        let (forwards, clients) =
            (ForwardRegistry::new(fabric.node()), servers.iter().flat_map(RunningServer::forward_clients).collect());
        let forwarder = Forwarder::start(services.clone(), &pool, clients, forwards.clone(), host.isolation());
        let board = ProblemBoard::new(cluster.clone(), fabric.node().to_owned());
        let measured = MetricSources::new(
            &services,
            &servers,
            (&cluster, relays.clone()),
            &auth,
            policy.clone(),
            registry.clone(),
            (recording.clone(), board.clone()),
        );
        let scrapes = ScrapeHandler::new(measured.with(forwards.by_id()));
        let mut queries = QueryRouter::default();
        scrapes.add_queries(&mut queries);
        let metrics = MetricsServer::start(config, scrapes, metrics_sockets);

        let collections = servers.iter().flat_map(RunningServer::collections);
        let collections = collections
            .chain([weft_web::stream_sessions(&services)])
            .chain(hooks::collections(&services.hooks))
            .chain([forwards.by_path(), registry.by_path()])
            .collect();
        let moves =
            moves::SourceMoves::new(cluster.clone(), fabric.clone(), registry.clone(), policy.clone(), offers.clone());
        let api = Arc::new(api::NodeApi::new(
            (&services, recording.clone()),
            cluster.clone(),
            registry.clone(),
            forwards.clone(),
            policy.clone(),
            moves.clone(),
            collections,
        ));
        moves::start_transcoders(services.transcoders.clone(), moves.clone());
        load::start(services.clone(), cluster.clone(), api.clone(), &pool);
        memory::start(&pool);
        api.report_readiness(&services.probes);
        acme.start(config, &cluster);
        let label = cluster::name(config);
        let (configuration, edit_requests) = ConfigManager::start(
            (cluster.clone(), clock),
            label.clone(),
            effective.clone(),
            revision,
            recording.clone(),
        );
        let reload_failure = problems::SharedFindings::default();
        problems::start(problems::CheckedParts {
            board: board.clone(),
            cluster: cluster.clone(),
            storage: writer,
            unwritable,
            services: services.clone(),
            auth: auth.clone(),
            policy: policy.clone(),
            configuration: configuration.clone(),
            sources: registry,
            forwards,
            problems: own_problems,
            certificates: acme.served(),
            reload: reload_failure.clone(),
            standbys: super::standby_sources::start(cluster.clone(), fabric.clone(), history.clone(), policy.clone()),
            bootstrap: progress,
        });
        host.retry_deferred().iter().for_each(|path| cluster.let_go(path));
        let injected = |(mesh, clients)| Arc::new(faults::NodeFaults::new(mesh, clients, disk, cluster.clone(), clock));
        let answers = control::ApiBackends {
            node: api,
            cluster: Arc::new(cluster_api::ClusterApi::new(
                cluster.clone(),
                history,
                label,
                relays,
                offers.clone(),
                configuration.clone(),
            )),
            balance: Arc::new(routing::BalanceApi::new(cluster.clone(), policy.clone(), moves)),
            config: configuration.clone(),
            others: Arc::new(peer_queries::MeshPeers::new(cluster.clone())),
            faults: chaos.zip(services.faults.clone()).map(injected),
            auth: auth.clone(),
            recordings: recording.clone(),
            problems: board,
            setup: Arc::default(),
            finder,
        };
        services.snapshots.clone().start(&cluster, services.transcoders.clone());
        let console = super::console::start(&answers, &fabric);
        servers.iter().for_each(|server| server.add_queries(&mut queries));
        console.add_queries(&mut queries);
        acme.state().add_queries(&mut queries);
        offers.add_queries(&mut queries);
        super::key_holders::add_queries(&config.data_dir, &mut queries);
        peer_queries::add_queries(&answers, &cluster, &mut queries);
        queries.serve(&cluster);
        access::offer_setup(config, &api_sockets, &answers.setup).await;
        let control = control::ApiServer::start(config, answers, console, api_sockets);
        cluster.sources_changed();
        spawn_local(configuration::import(configuration.clone()));
        Ok(Self {
            effective,
            configuration,
            agreed,
            edit_requests,
            host,
            newcomer,
            start_mode,
            source,
            data_folder,
            last_folder,
            delayed_reload: None,
            failed_reload: None,
            reload_failure,
            levels,
            fabric,
            policy,
            auth,
            pool,
            servers,
            control,
            acme,
            metrics,
            playback,
            recording,
            traces,
            sources,
            forwarder,
            hooks: services.hooks.clone(),
            audit: services.audit.clone(),
            admission: services.admission.clone(),
            cluster,
            ended,
        })
    }
}

/// Waits until the node has joined its cluster. If that is slow, serves `/health` and `/ready` in the meantime.
async fn answering_probes<T>(
    joining: impl Future<Output = Result<T, StartError>>,
    config: &Config,
    sockets: &Sockets,
    admission: &Arc<Admission>,
    progress: BootstrapProgress,
) -> Result<T, StartError> {
    let (begun, mut joining) = (Instant::now(), pin!(joining));
    if let Ok(joined) = tokio::time::timeout(PROBE_DELAY, &mut joining).await {
        return joined;
    }
    let reason = Arc::new(move || format!("this node is not in a cluster yet: {}", progress.reason()));
    let _serving = control::serve_probes(config, sockets, admission.clone(), begun, reason)?;
    joining.await
}

/// Starts the fabric and the other services that the protocol servers share.
fn start_services(
    config: &Config,
    policy: &Arc<ConfigPolicy>,
    cluster: &Cluster,
    data_folder: &DataFolder,
    admission: Arc<Admission>,
    local_token: Option<String>,
    clock: Clock,
) -> (Arc<Services>, Arc<AuthManager>) {
    let budget = config.stream.log_budget.of(machine::memory_bytes());
    let fabric = Fabric::start(FabricConfig {
        node: cluster::name(config),
        claimant: Arc::new(cluster.clone()),
        budget_bytes: weft_config::value::addressable(budget),
        policy: policy.clone(),
        clock,
    });
    let uplink = Uplink::new(cluster.clone());
    let auth = Arc::new(AuthManager::with_uplink(config.auth.clone(), Arc::clone(&admission), local_token, uplink));
    let hooks = hooks::start(policy.config.clone(), &fabric, cluster);
    let audit = AuditTrail::new(fabric.node(), hooks.clone(), data_folder.clone());
    spawn_local(audit.clone().run());
    let services = Services {
        audit,
        transcoders: Transcoders::new(fabric.clone(), policy.config.clone()),
        fabric,
        authenticator: Arc::new(HookAuthenticator::new(hooks.clone(), auth.clone())),
        hooks,
        config: policy.config.clone(),
        data_folder: data_folder.clone(),
        admission,
        faults: config.chaos.then(|| Faults::new(clock)),
        probes: HealthProbes::default(),
        playback: PlaybackLink::default(),
        player: PlayerLink::default(),
        http_streams: Arc::default(),
        cameras: Arc::default(),
        snapshots: Arc::default(),
        signer: TokenSigner::default(),
        capacity: NodeCapacity::default(),
        conversions: Conversions::new(policy.config.clone(), clock),
        renditions: Renditions::new(clock),
    };
    (Arc::new(services), auth)
}

/// How long startup waits for the cluster's configuration. Users may have been removed while the node was down, and
/// a new node's file may have none. Without a quorum, the node then serves with the configuration that it has.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// Delay before probes are served. A standalone or rejoining node becomes a member sooner than this.
const PROBE_DELAY: Duration = Duration::from_millis(500);
