//! Clusters of real processes on loopback, which tests can kill, stop, wipe and partition.
//!
//! A monitor checks two invariants in the nodes' logs: no two nodes own a path in the same epoch, and no node returns to
//! an older epoch. A violation fails the test when it ends.

mod invariants;
mod node;
pub(crate) mod shifted_clock;
mod timers;

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tempfile::TempDir;

use self::invariants::InvariantMonitor;
pub use self::node::{Node, Setup};
pub use self::timers::Timers;
use crate::mock::MockServer;
use crate::numbered::NumberedPublisher;
use crate::publisher::{Publisher, Refused};
use crate::{assert_timing, failure, launcher, tools, wait};

/// A cluster. Its processes are killed on drop.
#[derive(Debug)]
pub struct Cluster {
    /// The nodes, in creation order.
    pub nodes: Vec<Node>,
    timers: Timers,
    monitor: InvariantMonitor,
    folder: TempDir,
}

/// The timeout in seconds for forming a cluster or reaching a state.
const SECONDS: u64 = 30;

/// The polling interval for timed waits.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

impl Cluster {
    /// Starts nodes with these labels, a shared secret and [patient timers](Timers::Patient), and waits until all are up.
    pub fn form(names: &[&str]) -> Self {
        Self::with(&Setup::named(names))
    }

    /// Like [`Self::form`], with per-node settings.
    pub fn with(setups: &[Setup]) -> Self {
        Self::timed(Timers::Patient, setups)
    }

    /// Like [`Self::form`], with the [real timers](Timers::Real).
    pub fn form_with_real_timers(names: &[&str]) -> Self {
        Self::with_real_timers(&Setup::named(names))
    }

    /// Like [`Self::with`], with the [real timers](Timers::Real).
    pub fn with_real_timers(setups: &[Setup]) -> Self {
        Self::timed(Timers::Real, setups)
    }

    /// Like [`Self::with`], with these timers.
    pub fn timed(timers: Timers, setups: &[Setup]) -> Self {
        let mut cluster = launcher::with_free_ports(|| {
            let mut cluster = Self::begin(timers, setups);
            cluster.wait_started().map(|()| cluster)
        });
        cluster.wait_formed();
        cluster
    }

    /// Starts nodes with a shared secret, without waiting for them.
    pub fn begin(timers: Timers, setups: &[Setup]) -> Self {
        let mut cluster = Self::configure(timers, setups);
        cluster.nodes.iter_mut().for_each(Node::start);
        cluster
    }

    /// Like [`Self::begin`], without starting them.
    pub fn configure(timers: Timers, setups: &[Setup]) -> Self {
        let folder = TempDir::new().expect("make a temporary folder");
        fs::write(folder.path().join("secret"), "a secret of thirty-two characters").expect("write a secret");
        let monitor = InvariantMonitor::default();
        let mut nodes: Vec<Node> =
            setups.iter().map(|setup| Node::new(setup, timers, folder.path(), &monitor)).collect();
        let peers: Vec<String> = nodes.iter().map(Node::peer).collect();
        for node in &mut nodes {
            node.bootstrap(&peers);
        }
        Self { nodes, timers, monitor, folder }
    }

    /// The file with the secret that its nodes share.
    pub fn secret_file(&self) -> PathBuf {
        self.folder.path().join("secret")
    }

    /// Waits until all nodes respond, or returns the log of one that has exited.
    fn wait_started(&mut self) -> Result<(), String> {
        wait::until("the nodes' APIs", SECONDS, || {
            if let Some(log) = self.nodes.iter_mut().find_map(Node::ended) {
                return Some(Err(log));
            }
            // Nodes that are waiting for peers also respond, but have not opened all their ports yet.
            self.nodes.iter().all(|node| node.status().is_some()).then_some(Ok(()))
        })
    }

    /// Kills all nodes and starts them at other addresses, which only their new configuration files name.
    pub fn move_all(&mut self) {
        for node in &mut self.nodes {
            node.kill();
            node.change_mesh_port();
        }
        let peers: Vec<String> = self.nodes.iter().map(Node::peer).collect();
        for node in &mut self.nodes {
            node.bootstrap(&peers);
            node.start();
        }
    }

