//! Forms or joins the node's cluster, according to the configuration.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tracing::error;
use weft_base::sys::machine;
use weft_base::sys::ports::{self, IpProtocol};
use weft_base::unreadable;
use weft_cluster::liveness::LivenessTimings;
use weft_cluster::membership::{
    AdaptiveTimings, BootstrapMode, BootstrapOptions, BootstrapProgress, Cluster, ClusterConfig, EdgeOptions,
    MemberConfig, MemberExit, MemberTimings, OwnershipEvents, StoredIncarnations, is_edge_folder, levels,
};
use weft_cluster::mesh::EdgeLine;
use weft_cluster::mesh::faults::Faults;
use weft_cluster::ownership::MemberInfo;
use weft_cluster::raft::{Disk, Observer, RaftTimings};
use weft_cluster::relay::{RelayConfig, Relays};
use weft_cluster::{Clock, Fabric, NodeState, Storage};
use weft_config::{BootstrapConfig, ClusterTimings, Config, Mode};
use weft_serve::io::worker::WorkerPool;

use super::StartError;
use super::configuration::EdgeProjector;

/// The node's label.
pub(super) fn name(config: &Config) -> String {
    config.cluster.node.clone().unwrap_or_else(machine::host_name)
}

/// Collects what the node needs to enter its cluster.
pub(super) fn bootstrap_options(
    config: &Config,
    state: NodeState,
    storage: Option<Storage>,
    faults: Option<Faults>,
) -> Result<BootstrapOptions, StartError> {
    let mode = mode(config)?;
    let mut seeds = config.cluster.peers.clone();
    if let BootstrapMode::Token(token) = &mode {
        if token.is_pool && config.mode != Mode::Pool {
            return Err(StartError::Cluster("this token admits only pool nodes: add `--mode pool`".into()));
        }
        seeds.extend(token.addresses.iter().cloned());
    }
    seeds.sort();
    seeds.dedup();
    Ok(BootstrapOptions {
        mode,
        seeds,
        bind: bind(config)?,
        folder: config.data_dir.clone(),
        storage,
        state,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        faults,
        progress: BootstrapProgress::default(),
    })
}

/// Starts the cluster thread and waits until the node is a member.
pub(super) async fn start(
    config: &Config,
    bootstrap: BootstrapOptions,
    disk: Arc<dyn Disk>,
    clock: Clock,
    events: Arc<dyn OwnershipEvents>,
    observer: Arc<dyn Observer>,
) -> Result<(Cluster, oneshot::Receiver<MemberExit>), StartError> {
    let BootstrapOptions { mode, state, storage, .. } = &bootstrap;
    check_role(config, mode, state).map_err(|error| StartError::Cluster(error.into()))?;
    let alone = matches!(mode, BootstrapMode::Alone) && state.cluster.is_none();
    let member = MemberConfig {
        id: state.id,
        facts: facts(config),
        incarnation: state.incarnation,
        incarnations: StoredIncarnations::after(state.incarnation, storage.clone()),
        timings: if alone { standalone_timings() } else { timings(&config.cluster.timings) },
        disk,
        transport: (),
        clock,
        events,
        observer: Some(observer),
    };
    let (exit_tx, mut ended) = oneshot::channel();
    let mut edges = EdgeOptions::default();
    edges.line = if config.cluster.is_metered { EdgeLine::Metered } else { EdgeLine::Flat };
    edges.projector = Some(Arc::new(EdgeProjector::default()));
    let cluster = Cluster::start_with(ClusterConfig { bootstrap, member }, edges, exit_tx).await;
    let cluster = cluster.map_err(|error| StartError::Cluster(error.to_string()))?;
    // A standalone node is up after a few disk writes. Cluster members may have to wait for a quorum, and serve
    // clients in the meantime.
    if alone && !cluster.is_up(STARTUP_TIMEOUT).await {
        return Err(StartError::Cluster("timed out starting the node: check the disk of its data folder".into()));
    }
    if cluster.is_pool() {
        super::pool::wait_until_up(&cluster, &mut ended).await?;
    }
    Ok((cluster, ended))
}

/// Refuses a `mode` that contradicts the join token or the data folder, which decide whether a node is an edge.
fn check_role(config: &Config, mode: &BootstrapMode, state: &NodeState) -> Result<(), &'static str> {
    let is_member = state.cluster.is_some();
    let is_edge = match mode {
        _ if is_member => is_edge_folder(&config.data_dir),
        BootstrapMode::Token(token) => token.is_edge,
        _ => false,
    };
    match (config.mode, is_edge) {
        (Mode::Edge, false) if is_member => Err(
            "this node did not join as an edge: remove it from the cluster, and join it again with a new data folder",
        ),
        (Mode::Edge, false) => Err("an edge needs `--join` with a token from `weft cluster token --edge`"),
        (Mode::Witness, true) => {
            Err("an edge cannot be a witness: use a token from `weft cluster token` without `--edge`")
        }
        _ => Ok(()),
    }
}

