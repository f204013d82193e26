//! Chooses the node that pulls a source with `sourceStandby` a second time.
//!
//! Every node applies the same rule to the replicated state. A registered standby stays. While there is none, the
//! candidates take turns, so that one that cannot reach the camera does not hold up the others.

mod connector;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tokio_util::sync::DropGuard;
use tracing::warn;
use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_cluster::membership::{Cluster, OwnershipHistory};
use weft_cluster::ownership::NodeId;
use weft_cluster::task::spawn_local;
use weft_cluster::{Backoff, Fabric};
use weft_config::Config;
use weft_config::policy::ConfigPolicy;
use weft_proto::id::PathName;

use self::connector::StandbyConnector;
use super::problems::SharedFindings;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// How long a candidate has to connect and to get a keyframe.
const TURN: Duration = Duration::from_secs(25);

/// The pause after the standby has displaced the owner's connection. It doubles each time, because every attempt interrupts
/// the stream.
const DISPLACEMENT_BACKOFF: Backoff = Backoff::new(Duration::from_secs(120), Duration::from_secs(4 * 3600));

/// This node's part in the standbys of all sources.
struct StandbySources {
    connector: StandbyConnector,
    /// The configuration from which `sources` was listed.
    config: Option<Arc<Config>>,
    sources: BTreeMap<PathName, StandbySource>,
}

#[derive(Default)]
struct StandbySource {
    missing_since: Option<Instant>,
    /// Set while this node is the standby. Dropping it disconnects from the source.
    attempt: Option<DropGuard>,
    /// Set by an attempt, perhaps after it has ended.
    has_displaced: Rc<Cell<bool>>,
    /// When this node's connection last displaced the owner's, and the pause after that.
    displaced: Option<(Instant, Backoff)>,
}

/// Starts the task on this thread, and returns the problems that it finds.
pub(super) fn start(
    cluster: Cluster,
    fabric: Fabric,
    history: Arc<OwnershipHistory>,
    policy: Arc<ConfigPolicy>,
) -> SharedFindings {
    let findings = SharedFindings::default();
    if cluster.identity().is_some() {
        let findings = findings.clone();
        let connector = StandbyConnector { cluster, fabric, history };
        let mut sources = StandbySources { connector, config: None, sources: BTreeMap::new() };
        spawn_local(async move {
            loop {
                sleep(CHECK_INTERVAL).await;
                sources.configure(policy.config.load_full());
                findings.set(sources.check(Instant::now()));
            }
        });
    }
    findings
}

impl StandbySources {
    fn configure(&mut self, config: Arc<Config>) {
        if self.config.as_ref().is_some_and(|known| Arc::ptr_eq(known, &config)) {
            return;
        }
        let has_standby = |path: &&PathName| {
            config.path(path).and_then(|(_, found)| found.pulled()).is_some_and(|source| source.has_standby)
        };
        let mut known = std::mem::take(&mut self.sources);
        for path in config.paths.always_placed().iter().filter(has_standby) {
            self.sources.insert(path.clone(), known.remove(path).unwrap_or_default());
        }
        self.config = Some(config);
    }

    fn check(&mut self, now: Instant) -> Vec<ProblemFinding> {
        let Self { connector, sources, .. } = self;
        let StandbyConnector { cluster, fabric, .. } = &*connector;
        let mut findings = Vec::new();
        for (path, source) in sources {
            let state = cluster.state().read();
            let Some(record) = state.paths().get(path) else { continue };
            let Some(owner) = record.owner_node() else { continue };
            let registered = record.standbys.first().map(|standby| standby.claim.node);
            let candidates = cluster.standby_candidates(&state, path, owner);
            drop(state);

            source.note_displacement(path, now);
            let chosen = source.choose(registered, &candidates, now);
            // A standby that takes over keeps its connection until the source is assigned to this node.
            let is_taking_over = owner == cluster.id() && !fabric.is_assigned(path);
            if chosen == Some(cluster.id()) && !source.is_paused(now) {
                source.attempt.get_or_insert_with(|| connector.connect(path.clone(), source.has_displaced.clone()));
            } else if !is_taking_over {
                source.attempt = None;
            }

            if registered.is_none() && source.is_paused(now) {
                findings.push(displaces(path));
            } else if registered.is_none() && fabric.is_online_here(path) {
                findings.push(missing(path, candidates.is_empty()));
            }
        }
        findings
    }
}

impl StandbySource {
    /// Returns the node that should be the standby now.
    fn choose(&mut self, registered: Option<NodeId>, candidates: &[NodeId], now: Instant) -> Option<NodeId> {
        if registered.is_some_and(|node| candidates.contains(&node)) {
            self.missing_since = None;
            return registered;
        }
        let turn = (now - *self.missing_since.get_or_insert(now)).as_secs() / TURN.as_secs();
        Some(candidates[(turn as usize).checked_rem(candidates.len())?])
    }

    fn note_displacement(&mut self, path: &PathName, now: Instant) {
        if self.has_displaced.take() && !self.is_paused(now) {
            let mut backoff = self.displaced.take().map_or(DISPLACEMENT_BACKOFF, |(_, backoff)| backoff);
            let pause = backoff.next_delay();
            warn!(%path, ?pause, "the source dropped the owner's connection for that of the standby, which backs off");
            self.displaced = Some((now, backoff));
        }
    }

    fn is_paused(&self, now: Instant) -> bool {
        self.displaced.as_ref().is_some_and(|(at, backoff)| now - *at < backoff.last_delay())
    }
}

fn missing(path: &PathName, lacks_nodes: bool) -> ProblemFinding {
    let (cause, remedy) = if lacks_nodes {
        ("no other node is up and may pull it", "start one, or widen `sourceNodes` and `sourceZone`")
    } else {
        (
            "no other node gets its stream",
            "look for the path in their logs: the camera must be within their reach, and allow two connections",
        )
    };
    ProblemFinding::new(ProblemCode::StandbyMissing, SubjectKind::Path, path.as_str(), cause, remedy)
}

fn displaces(path: &PathName) -> ProblemFinding {
    let cause = "the camera dropped its first connection when the standby connected";
    let remedy = "allow more connections on the camera, or replace `sourceStandby` with `sourceExclusive`";
    let finding = ProblemFinding::new(ProblemCode::StandbyMissing, SubjectKind::Path, path.as_str(), cause, remedy);
    ProblemFinding { delay: Duration::ZERO, ..finding }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn candidates_take_turns_until_one_registers() {
        let [a, b] = [NodeId(1), NodeId(2)];
        let begun = Instant::now();
        let mut source = StandbySource::default();
        let mut choose =
            |registered, candidates: &[_], turns| source.choose(registered, candidates, begun + TURN * turns);
        assert_eq!([0, 1, 2].map(|turns| choose(None, &[a, b], turns)), [Some(a), Some(b), Some(a)]);
        assert_eq!([3, 4].map(|turns| choose(Some(b), &[a, b], turns)), [Some(b); 2]);
        assert_eq!(choose(Some(b), &[a], 5), Some(a), "the standby's node is being drained");
        assert_eq!(choose(None, &[], 6), None);
    }
}
