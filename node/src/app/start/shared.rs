//! The steps of a start that create what all servers use: the fabric, the services, the workers and the relays.

use std::sync::Arc;
use std::time::Duration;

use tracing::info;
use weft_base::state::DataFolder;
use weft_base::sys::machine;
use weft_cluster::membership::Cluster;
use weft_cluster::mesh::faults::Faults;
use weft_cluster::relay::Relays;
use weft_cluster::task::spawn_local;
use weft_cluster::{Clock, Fabric, FabricConfig};
use weft_config::policy::ConfigPolicy;
use weft_config::{Config, EffectiveConfig};
use weft_media::convert::Conversions;
use weft_media::rendition::Renditions;
use weft_media::transcode::Transcoders;
use weft_serve::audit::AuditTrail;
use weft_serve::auth::AuthManager;
use weft_serve::data::DataPosts;
use weft_serve::hooks::HookAuthenticator;
use weft_serve::http::{HealthProbes, PlaybackLink, PlayerLink};
use weft_serve::io::worker::WorkerPool;
use weft_serve::io::worker::admission::Admission;
use weft_serve::replay::FootageLink;
use weft_serve::session::Services;
use weft_serve::session::capacity::NodeCapacity;
use weft_serve::session::token::TokenSigner;
use weft_serve::uplink::Uplink;

use super::join::JoinedNode;
use super::setup::{BoundPorts, NodeSetup};
use crate::app::{StartError, access, cluster, configuration, hooks};

/// The parts that all servers use.
pub(super) struct SharedParts {
    pub(super) effective: EffectiveConfig,
    pub(super) policy: Arc<ConfigPolicy>,
    pub(super) services: Arc<Services>,
    pub(super) auth: Arc<AuthManager>,
    pub(super) pool: WorkerPool,
    /// `None` on a standalone node.
    pub(super) relays: Option<Relays>,
}

impl SharedParts {
    pub(super) fn start(
        effective: EffectiveConfig,
        setup: &NodeSetup,
        ports: &BoundPorts,
        joined: &JoinedNode,
        local_token: Option<String>,
    ) -> Result<Self, StartError> {
        let JoinedNode { cluster, clock, .. } = joined;
        let config = &effective.config;
        let policy = Arc::new(ConfigPolicy::new(config.clone()));
        let admission = ports.admission.clone();
        let (services, auth) =
            start_services(config, &policy, cluster, &setup.data_folder, admission, local_token, *clock);
        joined.host.set(services.fabric.host(), cluster.identity().is_some());
        let pool = WorkerPool::start(ports.workers);
        let relays =
            cluster::open_relays(config, cluster, &services.fabric, &pool, *clock, joined.mesh_faults.clone())?;
        Ok(Self { effective, policy, services, auth, pool, relays })
    }

    /// Waits briefly for revisions that the node has missed, and applies them.
    pub(super) async fn catch_up(&mut self, setup: &NodeSetup, joined: &mut JoinedNode) {
        let has_caught_up = joined.cluster.catch_up(CATCH_UP_TIMEOUT).await.is_ok();
        if has_caught_up && *joined.agreed.borrow() > self.effective.revision {
            self.effective = joined.latest_config(&setup.loaded);
            self.policy.set(self.effective.config.clone());
            self.auth.reconfigure(&self.effective.config.auth);
        }
    }

    /// Logs which settings of the file are overridden, and who has access.
    pub(super) fn report_config(&self) {
        configuration::report_overrides(&self.effective);
        info!("{}", access::summary(&self.effective.config));
        access::warn_of_compatibility(&self.effective.config);
    }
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
    let audit = AuditTrail::new(fabric.node(), hooks.clone(), policy.config.clone(), data_folder.clone());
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
        footage: FootageLink::default(),
        player: PlayerLink::default(),
        http_streams: Arc::default(),
        cameras: Arc::default(),
        posts: DataPosts::default(),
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
