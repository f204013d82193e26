//! The checks behind the [list of problems](weft_admin::problems). Each returns what is wrong at this moment, from state
//! that other parts of the node keep anyway. This file runs them, and announces the problems that start and end.
//!
//! | File | Checks |
//! |---|---|
//! | `members`, `links`, `peers` | The members and the quorum; the links between them; the configured peers |
//! | `dark_paths` | The paths that wait for an absent member |
//! | `voters` | How many more voters the cluster can lose |
//! | `unconnected` | How the address of an absent member responds |
//! | `machine` | The data folder's disk and files, ports, and certificates |
//! | `load` | Viewers that are turned away, or skip frames because of this node |
//! | `settings`, `access` | The configuration and its file; whom it admits |
//! | `file_access`, `file_edits`, `file_history` | The users of that file; its overridden edits; its return to an earlier state |
//! | `sources`, `placement` | The sources on this node; those that no node runs |
//! | `publishers` | The named paths whose publisher is absent, and stalled video |
//! | `outputs` | Forwards and transcoding |
//!
//! Recording has no check here: it raises its findings itself.
//!
//! A cause says only what was observed. Guesses belong in the remedy.

mod access;
mod announcer;
mod dark_paths;
mod file_access;
mod file_edits;
mod file_history;
mod inputs;
pub(super) mod links;
mod load;
pub(super) mod machine;
mod media;
pub(super) mod members;
mod outputs;
mod peers;
mod placement;
mod publishers;
pub(super) mod settings;
mod sources;
#[cfg(test)]
mod testing;
mod unconnected;
pub(super) mod voters;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::time::sleep;
use tracing::{error, info, warn};
use weft_admin::api::ConfigSource as _;
use weft_admin::problems::{ProblemBoard, ProblemChanges, ProblemCode, ProblemFinding, ProblemSeverity, Problems};
use weft_cluster::Storage;
use weft_cluster::membership::{BootstrapProgress, Cluster, MemberStatus, NodeStatus};
use weft_cluster::task::{spawn_blocking, spawn_local};
use weft_config::policy::ConfigPolicy;
use weft_serve::auth::AuthManager;
use weft_serve::forward::ForwardRegistry;
use weft_serve::pull::SourceRegistry;
use weft_serve::session::Services;

use self::announcer::Announcer;
use self::dark_paths::DarkPaths;
use self::load::LoadCheck;
use self::members::Members;
use self::placement::PlacementCheck;
use self::publishers::PublisherCheck;
use self::settings::SettingsCheck;
use super::configuration::ConfigManager;

/// The bounds of the pause between two rounds of checks.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// Within these bounds, the pause is this many times as long as a round, which grows with the number of sources.
const PAUSE_FACTOR: u32 = 200;

/// The latest findings of a check that runs elsewhere, because it waits for a disk or the network. Clones share them.
#[derive(Clone, Default)]
pub(super) struct SharedFindings(Arc<Mutex<Vec<ProblemFinding>>>);

impl SharedFindings {
    pub(super) fn set(&self, findings: impl IntoIterator<Item = ProblemFinding>) {
        *self.0.lock() = findings.into_iter().collect();
    }

    fn get(&self) -> Vec<ProblemFinding> {
        self.0.lock().clone()
    }
}

/// The parts of the node that the checks look at.
pub(super) struct CheckedParts {
    pub(super) board: Arc<ProblemBoard>,
    pub(super) cluster: Cluster,
    /// `None` if the node writes no log.
    pub(super) storage: Option<Storage>,
    /// Set if the data folder could not be written at the start.
    pub(super) unwritable: Option<ProblemFinding>,
    pub(super) services: Arc<Services>,
    pub(super) auth: Arc<AuthManager>,
    pub(super) policy: Arc<ConfigPolicy>,
    pub(super) configuration: Arc<ConfigManager>,
    pub(super) sources: SourceRegistry,
    pub(super) forwards: ForwardRegistry,
    pub(super) problems: Arc<Problems>,
    pub(super) bootstrap: BootstrapProgress,
    pub(super) certificates: Arc<weft_serve::server::ServedCertificates>,
    /// Set by each reload.
    pub(super) reload: SharedFindings,
    /// Set at the start and by each reload.
    pub(super) ports: SharedFindings,
    /// The sources that lack their standby.
    pub(super) standbys: SharedFindings,
}

struct Checker {
    parts: CheckedParts,
    machine: SharedFindings,
    peers: SharedFindings,
    symptoms: Arc<Mutex<unconnected::Symptoms>>,
    settings: SettingsCheck,
    placement: PlacementCheck,
    publishers: PublisherCheck,
    load: LoadCheck,
    /// Whether this node speaks for the cluster.
    is_reporter: Arc<AtomicBool>,
    announcer: Announcer,
}

