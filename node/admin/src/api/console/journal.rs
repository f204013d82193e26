//! The console's event log, derived by comparing successive views of the cluster. It is kept in memory only.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use serde::Serialize;
use utoipa::ToSchema;
use weft_base::clock::from_unix_micros;
use weft_config::EffectiveConfig;
use weft_problems::ProblemSeverity;
use weft_recording::problems::ProblemChange;

use self::EventLevel::{Error, Info, Notice, Warning};
use super::{ConsoleSource, PathOwners};
use crate::api::{NodeView, StatusView, Timestamp};

/// An entry of the event log.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub(super) struct ClusterEvent {
    /// A sequence number that restarts with this node.
    id: u64,
    time: Timestamp,
    level: EventLevel,
    pub(super) text: String,
    /// Its cause or consequence; may be empty.
    pub(super) detail: String,
    /// The nodes involved.
    #[serde(skip)]
    pub(super) nodes: Vec<String>,
    /// The paths involved, up to [`EVENT_PATHS_MAX`].
    #[serde(skip)]
    pub(super) paths: Arc<[String]>,
}

/// The severity of an event. `info` is for paths that start and stop.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
enum EventLevel {
    Info,
    Notice,
    Warning,
    Error,
}

/// Recent events, and the previous view of the cluster to compare against.
#[derive(Default)]
pub(super) struct Journal {
    events: Vec<ClusterEvent>,
    status: Option<Arc<StatusView>>,
    owners: Arc<PathOwners>,
    revision: Option<u64>,
    /// The source of titles.
    pub(super) config: Option<Arc<EffectiveConfig>>,
    /// The views in a row that had no quorum.
    views_without_quorum: u32,
    /// The last known leader; kept during an election.
    leader: Option<String>,
    /// The time of each node's last known change of a problem with recordings.
    problems_seen: BTreeMap<String, u64>,
}

/// How many `info` events are kept, and separately how many others, so that publisher churn cannot evict a failure.
pub(super) const EVENTS_MAX: usize = 100;

/// A quorum counts as lost in this view without one. A leader that hands over, as in a drain, leaves a shorter gap.
const QUORUM_VIEWS: u32 = 4;

/// Maximum number of paths that an event is indexed by.
const EVENT_PATHS_MAX: usize = 256;

impl Journal {
    /// Oldest first.
    pub(super) fn events(&self) -> &[ClusterEvent] {
        &self.events
    }

    pub(super) fn owners(&self) -> Arc<PathOwners> {
        self.owners.clone()
    }

    pub(super) fn observe_cluster(&mut self, status: &Arc<StatusView>, source: &dyn ConsoleSource, now: SystemTime) {
        let Some(before) = self.status.replace(status.clone()) else {
            (self.owners, self.leader) = (Arc::new(source.owners()), status.leader.clone());
            self.views_without_quorum = if status.quorum { 0 } else { QUORUM_VIEWS };
            return self.add_for_node(now, Notice, &status.node, "started", "Its event log begins here.");
        };
        for node in &status.nodes {
            if let Some((level, what, detail)) = member_change(before.nodes.iter().find(|old| old.id == node.id), node)
            {
                self.add_for_node(now, level, &node.name, what, detail);
            }
        }
        for gone in before.nodes.iter().filter(|old| status.nodes.iter().all(|node| node.id != old.id)) {
            self.add_for_node(now, Notice, &gone.name, "was removed", "It is no longer a member.");
        }
        let had_quorum = self.views_without_quorum < QUORUM_VIEWS;
        self.views_without_quorum = if status.quorum { 0 } else { self.views_without_quorum.saturating_add(1) };
        match (had_quorum, self.views_without_quorum < QUORUM_VIEWS) {
            _ if before.nodes.len() <= 1 && self.is_alone() => {}
            (true, false) => self.add_for_node(
                now,
                Error,
                &status.node,
                "lost the quorum",
                "It cannot reach a leader backed by a majority of the voters.",
            ),
            (false, true) => self.add_for_node(now, Notice, &status.node, "has a quorum", "It accepts new publishers."),
            _ => {}
        }
        if self.is_alone() {
            self.leader.clone_from(&status.leader);
        }
        self.observe_leader(status, now);
        // Ownership changes only through log entries.
        if before.log != status.log {
            self.observe_owners(status, source, now);
        }
    }