    /// Adds a stopped node without the secret. Start it with a join token.
    pub fn add(&mut self, setup: &Setup) -> usize {
        self.nodes.push(Node::new(setup, self.timers, self.folder.path(), &self.monitor));
        self.nodes.len() - 1
    }

    /// Adds a stopped pool node. It joins with the secret, unless it is started with a token.
    pub fn add_pool_node(&mut self, setup: Setup) -> usize {
        let at = self.add(&setup.with("mode: pool"));
        let peer = self.nodes[0].peer();
        self.nodes[at].bootstrap(&[peer]);
        at
    }

    /// Waits until all running nodes see each other, a leader and the expected number of voters. The founder is briefly
    /// the only voter.
    pub fn wait_formed(&mut self) {
        let running: Vec<String> =
            self.nodes.iter().filter(|node| node.is_running()).map(|node| node.name.clone()).collect();
        self.wait("all nodes to be up", |cluster| {
            cluster.nodes.iter().filter(|node| node.is_running()).all(|node| {
                node.status().is_some_and(|status| {
                    let up = |name: &String| state_of(&status, name) == Some("up");
                    let has_leader = status["quorum"] == true && status["leader"].is_string();
                    let is_configured = node.is_standalone() || status["configuration"]["revision"] != 0;
                    has_leader && is_configured && voters(&status) >= voters_of(running.len()) && running.iter().all(up)
                })
            })
        });
        // During a membership change the old voters still count, and there may be only one. It must stay alive until
        // all nodes have applied the change.
        self.wait("all nodes to apply the same log", |cluster| {
            let running = cluster.nodes.iter().filter(|node| node.is_running());
            let logs: Vec<Option<Value>> = running.map(|node| Some(node.status()?["log"].clone())).collect();
            logs.iter().all(|log| log.as_ref().is_some_and(|log| log[0] == log[1]) && *log == logs[0])
        });
    }

    /// Waits for a condition. On timeout, panics with the logs of all nodes.
    pub fn wait(&self, what: &str, state: impl Fn(&Self) -> bool) {
        self.wait_for(what, |cluster| state(cluster).then_some(()));
    }

    /// Like [`Self::wait`], but returns a value.
    pub fn wait_for<T>(&self, what: &str, state: impl Fn(&Self) -> Option<T>) -> T {
        let what = fmt::from_fn(|f| write!(f, "{what}\n{}", Logs(self)));
        wait::until(what, SECONDS, || state(self))
    }

    /// Polls rapidly for a condition and returns the time elapsed since `since`.
    pub fn measure(&self, what: &str, since: Instant, mut state: impl FnMut(&Self) -> bool) -> Duration {
        let what = fmt::from_fn(|f| write!(f, "{what}\n{}", Logs(self)));
        wait::polling(POLL_INTERVAL, what, SECONDS, || state(self).then_some(()));
        since.elapsed()
    }

    /// Panics with the logs of all nodes.
    pub fn fail(&self, what: &str) -> ! {
        panic!("{what}\n{}", Logs(self));
    }

    /// Waits for a running leader and returns its index.
    pub fn leader(&self) -> usize {
        self.wait_for("a leader", |cluster| {
            let status = cluster.nodes.iter().filter(|node| node.is_running()).find_map(Node::status)?;
            let leader = status["leader"].as_str()?;
            cluster.nodes.iter().position(|node| node.name == leader && node.is_running())
        })
    }

    /// The node that owns a path and its epoch, as this node knows it.
    pub fn owner(&self, at: usize, path: &str) -> Option<(Option<String>, u64)> {
        owner_in(&self.nodes[at].get("/cluster/paths")?, path)
    }

    /// Whether node `at`, which must be running, sees the path as unowned.
    pub fn is_unowned(&self, at: usize, path: &str) -> bool {
        owner_in(&self.nodes[at].ask("/cluster/paths"), path).is_none_or(|(owner, _)| owner.is_none())
    }

    /// The owner of a path, according to the first running node.
    pub fn owner_of(&self, path: &str) -> Option<usize> {
        let node = self.nodes.iter().find(|node| node.is_running())?;
        let (owner, _) = owner_in(&node.ask("/cluster/paths"), path)?;
        self.nodes.iter().position(|node| Some(&node.name) == owner.as_ref())
    }

