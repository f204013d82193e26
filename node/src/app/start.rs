//! Starts a node: binds its ports, joins its cluster, then wires fabric, protocol servers and API.
//!
//! [`Node::start`] lists the steps. `setup` has those that need no cluster, and `join` enters it. `shared` starts what
//! all servers use, `media` what carries streams, and `admin` the metrics, the checks and the API.

mod admin;
mod join;
mod media;
mod setup;
mod shared;

use weft_base::query::QueryRouter;
use weft_cluster::Clock;
use weft_cluster::ownership::OwnershipClient as _;
use weft_cluster::task::spawn_local;
use weft_config::{LoadSource, LoadedConfig};
use weft_serve::auth::local_token;
use weft_serve::io::telemetry::logs::LogLevels;

use self::admin::AdminParts;
use self::join::JoinedNode;
use self::media::MediaParts;
use self::setup::{BoundPorts, NodeSetup};
use self::shared::SharedParts;
use super::control::ApiServer;
use super::{Node, StartError, configuration};

impl Node {
    pub(super) async fn start(loaded: LoadedConfig, source: LoadSource, levels: LogLevels) -> Result<Self, StartError> {
        // The stored edits may move or close ports, so they are read before any is bound.
        let mut setup = NodeSetup::read(loaded, source)?;
        // The ports come before the cluster, so that a node never joins while it is unable to serve.
        let ports = BoundPorts::bind(&setup)?;
        let clock = Clock::start();
        let storage = setup.open_storage(clock).await?;
        // The folder is locked now, so no other process writes the token.
        let local_token = local_token::load_or_create(&setup.data_folder).map_err(StartError::State)?;
        let mut joined = JoinedNode::join(&setup, &ports, storage, clock).await?;

        let effective = joined.latest_config(&setup.loaded);
        levels.set(effective.config.log.level);
        ports.announce();
        let mut shared = SharedParts::start(effective, &setup, &ports, &joined, local_token)?;
        // No server accepts clients yet, because the cluster may have removed users while this node was down.
        shared.catch_up(&setup, &mut joined).await;
        setup.last_folder.update(&shared.effective);
        shared.report_config();

        let media = MediaParts::start(&shared, &joined, ports.protocols, ports.playback)?;
        let mut queries = QueryRouter::default();
        let admin = AdminParts::start(&shared, &joined, &media, ports.metrics, ports.acme, &mut queries);
        // Assignments have waited until the configuration is in force, which it is since the last step.
        joined.host.retry_deferred().iter().for_each(|path| joined.cluster.let_go(path));
        let control = admin.serve_api(&shared, &joined, &media, ports.api, queries).await;
        joined.cluster.sources_changed();
        spawn_local(configuration::import(admin.configuration.clone()));
        Ok(Self::assemble(setup, joined, shared, media, admin, control, levels))
    }

    /// Keeps the parts that a reload or the shutdown needs.
    fn assemble(
        setup: NodeSetup,
        joined: JoinedNode,
        shared: SharedParts,
        media: MediaParts,
        admin: AdminParts,
        control: ApiServer,
        levels: LogLevels,
    ) -> Self {
        Self {
            source: setup.source,
            data_folder: setup.data_folder,
            last_folder: setup.last_folder,
            cluster: joined.cluster,
            ended: joined.ended,
            agreed: joined.agreed,
            host: joined.host,
            newcomer: joined.newcomer,
            start_mode: joined.start_mode,
            traces: joined.traces,
            effective: shared.effective,
            policy: shared.policy,
            auth: shared.auth,
            pool: shared.pool,
            fabric: shared.services.fabric.clone(),
            hooks: shared.services.hooks.clone(),
            audit: shared.services.audit.clone(),
            admission: shared.services.admission.clone(),
            recording: media.recording,
            playback: media.playback,
            servers: media.servers,
            sources: media.sources,
            forwarder: media.forwarder,
            metrics: admin.metrics,
            acme: admin.acme,
            configuration: admin.configuration,
            edit_requests: admin.edit_requests,
            reload_failure: admin.reload_failure,
            taken_ports: admin.taken_ports,
            control,
            levels,
            delayed_reload: None,
            failed_reload: None,
        }
    }
}