    /// The events of a lone node avoid the terms of clusters.
    fn is_alone(&self) -> bool {
        self.status.as_ref().is_some_and(|status| status.nodes.len() <= 1)
    }

    /// A path's title, if it has one.
    fn title(&self, path: &str) -> Option<String> {
        self.config.as_ref().map(|config| config.title(path)).filter(|title| !title.is_empty())
    }

    fn name(&self, path: &str) -> String {
        self.title(path).unwrap_or_else(|| path.to_owned())
    }

    fn subject(&self, node: &str) -> String {
        let is_own = self.status.as_ref().is_some_and(|status| status.node == node);
        if is_own && self.is_alone() { "The server".to_owned() } else { format!("Node {node}") }
    }

    pub(super) fn observe_configuration(&mut self, config: &EffectiveConfig, now: SystemTime) {
        if self.revision.replace(config.settings_revision).is_some_and(|before| before != config.settings_revision) {
            let write = &config.document.write;
            let user = write.user.as_ref().map(|user| format!(" by {user}")).unwrap_or_default();
            let place = if self.is_alone() { String::new() } else { format!(" on node {}", write.node) };
            let detail = format!("Revision {}{user}{place}: {}.", config.settings_revision, write.what);
            self.add(now, Notice, "The configuration changed".into(), detail);
        }
    }

    /// Adds the changes of a node's problems that are new. Those of other nodes arrive only while there are viewers.
    pub(super) fn observe_recordings(&mut self, node: &str, changes: &[ProblemChange]) {
        let seen = self.problems_seen.get(node).copied().unwrap_or(0);
        for ProblemChange { at_micros, is_end, problem } in changes.iter().filter(|change| change.at_micros > seen) {
            self.problems_seen.insert(node.to_owned(), *at_micros);
            let is_of_path = matches!(problem.kind.as_str(), "stopped" | "copyMissing");
            let (level, text) = match (problem.severity, is_end) {
                (ProblemSeverity::Note, _) => continue,
                (ProblemSeverity::Error, false) => {
                    (Error, format!("Recording of {} stopped", self.name(&problem.subject)))
                }
                (ProblemSeverity::Error, true) => {
                    (Notice, format!("Recording of {} is no longer stopped", self.name(&problem.subject)))
                }
                (_, false) => (Warning, format!("{} has a problem with recordings", self.subject(node))),
                (_, true) if self.is_alone() => (Notice, "A problem with recordings has ended".to_owned()),
                (_, true) => (Notice, format!("A problem with recordings on node {node} has ended")),
            };
            let detail = format!("{}{}.", if *is_end { "Before, " } else { "" }, problem.message);
            let event = self.add(from_unix_micros(at_micros.cast_signed()), level, text, detail);
            event.nodes.push(node.to_owned());
            event.paths = is_of_path.then(|| problem.subject.clone()).into_iter().collect();
        }
    }

    fn observe_leader(&mut self, status: &StatusView, now: SystemTime) {
        let Some(leader) = status.leader.as_ref().filter(|_| status.leader != self.leader) else { return };
        let previous = self.leader.replace(leader.clone());
        let detail = match status.nodes.iter().find(|node| Some(&node.name) == previous.as_ref()) {
            Some(old) if old.state != "up" => format!("The previous leader, {}, is {}.", old.name, old.state),
            _ => format!("It won the election of term {}.", status.term),
        };
        self.add_for_node(now, Notice, leader, "is the leader", &detail);
    }

