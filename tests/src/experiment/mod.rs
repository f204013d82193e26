//! Measures how faults in a cluster affect continuous readers on every protocol.
//!
//! An [`Experiment`] has several runs. Each has a publisher, an optional standby and [`Reader`]s. It injects a fault,
//! waits for the readers to recover, and adds their results to the [`Report`]. All runs share one path, so effects on
//! timestamps and sequence numbers accumulate.

mod fragment;
mod reader;
mod report;

use std::fmt;
use std::time::{Duration, Instant};

pub use self::reader::{Protocol, Reader};
pub use self::report::Report;
use crate::cluster::{Cluster, Setup};
pub use crate::continuity::Continuity;
use crate::hls::Contents;
use crate::numbered::NumberedPublisher;
use crate::publisher::Refused;
use crate::wait;

/// The path has two parts, because RTMP needs an application and a stream name.
pub const PATH: &str = "live/cam";

/// The timeout in seconds for readers to recover.
const SECONDS: u64 = 30;

/// The number of publisher ids. An id is reused only long after its publisher has gone.
const PUBLISHERS: u8 = 120;

/// The interval at which readers are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// An experiment: a cluster, a path, its publishers, and what its readers notice.
#[derive(Debug)]
pub struct Experiment {
    /// The cluster.
    pub cluster: Cluster,
    /// What readers noticed.
    pub report: Report,
    publishers: Vec<PlacedPublisher>,
    contents: Contents,
    who: u8,
    /// The publisher that was most recently made active.
    active: u8,
    run: usize,
}

/// A publisher and its node.
#[derive(Debug)]
pub struct PlacedPublisher {
    /// The node.
    pub at: usize,
    /// Its number.
    pub who: u8,
    numbered: NumberedPublisher,
}

impl Experiment {
    /// Three nodes with all protocols.
    pub fn form(name: &str) -> Self {
        Self::with(name, &["a", "b", "c"].map(Setup::new))
    }

    /// Forms a cluster from these setups, with all protocols enabled.
    pub fn with(name: &str, setups: &[Setup]) -> Self {
        let setups: Vec<Setup> =
            setups.iter().map(|setup| setup.clone().with_all_protocols().with("hlsVariant: lowLatency")).collect();
        Self {
            cluster: Cluster::with_real_timers(&setups),
            report: Report::new(name),
            publishers: Vec::new(),
            contents: Contents::default(),
            who: 0,
            active: 0,
            run: 0,
        }
    }

    /// The node indices, starting with the leader.
    pub fn roles(&self) -> Vec<usize> {
        let (leader, nodes) = (self.cluster.leader(), self.cluster.nodes.len());
        (0..nodes).map(|step| (leader + step) % nodes).collect()
    }

    /// Moves the path's publisher to this node and returns its id.
    pub fn publish_at(&mut self, at: usize) -> u8 {
        self.publishers.retain(|publisher| publisher.numbered.is_connected());
        let name = self.cluster.nodes[at].name.clone();
        let there = self.publishers.iter().position(|publisher| publisher.at == at);
        if let Some(there) = there.filter(|_| self.cluster.owner_of(PATH) == Some(at)) {
            // Drop earlier standbys, which would otherwise take over.
            let kept = self.publishers.swap_remove(there);
            let who = kept.who;
            self.publishers = vec![kept];
            self.active = who;
            return who;
        }
        let next = self.publish(at, PATH);
        let who = next.who;
        self.publishers = vec![next];
        self.active = who;
        self.cluster.wait_owner(PATH, Some(&name));
        who
    }

    /// Connects a new publisher, like an encoder that reconnects, and returns its id.
    pub fn reconnect_to(&mut self, at: usize) -> u8 {
        let next = self.publish(at, PATH);
        let who = next.who;
        self.publishers.push(next);
        self.active = who;
        who
    }

    /// Starts a standby on this node, waits until all nodes know of it, and returns its id.
    pub fn stand_by_at(&mut self, at: usize) -> u8 {
        let next = self.publish(at, &format!("{PATH}?standby=1"));
        let who = next.who;
        self.publishers.push(next);
        self.cluster.wait_standby(PATH, at);
        who
    }

    /// Disconnects a publisher.
    pub fn hang_up(&mut self, who: u8) {
        self.publishers.retain(|publisher| publisher.who != who);
    }

    /// Whether this publisher is still connected.
    pub fn is_connected(&self, who: u8) -> bool {
        self.publishers.iter().any(|publisher| publisher.who == who && publisher.numbered.is_connected())
    }

    /// Retries while the cluster is unavailable.
    fn publish(&mut self, at: usize, path: &str) -> PlacedPublisher {
        self.who = self.who % PUBLISHERS + 1;
        let (who, server) = (self.who, self.cluster.nodes[at].rtsp_address());
        let numbered = wait::until(format!("{path} to be published"), SECONDS, || {
            match NumberedPublisher::start(server, path, who) {
                Ok(numbered) => Some(numbered),
                // It is about to start, or the cluster has no quorum yet.
                Err(Refused::Status(503) | Refused::Io(_)) => None,
                Err(error) => self.cluster.fail(&format!("{path}: {error:?}")),
            }
        });
        PlacedPublisher { at, who, numbered }
    }