/// Opens the node's relay endpoints on all workers. A standalone node has none.
pub(super) fn open_relays(
    config: &Config,
    cluster: &Cluster,
    fabric: &Fabric,
    pool: &WorkerPool,
    clock: Clock,
    faults: Option<Faults>,
) -> Result<Option<Relays>, StartError> {
    let Some(identity) = cluster.identity() else { return Ok(None) };
    let mut address = bind(config)?;
    let port = address.port().checked_add(1);
    address.set_port(port.ok_or_else(|| {
        StartError::Cluster("cluster.address: the port must be below 65535, because relays use the next one".into())
    })?);
    let sockets = Relays::bind(address, pool.len()).map_err(|error| {
        let is_taken = error.kind() == std::io::ErrorKind::AddrInUse;
        let cause = if is_taken { ports::taken(address, IpProtocol::Udp) } else { error.to_string() };
        StartError::Cluster(format!("cannot listen on UDP {address} for relays: {cause}"))
    })?;
    let relay_config = RelayConfig {
        me: cluster.id(),
        identity: identity.clone(),
        state: cluster.state().clone(),
        clock,
        latency_max: config.cluster.relay_latency_max,
        faults,
        address_book: cluster.address_book().unwrap_or_default(),
    };
    let relays = Relays::over(relay_config, cluster.mesh());
    fabric.set_relays(&relays);
    let opened = relays.clone();
    pool.run(sockets, move |_, socket| {
        if let Err(error) = opened.open(socket) {
            error!(%error, "a worker cannot open its relay endpoint");
        }
    });
    Ok(Some(relays))
}

/// How long a standalone node may take to come up.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(10);

fn timings(configured: &ClusterTimings) -> MemberTimings {
    let ClusterTimings { heartbeat, election_timeout, suspect_after, down_after, claim_timeout, .. } = *configured;
    let raft = if configured.elections_follow {
        RaftTimings::PATIENT
    } else {
        RaftTimings { heartbeat, election_min: election_timeout / 2, election_max: election_timeout }
    };
    MemberTimings {
        raft,
        liveness: LivenessTimings { suspect_after, down_after, ..LivenessTimings::default() },
        claim_timeout,
        voter_replace_after: configured.voter_replace_after,
        follow: AdaptiveTimings { raft: configured.elections_follow, liveness: configured.liveness_follows },
    }
}

/// Slow timings for a standalone node, which needs neither heartbeats nor fast elections.
fn standalone_timings() -> MemberTimings {
    let secs = Duration::from_secs;
    MemberTimings {
        raft: RaftTimings { heartbeat: secs(1), election_min: secs(4), election_max: secs(5) },
        liveness: LivenessTimings { tick: secs(1), ..LivenessTimings::default() },
        ..MemberTimings::default()
    }
}

/// Determines how the node forms or joins its cluster, and reads the bootstrap secret if there is one.
pub(super) fn mode(config: &Config) -> Result<BootstrapMode, StartError> {
    if config.mode == Mode::Standalone {
        return Ok(BootstrapMode::Alone);
    }
    if let Some(token) = &config.cluster.join {
        let token = token.parse().map_err(|error| StartError::Cluster(format!("--join: {error}")))?;
        return Ok(BootstrapMode::Token(token));
    }
    let Some(bootstrap) = &config.cluster.bootstrap else { return Ok(BootstrapMode::Found) };
    let secret = secret(bootstrap).map_err(StartError::Cluster)?;
    Ok(BootstrapMode::Bootstrap { expect: bootstrap.expect, peers: bootstrap.peers.clone(), secret })
}

/// Reads the secret shared by the nodes that bootstrap a cluster.
pub(crate) fn secret(bootstrap: &BootstrapConfig) -> Result<Vec<u8>, String> {
    let file = &bootstrap.secret_file;
    let secret = std::fs::read(file).map_err(|error| unreadable::explain("read the cluster's secret", file, &error))?;
    Ok(secret.trim_ascii().to_vec())
}

fn bind(config: &Config) -> Result<SocketAddr, StartError> {
    let address = &config.cluster.address;
    address.resolve().map_err(|error| StartError::Cluster(format!("cluster.address: {error}")))
}

pub(super) fn facts(config: &Config) -> MemberInfo {
    let cluster = &config.cluster;
    let host = match cluster.address.host.as_str() {
        // The node that admits it fills in the address from which it connects.
        "" | "0.0.0.0" | "::" if config.mode == Mode::Pool => String::new(),
        "" => machine::host_name(),
        host => host.to_owned(),
    };
    MemberInfo {
        name: name(config),
        address: cluster.advertise.clone().unwrap_or_else(|| format!("{host}:{}", cluster.address.port)),
        public_host: cluster.public_host.clone(),
        zone: cluster.zone.clone(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        level: levels().1,
        witness: config.mode == Mode::Witness,
    }
}