    /// Records ownership changes. Paths with the same change share one event.
    fn observe_owners(&mut self, status: &StatusView, source: &dyn ConsoleSource, now: SystemTime) {
        let after = Arc::new(source.owners());
        let before = std::mem::replace(&mut self.owners, after.clone());
        let mut changes = BTreeMap::<_, Vec<String>>::new();
        for path in before.keys().filter(|path| !after.contains_key(*path)).chain(after.keys()) {
            let (old, new) = (before.get(path), after.get(path));
            if old != new {
                let (from, to) = (old.map(|old| &*old.node), new.map(|new| (&*new.node, new.is_pulled)));
                changes.entry((from, to, source.previous_owner(path))).or_default().push(path.to_string());
            }
        }
        for ((from, to, previous), paths) in changes {
            let subject = match paths.as_slice() {
                [one, two] => format!("Paths {} and {}", self.name(one), self.name(two)),
                [one, _, _, ..] => format!("{} and {} other paths", self.name(one), paths.len() - 1),
                one => self.title(&one.concat()).unwrap_or_else(|| format!("Path {}", one.concat())),
            };
            let has_failed = |node: &NodeView| Some(&*node.name) == from && matches!(node.state, "down" | "suspect");
            let (level, text) = match (from, to) {
                (Some(from), Some((to, _))) => (Notice, format!("{subject} moved from {from} to {to}")),
                (None, Some(_)) if self.is_alone() => (Info, format!("{subject} started")),
                (None, Some((to, _))) => (Info, format!("{subject} started on {to}")),
                (_, None) => (Info, format!("{subject} stopped")),
            };
            let detail = match (previous, to) {
                (Some((_, cause)), _) if self.is_alone() => format!("It last stopped because {cause}."),
                (Some((node, cause)), _) if from.is_some() => format!("Node {node} lost ownership because {cause}."),
                (Some((node, cause)), _) => format!("Earlier, node {node} lost ownership because {cause}."),
                (None, Some((_, true))) if self.is_alone() => "The server connects to its source.".into(),
                (None, Some((_, true))) => "The node was assigned the source.".into(),
                (None, Some((_, false))) => "A publisher connected.".into(),
                (None, None) => String::new(),
            };
            let event = self.add(now, if status.nodes.iter().any(has_failed) { Warning } else { level }, text, detail);
            event.nodes = from.into_iter().chain(to.map(|(to, _)| to)).map(str::to_owned).collect();
            event.paths = paths.into_iter().take(EVENT_PATHS_MAX).collect();
        }
    }

    fn add_for_node(&mut self, now: SystemTime, level: EventLevel, node: &str, what: &str, detail: &str) {
        self.add(now, level, format!("{} {what}", self.subject(node)), detail.into()).nodes.push(node.into());
    }

    fn add(&mut self, now: SystemTime, level: EventLevel, text: String, detail: String) -> &mut ClusterEvent {
        let id = self.events.last().map_or(0, |last| last.id + 1);
        let mut alike = (0..self.events.len()).filter(|at| (self.events[*at].level == Info) == (level == Info));
        if let Some(oldest) = alike.nth_back(EVENTS_MAX - 1) {
            self.events.remove(oldest);
        }
        self.events.push_mut(ClusterEvent {
            id,
            time: Timestamp(now),
            level,
            text,
            detail,
            nodes: Vec::new(),
            paths: Arc::default(),
        })
    }
}

/// Describes a member's state change and its cause.
fn member_change(old: Option<&NodeView>, new: &NodeView) -> Option<(EventLevel, &'static str, &'static str)> {
    let Some(old) = old else { return Some((Notice, "joined the cluster", "")) };
    // It is normal for a pool node to go, and its removal is reported.
    if new.role == "pool" {
        return None;
    }
    Some(match (old.state, new.state) {
        ("joined", "up") => (Notice, "is up", ""),
        (_, "up") if old.incarnation != new.incarnation => (Notice, "is back", "It restarted, or regained contact."),
        (before, after) if before == after => return None,
        (_, "suspect") if new.has_stopped => return None,
        (_, "down") if new.has_stopped => (Notice, "stopped", "It was shut down cleanly."),
        (_, "down") => (Error, "is down", "A majority of the voters lost contact with it."),
        (_, "suspect") => (Warning, "is suspected", "Its heartbeats are late, or its connection has closed."),
        (_, "draining") => (Warning, "is draining", "It was asked to drain or stop, and refuses new clients."),
        ("draining", _) => (Notice, "is back in service", "Its drain was cancelled."),
        _ => (Notice, "is responding again", ""),
    })
}