/// Spawns the checks on this thread. They run until the node stops.
pub(super) fn start(parts: CheckedParts) {
    let node = parts.services.fabric.node().to_owned();
    let config = parts.services.config.clone();
    let checker = Checker {
        machine: machine::start(
            node,
            config.clone(),
            parts.services.data_folder.clone(),
            parts.storage.clone(),
            parts.certificates.clone(),
        ),
        peers: peers::start(&parts.cluster, config),
        symptoms: unconnected::start(&parts.cluster),
        settings: SettingsCheck::new(&parts.cluster, &parts.services.data_folder),
        placement: PlacementCheck::default(),
        publishers: PublisherCheck::default(),
        load: LoadCheck::default(),
        is_reporter: Arc::default(),
        announcer: Announcer::default(),
        parts,
    };
    if checker.parts.cluster.mesh().is_some() && !checker.parts.cluster.is_edge() {
        spawn_local(poll_peers(checker.parts.board.clone(), checker.is_reporter.clone()));
    }
    spawn_local(run(checker));
}

async fn poll_peers(board: Arc<ProblemBoard>, is_reporter: Arc<AtomicBool>) {
    loop {
        sleep(PAUSE_MIN).await;
        board.poll(is_reporter.load(Ordering::Relaxed)).await;
    }
}

async fn run(checker: Checker) {
    let cluster = checker.parts.cluster.clone();
    let checker = Arc::new(Mutex::new(checker));
    while let Some(status) = cluster.status().await {
        let refusals = members::refusals(&cluster).await;
        let checker = checker.clone();
        let round = spawn_blocking(move || {
            let begun = Instant::now();
            checker.lock().check(&status, refusals);
            begun.elapsed()
        });
        // A panic has been logged. If it repeats, the board reports that the checks do not finish.
        let took = round.await.unwrap_or(PAUSE_MAX);
        sleep((took * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX)).await;
    }
}

impl Checker {
    /// Runs one round. Never waits for a disk or the network.
    fn check(&mut self, status: &MemberStatus, mut findings: Vec<ProblemFinding>) {
        let CheckedParts { board, cluster, services, .. } = &self.parts;
        let node = services.fabric.node();
        let members = Members { status, me: cluster.id(), name: node };
        let is_refused = members.is_edge() && !findings.is_empty();
        let is_reporter = members.is_reporter();
        self.is_reporter.store(is_reporter, Ordering::Relaxed);

        let disk = self.parts.storage.as_ref().and_then(|storage| machine::disk(node, &storage.condition()));
        let stalls = members.stalls();
        // A slow disk or stalls explain a node's lag, and a refusal explains an edge's missing quorum.
        if disk.is_none() && stalls.is_none() {
            findings.extend(members.lag());
        }
        if !is_refused {
            findings.extend(members.quorum());
        }
        findings.extend(disk.into_iter().chain(stalls));
        findings.extend(self.parts.unwritable.clone());
        // A failed disk explains that it is full.
        let has_failed = findings.iter().any(|finding| finding.code == ProblemCode::DiskFailed);
        findings.extend(machine::state_files(&services.data_folder));
        findings
            .extend(self.machine.get().into_iter().filter(|it| !has_failed || it.code != ProblemCode::DiskAlmostFull));
        findings.extend(self.peers.get());
        findings.extend(self.parts.bootstrap.notice().map(|notice| peers::describe_notice(node, notice)));
        findings.extend(self.parts.reload.get());
        findings.extend(self.parts.ports.get());
        findings.extend(self.parts.standbys.get());
        findings.extend(self.load.check(services, Instant::now()));
        findings.extend(access::refused_networks(&self.parts.auth.refused_networks()));
        findings.extend(members.clock());
        findings.extend(links::check(&members));
        findings.extend(sources::check(&self.parts, status.quorum));
        findings.extend(self.publishers.check(&self.parts));
        findings.extend(media::check(services));
        findings.extend(outputs::check(&self.parts, &members));
        if !cluster.is_pool() {
            findings.extend(self.settings.check(&self.parts.configuration.in_force()).iter().cloned());
        }

        if !members.is_edge() {
            let placement = self.placement.check(cluster, &self.parts.policy);
            let config = services.config.load_full();
            findings.extend(placement.findings(status, &config));
            let dark = |node: &NodeStatus| DarkPaths::of(node, &placement.stranded, status.quorum, cluster, &config);
            findings.extend(members.absent(dark, &self.symptoms.lock()));
            findings.extend(members.holding_level_down());
            findings.extend(members.draining());
            findings.extend(members.single_voter());
            findings.extend(voters::check(status));
            findings
                .extend(settings::absent_file(&self.parts.configuration.in_force(), status.permanent_nodes().count()));
            board.set_peers(members.running_peers().map(|peer| (peer.id, &peer.facts)));
            findings.extend(board.silent_peers());
        }

        let changes = self.parts.problems.finish_round(findings);
        board.publish(&self.parts.problems);
        log(&changes);
        for (event, problem) in self.announcer.events(&changes, is_reporter) {
            services.hooks.send_event(event, &serde_json::json!(problem));
        }
        // An edge sends its own events, but its log is hard to reach.
        let edge_changes = board.take_edge_changes();
        if is_reporter {
            log(&edge_changes);
        }
    }
}

fn log(ProblemChanges { started, ended }: &ProblemChanges) {
    for problem in ended {
        info!(code = problem.code, "problem ended: {}", problem.headline());
    }
    for problem in started {
        match problem.severity {
            ProblemSeverity::Error => error!(code = problem.code, "problem started: {problem}"),
            ProblemSeverity::Warning => warn!(code = problem.code, "problem started: {problem}"),
            ProblemSeverity::Note => info!(code = problem.code, "problem started: {problem}"),
        }
    }
}
