//! Merges the nodes' reports into one view of the cluster.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use weft_config::Config;
use weft_proto::id::PathName;
use weft_recording::problems::RecordingProblem;

use super::PathOwners;
use super::assets::ConsoleAddress;
use super::meter::{HISTORY_POINTS, HISTORY_STEP, MediaLoad};
use super::report::{LinkSummary, NodeReport, PathSummary, SessionSummary};
use crate::api::StatusView;
use crate::api::camera_state::{StreamFacts, camera_state};
use crate::problems::{ProblemCode, ProblemEntry};

/// Loads by node label.
pub(super) type NodeLoads = BTreeMap<String, MediaLoad>;

/// The cluster's loads, links, paths and sessions.
#[derive(Default)]
pub(super) struct Inventory {
    pub(super) consoles: BTreeMap<String, ConsoleAddress>,
    /// The load of each reporting node.
    pub(super) loads: NodeLoads,
    /// Oldest first.
    pub(super) history: Vec<NodeLoads>,
    pub(super) links: Vec<LinkSummary>,
    /// Sorted by name.
    pub(super) paths: Vec<PathSummary>,
    /// Oldest first, so that a new session does not move the row under the pointer.
    pub(super) sessions: Vec<Arc<SessionSummary>>,
    /// The problems with recordings.
    pub(super) recording_problems: Vec<RecordingProblem>,
    /// The list of problems.
    pub(super) problems: Vec<ProblemEntry>,
    /// Whether sessions were requested.
    pub(super) has_sessions: bool,
    pub(super) omitted: usize,
}

/// The last report of each node. Times are this node's uptime, so the clocks of others do not matter.
#[derive(Default)]
pub(super) struct ReportCache {
    reports: BTreeMap<String, (Duration, NodeReport)>,
    /// Keyed by step number. A node's points are kept after it dies.
    history: BTreeMap<i64, NodeLoads>,
}

/// How long a report stays valid, so that one late response does not empty the lists.
const REPORT_LIFETIME: Duration = Duration::from_secs(4);

/// Larger clusters show only links with active relays, because there would be thousands of pairs.
const FULL_MESH_NODES_MAX: usize = 12;

impl ReportCache {
    pub(super) fn update(
        &mut self,
        reports: impl Iterator<Item = (String, NodeReport)>,
        status: &StatusView,
        now: Duration,
    ) {
        self.expire_history(now);
        for (node, mut report) in reports {
            if let Some((_, before)) = self.reports.get(&node) {
                smooth_loss(&mut report.links, &before.links);
            }
            self.add_history(&node, &report.history, now);
            self.reports.insert(node, (now, report));
        }
        let is_up = |name: &str| status.nodes.iter().any(|node| node.name == name && node.state != "down");
        self.reports.retain(|node, (at, _)| *at == now || is_up(node) && now < *at + REPORT_LIFETIME);
    }

    /// Adds a node's latest points, oldest first, where the history lacks them.
    pub(super) fn add_history(&mut self, node: &str, points: &[MediaLoad], now: Duration) {
        for (step, load) in chart_steps(now).rev().zip(points.iter().rev()) {
            self.history.entry(step).or_default().entry(node.to_owned()).or_insert(*load);
        }
    }

    /// Drops the points that are too old for a chart.
    pub(super) fn expire_history(&mut self, now: Duration) {
        self.history.retain(|step, _| chart_steps(now).contains(step));
    }

    /// Frees everything except the history.
    pub(super) fn forget_reports(&mut self) {
        self.reports.clear();
    }

    /// Merges the reports. Paths that no report mentions are added from `owners` and `configured`.
    pub(super) fn merge(&self, owners: &PathOwners, configured: Vec<String>) -> Inventory {
        let mut all = Inventory { history: self.history.values().cloned().collect(), ..Inventory::default() };
        let mut paths = BTreeMap::<String, PathSummary>::new();
        let is_shown = |link: &&LinkSummary| link.paths > 0 || self.reports.len() <= FULL_MESH_NODES_MAX;
        for (node, (_, report)) in &self.reports {
            all.loads.insert(node.clone(), report.load);
            all.consoles.extend(report.console.clone().map(|address| (node.clone(), address)));
            all.links.extend(report.links.iter().filter(is_shown).cloned());
            all.sessions.extend(report.sessions.iter().cloned());
            all.recording_problems.extend(report.problems.iter().cloned());
            all.omitted = all.omitted.saturating_add(report.omitted);
            for part in &report.paths {
                paths
                    .entry(part.name.clone())
                    .and_modify(|path| add(path, part.clone()))
                    .or_insert_with(|| part.clone());
            }
        }
        let bare = |name: &String, state: &str| PathSummary {
            name: name.clone(),
            state: state.into(),
            ..PathSummary::default()
        };
        // A node whose readers wait for a publisher names itself as the owner.
        paths.values_mut().filter(|path| path.state == "waiting").for_each(|path| path.node.clear());
        for (name, owner) in owners {
            // A path that has just started is not yet in its owner's report.
            let is_complete = self.reports.get(&*owner.node).is_some_and(|(_, report)| report.omitted == 0);
            let state = if is_complete { "idle" } else { "unknown" };
            let path = paths.entry(name.to_string()).or_insert_with_key(|name| bare(name, state));
            path.pulled = owner.is_pulled;
            if path.node.is_empty() {
                path.node = owner.node.to_string();
            }
        }
        for name in configured {
            paths.entry(name).or_insert_with_key(|name| bare(name, "idle"));
        }
        all.paths = paths.into_values().collect();
        merge_sessions(&mut all.sessions);
        all.sessions.sort_by(|a, b| (&a.created, &a.id).cmp(&(&b.created, &b.id)));
        all
    }
}

