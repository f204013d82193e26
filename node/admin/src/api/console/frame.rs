//! The data sent to one viewer: the cluster's status and one page of each list. Its size does not grow with the
//! number of paths or sessions.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use weft_config::EffectiveConfig;
use weft_problems::ProblemSeverity;
use weft_recording::problems::RecordingProblem;

use super::LiveState;
use super::assets::{ConsoleAddress, PlayerPort};
use super::inventory::{Inventory, NodeLoads};
use super::journal::ClusterEvent;
use super::meter::MediaLoad;
use super::report::{LinkSummary, PathSummary, SessionSummary};
use crate::api::list::NameSearch;
use crate::api::{StatusView, Timestamp};
use crate::limits::CONSOLE_ROWS_MAX;
use crate::problems::ProblemEntry;

/// A viewer's filters and paging. An empty string matches everything.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct LiveQuery {
    /// The number of rows to return; likewise for `sessions` and `events`.
    pub(super) paths: usize,
    pub(super) sessions: usize,
    pub(super) events: usize,
    pub(super) offset: usize,
    pub(super) search: String,
    pub(super) path: String,
    pub(super) node: String,
    pub(super) sort: String,
    /// Leaves the renditions of other paths out, unless their source fails or they are searched for.
    pub(super) cameras: bool,
}

/// The data of one server-sent event.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct LiveFrame<'a> {
    time: Timestamp,
    /// The viewer, if credentials were verified.
    user: Option<&'a str>,
    status: &'a StatusView,
    /// The configuration's revision.
    revision: u64,
    /// Increases when this node applies any configuration, also an edited file or its own keys.
    applied: u64,
    players: Vec<PlayerPort>,
    /// Where each reporting node serves the console.
    consoles: &'a BTreeMap<String, ConsoleAddress>,
    /// The load of each reporting node.
    #[schema(value_type = std::collections::BTreeMap<String, MediaLoad>)]
    loads: &'a NodeLoads,
    /// The load of the cluster or the selected node: a point every 5 seconds, oldest first.
    history: Vec<MediaLoad>,
    links: &'a [LinkSummary],
    paths: Vec<&'a PathSummary>,
    /// The titles of those that have one.
    titles: BTreeMap<String, String>,
    path_count: usize,
    sessions: Vec<&'a SessionSummary>,
    session_count: usize,
    /// Newest first.
    events: Vec<&'a ClusterEvent>,
    event_count: usize,
    /// The list of problems, the most urgent first.
    problems: &'a [ProblemEntry],
    /// The number of paths in the cluster whose source is failing.
    failing: usize,
    /// The number of paths whose publisher is not being recorded although it should be.
    unrecorded: usize,
    /// The other problems with recordings that somebody should act on, up to 20 of each node.
    recording_problems: Vec<&'a RecordingProblem>,
    /// Paths and sessions that did not fit into their node's report.
    omitted: usize,
}

impl<'a> LiveFrame<'a> {
    /// Returns `None` until the requested data has been collected.
    pub(super) fn of(
        live: &'a LiveState,
        query: &LiveQuery,
        user: Option<&'a str>,
        config: &EffectiveConfig,
    ) -> Option<Self> {
        let inventory = live.inventory.as_deref().filter(|inventory| inventory.has_sessions || query.sessions == 0)?;
        let (paths, path_count) = query.page(query.paths, || {
            let mut paths = query.find_paths(inventory, |path| config.title(path));
            if query.cameras && query.search.is_empty() {
                let renditions = config.rendition_paths();
                paths.retain(|path| path.state == "failing" || !renditions.contains(path.name.as_str()));
            }
            paths
        });
        let titles = paths.iter().map(|path| (path.name.clone(), config.title(&path.name)));
        let (sessions, session_count) = query.page(query.sessions, || query.find_sessions(inventory));
        let (events, event_count) = query.page(query.events, || query.find_events(&live.events));
        let total =
            |loads: &NodeLoads| loads.iter().filter(|(node, _)| passes(&query.node, node)).map(|(_, load)| *load).sum();
        Some(Self {
            time: Timestamp(SystemTime::now()),
            user,
            status: live.status.as_deref()?,
            revision: config.settings_revision,
            applied: live.applied,
            players: PlayerPort::all(&config.config),
            consoles: &inventory.consoles,
            loads: &inventory.loads,
            history: inventory.history.iter().map(total).collect(),
            links: &inventory.links,
            titles: titles.filter(|(_, title)| !title.is_empty()).collect(),
            paths,
            path_count,
            sessions,
            session_count,
            events,
            event_count,
            problems: &inventory.problems,
            failing: inventory.paths.iter().filter(|path| path.state == "failing").count(),
            unrecorded: inventory.paths.iter().filter(|path| path.record == "stopped").count(),
            recording_problems: inventory
                .recording_problems
                .iter()
                .filter(|it| it.severity == ProblemSeverity::Warning)
                .collect(),
            omitted: inventory.omitted,
        })
    }
}

impl LiveQuery {
    /// Returns the requested rows of a list, and its total length.
    pub(super) fn page<T>(&self, rows: usize, find: impl FnOnce() -> Vec<T>) -> (Vec<T>, usize) {
        let all = if rows == 0 { Vec::new() } else { find() };
        let count = all.len();
        (all.into_iter().skip(self.offset).take(rows.min(CONSOLE_ROWS_MAX)).collect(), count)
    }

    pub(super) fn find_paths<'a>(
        &self,
        inventory: &'a Inventory,
        title: impl Fn(&str) -> String,
    ) -> Vec<&'a PathSummary> {
        let search = NameSearch::new(&self.search);
        let is_found = |path: &&PathSummary| {
            passes(&self.path, &path.name)
                && (self.node.is_empty() || path.is_on(&self.node))
                && (search.is_empty() || search.matches_words(path.searched_texts().chain([&title(&path.name)])))
        };
        let mut found: Vec<_> = inventory.paths.iter().filter(is_found).collect();
        match self.sort.as_str() {
            "readers" => found.sort_by_key(|path| Reverse((path.load.readers, path.load.paths))),
            "inbound" => found.sort_by_key(|path| Reverse(path.load.inbound)),
            "outbound" => found.sort_by_key(|path| Reverse(path.load.outbound)),
            _ => {}
        }
        found
    }

    fn find_sessions<'a>(&self, inventory: &'a Inventory) -> Vec<&'a SessionSummary> {
        let search = NameSearch::new(&self.search);
        let is_found = |session: &&SessionSummary| {
            passes(&self.path, &session.path) && passes(&self.node, &session.node) && session.matches(&search)
        };
        let mut found: Vec<_> = inventory.sessions.iter().map(|session| &**session).filter(is_found).collect();
        if self.sort == "bytes" {
            found.sort_by_key(|session| Reverse(session.inbound_bytes.saturating_add(session.outbound_bytes)));
        }
        found
    }

    fn find_events<'a>(&self, events: &'a [ClusterEvent]) -> Vec<&'a ClusterEvent> {
        let search = NameSearch::new(&self.search);
        let is_found = |event: &&ClusterEvent| {
            (self.path.is_empty() || event.paths.contains(&self.path))
                && (self.node.is_empty() || event.nodes.contains(&self.node))
                && search.matches_words([&event.text, &event.detail].into_iter().chain(event.paths.iter()))
        };
        events.iter().rev().filter(is_found).collect()
    }
}

fn passes(filter: &str, value: &str) -> bool {
    filter.is_empty() || filter == value
}