    /// Waits until a path has an owner and returns its index.
    pub fn wait_owned(&self, path: &str) -> usize {
        self.wait_for(&format!("somebody to own {path}"), |cluster| cluster.owner_of(path))
    }

    /// Waits until a path's owner accepts readers, which is a moment after its claim.
    pub fn wait_readable(&self, path: &str) {
        let route = format!("/v3/paths/get/{path}?local=true");
        let on_owner = |cluster: &Self| cluster.nodes[cluster.owner_of(path)?].get(&route);
        self.wait("a stream", |cluster| on_owner(cluster).is_some_and(|it| it["ready"] == true));
    }

    /// Each node's incarnation, according to a running node. It increases when a node is presumed dead.
    pub fn incarnations(&self) -> BTreeMap<String, u64> {
        let node = self.nodes.iter().find(|node| node.is_running()).expect("a node runs");
        let status = node.ask("/cluster/status");
        let nodes = status["nodes"].as_array().into_iter().flatten();
        nodes.filter_map(|node| Some((node["name"].as_str()?.to_owned(), node["incarnation"].as_u64()?))).collect()
    }

    /// Asserts something that holds only while no healthy node is declared down. If an incarnation has changed since
    /// `before`, as a busy machine can cause, this is a timing failure.
    pub fn assert_if_undisturbed(&self, before: &BTreeMap<String, u64>, holds: bool, what: &str) {
        if !holds {
            let now = self.incarnations();
            let is_undisturbed = before.iter().all(|(name, incarnation)| now.get(name) == Some(incarnation));
            assert_timing!(is_undisturbed, "a healthy node was declared down ({before:?}, now {now:?}): {what}");
            self.fail(what);
        }
    }

    /// Moves a path's source to `node`, sending the request to another node.
    pub fn move_to(&self, node: usize, path: &str) {
        let request = json!({"path": path, "node": self.nodes[node].name});
        let answer = self.nodes[(node + 1) % self.nodes.len()].send("POST", "/cluster/paths/move", &request);
        assert_eq!(answer.status, 200, "{}", answer.body);
    }

    /// Waits until each source has exactly one reader.
    pub fn wait_pulled(&self, server: &MockServer, names: &[String]) {
        self.wait("each source to have one reader", |_| names.iter().all(|name| server.readers(name) == 1));
    }

    /// Waits until all running nodes agree on the owner, and returns the epoch.
    pub fn wait_owner(&self, path: &str, owner: Option<&str>) -> u64 {
        self.wait_for(&format!("{owner:?} to own {path}"), |cluster| {
            let running = cluster.nodes.iter().filter(|node| node.is_running());
            // An unknown path counts as unowned. A missing response counts as disagreement.
            let owners = running.map(|node| Some(owner_in(&node.get("/cluster/paths")?, path).unwrap_or_default()));
            let owners: Vec<(Option<String>, u64)> = owners.collect::<Option<_>>()?;
            owners.iter().all(|(node, _)| node.as_deref() == owner).then(|| owners[0].1)
        })
    }

    /// Waits until all running nodes know of a standby publisher on node `at`.
    pub fn wait_standby(&self, path: &str, at: usize) {
        let name = &self.nodes[at].name;
        self.wait("the standby to be registered", |cluster| {
            cluster.nodes.iter().filter(|node| node.is_running()).all(|node| {
                let paths = node.get("/cluster/paths").unwrap_or_default();
                let found = paths.as_array().into_iter().flatten().find(|one| one["name"] == path);
                found.is_some_and(|one| one["standbys"].as_array().is_some_and(|all| all.iter().any(|one| one == name)))
            })
        });
    }

    /// Publishes numbered frames, retrying while the cluster is unavailable. `path` may have a query.
    pub fn publish_numbered(&self, at: usize, path: &str, who: u8) -> NumberedPublisher {
        let server = self.nodes[at].rtsp_address();
        wait::until(format!("{path} to be published"), SECONDS, || match NumberedPublisher::start(server, path, who) {
            Ok(publisher) => Some(publisher),
            Err(Refused::Status(503)) => None,
            Err(error) => self.fail(&format!("{path}: {error:?}")),
        })
    }