    /// Starts a reader for each protocol on each node, and waits until all receive media.
    pub fn readers_at(&self, nodes: &[usize]) -> Vec<Reader> {
        self.read_at(nodes, false)
    }

    /// Like [`Self::readers_at`], for a node that will be partitioned. HLS gaps are allowed.
    pub fn readers_cut_off_at(&self, at: usize) -> Vec<Reader> {
        self.read_at(&[at], true)
    }

    fn read_at(&self, nodes: &[usize], cut_off: bool) -> Vec<Reader> {
        let readers: Vec<Reader> = nodes
            .iter()
            .flat_map(|at| Protocol::ALL.map(|protocol| (&self.cluster.nodes[*at], protocol)))
            .map(|(node, protocol)| Reader::start(node, protocol, PATH, &self.contents, cut_off))
            .collect();
        let what = fmt::from_fn(|f| write!(f, "readers to begin: {:#?}", ReaderSummary(&readers)));
        wait::until(what, SECONDS, || {
            // HLS viewers may start with media from an earlier publisher.
            let has_begun = |reader: &Reader| {
                reader.reads_from() == Some(self.active) && reader.verdict().units >= reader.protocol.units()
            };
            let is_done = |reader: &Reader| has_begun(reader) || reader.ended().is_some();
            readers.iter().all(is_done).then_some(())
        });
        readers
    }

    /// The next run's number, or `None` once there are enough runs and the median is conclusive.
    pub fn next_run(&self, wanted: usize, median_max: Duration) -> Option<usize> {
        (self.run < wanted || self.report.is_in_doubt(median_max)).then_some(self.run)
    }

    /// Starts a run, resetting the readers' results.
    pub fn begin(&mut self, readers: &[Reader]) {
        self.run += 1;
        readers.iter().for_each(Reader::mark);
    }

    /// Waits until each reader has units from the last publisher in `changes`, or any new units if `changes` is empty.
    pub fn wait_for(&mut self, readers: &[Reader], changes: &[u8]) {
        let before: Vec<usize> = readers.iter().map(|reader| reader.verdict().units).collect();
        let is_done = |(reader, before): &(&Reader, &usize)| {
            let verdict = reader.verdict();
            match changes.last() {
                Some(last) => {
                    verdict.changes.last() == Some(last) && verdict.units_since_change >= reader.protocol.units()
                }
                None => verdict.units - *before >= reader.protocol.units(),
            }
        };
        let limit = Instant::now() + Duration::from_secs(SECONDS);
        let waiting = || readers.iter().zip(&before).filter(|both| both.0.ended().is_none() && !is_done(both));
        while waiting().next().is_some() && Instant::now() < limit {
            std::thread::sleep(POLL_INTERVAL);
        }
        for (reader, _) in waiting() {
            let verdict = reader.verdict();
            let what = format!("{} at {} still waits: {verdict:?}", reader.protocol, reader.node);
            self.report.broken(format!("run {}, {what}", self.run));
        }
    }

    /// Checks that the readers saw these publishers in order, stops them and adds their results to the report.
    pub fn end(&mut self, readers: Vec<Reader>, changes: &[u8]) {
        self.wait_for(&readers, changes);
        for reader in &readers {
            self.report.add(reader.protocol, &reader.verdict());
        }
        self.end_alone(readers, changes);
    }

    /// Like [`Self::end`], but checks only for violations and ignores gaps.
    pub fn end_alone(&mut self, readers: Vec<Reader>, changes: &[u8]) {
        self.wait_for(&readers, changes);
        let run = self.run;
        let mut is_broken = false;
        for reader in readers {
            let (verdict, ended) = (reader.verdict(), reader.ended());
            let mut broken = verdict.broken.clone();
            broken.extend(ended.map(|why| format!("cut off: {why}")));
            if verdict.changes != changes {
                broken.push(format!("publishers {:?}, not {changes:?}", verdict.changes));
            }
            for what in broken {
                is_broken = true;
                self.report.broken(format!("run {run}, {} at {}: {what}", reader.protocol, reader.node));
            }
            reader.stop();
        }
        if is_broken {
            self.cluster.keep_logs(&format!("run{run}"));
        }
    }
}

/// Formats the readers' states for failure messages.
struct ReaderSummary<'a>(&'a [Reader]);

impl fmt::Debug for ReaderSummary<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let each = self.0.iter().map(|reader| {
            (format!("{} at {}", reader.protocol, reader.node), (reader.verdict().units, reader.ended()))
        });
        f.debug_map().entries(each).finish()
    }
}