impl Inventory {
    /// Gives the paths of absent nodes the state that those nodes cannot report.
    pub(super) fn mark_dark_paths(&mut self, problems: &[ProblemEntry]) {
        for problem in problems {
            for name in &problem.paths {
                if let Some(path) = self.path_without_stream(name) {
                    path.state = "failing".to_owned();
                    path.error = Some(problem.what());
                }
            }
            if problem.code == ProblemCode::NotRecorded.name() {
                for name in &problem.subject.names {
                    if let Some(path) = self.path_without_stream(name) {
                        path.record = "stopped".to_owned();
                    }
                }
            }
        }
    }

    /// Completes the reported states with what the configuration says.
    pub(super) fn settle_states(&mut self, config: &Config) {
        for path in self.paths.iter_mut().filter(|path| path.state != "unknown") {
            let stream = StreamFacts { is_online: path.state == "live", is_failing: path.state == "failing" };
            let found = PathName::new(&path.name).ok().and_then(|name| config.path(&name).map(|(_, found)| found));
            camera_state(found, stream).clone_into(&mut path.state);
        }
    }

    fn path_without_stream(&mut self, name: &str) -> Option<&mut PathSummary> {
        let index = self.paths.binary_search_by(|path| path.name.as_str().cmp(name)).ok()?;
        Some(&mut self.paths[index]).filter(|path| path.state != "live")
    }
}

/// The numbers of the steps that a chart shows at this time.
fn chart_steps(now: Duration) -> RangeInclusive<i64> {
    let step = now.div_duration_f64(HISTORY_STEP) as i64;
    step + 1 - HISTORY_POINTS as i64..=step
}

/// Keeps the oldest entry of a session that several nodes serve, with the bytes that all of them sent.
fn merge_sessions(sessions: &mut Vec<Arc<SessionSummary>>) {
    sessions.sort_by(|a, b| (&a.id, &a.created).cmp(&(&b.id, &b.created)));
    sessions.dedup_by(|later, first| {
        let is_same = later.id == first.id;
        if is_same {
            Arc::make_mut(first).outbound_bytes = first.outbound_bytes.saturating_add(later.outbound_bytes);
        }
        is_same
    });
}

/// Averages loss over about five reports. A low-bitrate stream has no loss in most seconds, so its link would flicker.
fn smooth_loss(links: &mut [LinkSummary], before: &[LinkSummary]) {
    for link in links {
        let old = before.iter().find(|old| old.to == link.to).and_then(|old| old.loss_percent);
        link.loss_percent = link.loss_percent.map(|new| 0.2 * new + 0.8 * old.unwrap_or(new));
    }
}

/// Merges another node's view of a path. The view with the most information about the publisher takes precedence.
fn add(path: &mut PathSummary, mut part: PathSummary) {
    let rank = |path: &PathSummary| ["waiting", "failing", "live"].iter().position(|state| *state == path.state);
    if rank(&part) > rank(path) {
        std::mem::swap(path, &mut part);
    }
    path.load = [path.load, part.load].into_iter().sum();
    path.readers.extend(part.readers);
    path.relays.extend(part.relays);
    path.standbys.extend(part.standbys);
    path.seamless = path.seamless.or(part.seamless);
    path.takeover_reason = path.takeover_reason.take().or(part.takeover_reason);
    part.converted.into_iter().for_each(|(codec, readers)| *path.converted.entry(codec).or_default() += readers);
    part.renditions.into_iter().for_each(|(name, readers)| *path.renditions.entry(name).or_default() += readers);
    path.transcoders.extend(part.transcoders);
}