    /// Publishes to a node, retrying while it starts or the cluster is unavailable.
    pub fn publish(&self, at: usize, path: &str) -> Publisher {
        let what = fmt::from_fn(|f| write!(f, "{path} to be published\n{}", Logs(self)));
        wait::until(what, SECONDS, || match self.try_publish(at, path) {
            Ok(publisher) => Some(publisher),
            Err(Refused::Status(503)) => None,
            // It is about to start.
            Err(Refused::Io(error)) if error.kind() == ErrorKind::ConnectionRefused => None,
            Err(error) => panic!("{path}: {error:?}\n{}", Logs(self)),
        })
    }

    /// Makes one attempt to publish to a node.
    pub fn try_publish(&self, at: usize, path: &str) -> Result<Publisher, Refused> {
        let node = &self.nodes[at];
        node.inside(|| Publisher::start(node.rtsp_address(), path))
    }

    /// Whether node `by` sees node `of` in this state (`up` or `down`).
    pub fn sees(&self, by: usize, of: usize, state: &str) -> bool {
        let status = self.nodes[by].status();
        status.is_some_and(|status| state_of(&status, &self.nodes[of].name) == Some(state))
    }

    /// The owner of a path in this epoch, as the nodes have logged it.
    pub fn logged_owner(&self, path: &str, epoch: u64) -> Option<String> {
        self.monitor.owner(path, epoch)
    }

    /// Announces that a backup will be restored while other nodes run.
    pub fn expect_restore(&self) {
        self.monitor.expect_restore();
    }

    /// Fails if an invariant was violated. Also runs on drop.
    pub fn check(&self) {
        let seen = self.monitor.violations();
        if !seen.is_empty() {
            failure::fatal(&format!("{}\n{}", seen.join("\n"), Logs(self)));
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let running = self.nodes.iter().filter(|node| node.is_running() && !std::thread::panicking());
        running.filter_map(|node| node.get("/cluster/paths")).for_each(|paths| self.monitor.add_paths(&paths));
        if std::thread::panicking() || self.nodes.iter().any(|node| failure::find_panic(&node.log()).is_some()) {
            self.keep_logs("");
        }
        self.check();
    }
}

impl Cluster {
    /// Saves the nodes' logs under the target folder, in the test's folder or its subfolder `within`.
    #[expect(clippy::print_stdout, reason = "a test says where to look")]
    pub fn keep_logs(&self, within: &str) {
        let thread = std::thread::current();
        let folder = tools::target().join("failed").join(thread.name().unwrap_or("test")).join(within);
        let kept = fs::create_dir_all(&folder).and_then(|()| {
            self.nodes.iter().try_for_each(|node| fs::write(folder.join(format!("{}.log", node.name)), node.log()))
        });
        // The test may already be panicking, so only print the result.
        println!("logs of the nodes: {} ({kept:?})", folder.display());
    }
}

/// Finds a path's owner and epoch in a `/cluster/paths` response.
fn owner_in(paths: &Value, path: &str) -> Option<(Option<String>, u64)> {
    let found = paths.as_array()?.iter().find(|one| one["name"] == path)?;
    let epoch = found["epoch"].as_str()?.parse().ok()?;
    Some((found["node"].as_str().map(str::to_owned), epoch))
}

/// An odd number, at most five.
fn voters_of(nodes: usize) -> usize {
    nodes.min(5).saturating_sub(1) / 2 * 2 + 1
}

fn voters(status: &Value) -> usize {
    let nodes = status["nodes"].as_array().map_or(&[][..], Vec::as_slice);
    nodes.iter().filter(|node| node["role"] != "learner").count()
}

/// Finds a node's state in a status response.
pub fn state_of<'a>(status: &'a Value, name: &str) -> Option<&'a str> {
    status["nodes"].as_array()?.iter().find(|node| node["name"] == name)?["state"].as_str()
}

/// Displays the tail of each node's log.
struct Logs<'a>(&'a Cluster);

impl fmt::Display for Logs<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for node in &self.0.nodes {
            let log = node.log();
            let lines: Vec<&str> = log.lines().collect();
            let from = lines.len().saturating_sub(60);
            writeln!(f, "--- {}:\n{}", node.name, lines[from..].join("\n"))?;
        }
        Ok(())
    }
}
