//! Knows which paths an edge may have footage of, so that one that is down fails no request about other paths.
//!
//! A node asks each edge once for its paths, and from then on notes those that the edge owns. It keeps them in its data
//! folder, because the edge may be absent after a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use weft_base::state::files::EDGE_PATHS;
use weft_base::state::{DataFolder, StateFile};
use weft_cluster::Backoff;
use weft_cluster::fitness::Task;
use weft_cluster::ownership::{NodeId, State};
use weft_cluster::task::spawn_local;
use weft_config::PathSource;
use weft_proto::id::PathName;

use super::Archive;
use crate::holder::Holder as _;
use crate::limits::RECORDING_EDGE_PATHS_MAX;
use crate::remote::RemoteNode;

/// Shorter than the first part of a recording usually is.
const OBSERVE_EVERY: Duration = Duration::from_millis(500);

/// The pause before an edge that did not answer is asked again doubles up to this. It is up before it can answer.
const PAUSE_MAX: Duration = Duration::from_secs(60);

pub(crate) struct EdgePaths {
    /// By the number of each edge.
    file: StateFile<BTreeMap<u64, Vec<String>>>,
    known: Mutex<BTreeMap<NodeId, KnownPaths>>,
}

#[derive(Debug)]
struct KnownPaths {
    paths: BTreeSet<PathName>,
    /// Whether the edge has listed its paths.
    is_complete: bool,
    /// Whether the file lacks any of the paths.
    is_unsaved: bool,
    /// Whether it has been a member since this node started. The state may not have been read yet.
    was_member: bool,
    asked_at: Option<Instant>,
    backoff: Backoff,
}

impl Archive {
    /// Runs until the node stops.
    pub(crate) async fn observe_edges(self) {
        loop {
            sleep(OBSERVE_EVERY).await;
            for edge in self.note_owned_paths() {
                let archive = self.clone();
                spawn_local(async move {
                    if let Ok(paths) = RemoteNode::new(&archive.fabric, edge).paths().await
                        && let Some(known) = archive.edge_paths.known.lock().get_mut(&edge)
                    {
                        known.add(paths.iter());
                        known.is_complete = true;
                    }
                });
            }
            self.edge_paths.save();
        }
    }

    /// Returns the edges that should be asked for their paths now.
    fn note_owned_paths(&self) -> Vec<NodeId> {
        let state = self.cluster.state().read();
        let mut all = self.edge_paths.known.lock();
        all.retain(|edge, known| state.is_edge(*edge) || !known.was_member);
        if state.edges().is_empty() || state.is_edge(self.cluster.id()) {
            return Vec::new();
        }
        let records = self.config().paths.records().any(|(_, record)| record.enabled);
        let is_due = |edge: &NodeId| {
            let known = all.entry(*edge).or_insert_with(KnownPaths::new);
            known.was_member = true;
            known.add(state.paths().owned_by(*edge).map(|(path, _)| path));
            let may_ask = records && Task::Ingest.is_open_to(&state, *edge);
            let has_waited = known.asked_at.is_none_or(|at| at.elapsed() >= known.backoff.last_delay());
            let is_due = may_ask && !known.is_complete && has_waited;
            if is_due {
                known.asked_at = Some(Instant::now());
                known.backoff.next_delay();
            }
            is_due
        };
        state.edges().iter().copied().filter(is_due).collect()
    }

    /// Whether an edge may have footage of a path.
    pub(super) fn edge_may_hold(&self, state: &State, edge: NodeId, path: &PathName) -> bool {
        let rule = self.cluster.source_rule(path);
        let all = self.edge_paths.known.lock();
        let known = all.get(&edge).filter(|known| known.paths.len() < RECORDING_EDGE_PATHS_MAX);
        let is_pulled = || self.config().path(path).is_some_and(|(_, it)| matches!(it.source, PathSource::Pulled(_)));
        // Without its list, only a path that belongs elsewhere is ruled out.
        let is_possible = || !known.is_some_and(|known| known.is_complete) && rule.nodes.is_empty() && !is_pulled();
        let is_known = known.is_some_and(|known| known.paths.contains(path));
        is_known || state.may_use(edge, path) && (rule.permits(state, edge) || is_possible())
    }
}

impl EdgePaths {
    /// Blocks.
    pub(crate) fn load(folder: &DataFolder) -> Self {
        let file = StateFile::<BTreeMap<u64, Vec<String>>>::new(folder, EDGE_PATHS);
        let known = file.load().into_iter().flatten().map(|(edge, names)| {
            let paths = names.iter().flat_map(|name| PathName::new(name)).collect();
            (NodeId(edge), KnownPaths { paths, ..KnownPaths::new() })
        });
        Self { known: Mutex::new(known.collect()), file }
    }

    /// Writes the file if an edge has got another path.
    fn save(&self) {
        let mut all = self.known.lock();
        if all.values().any(|known| known.is_unsaved) {
            all.values_mut().for_each(|known| known.is_unsaved = false);
            let names = |known: &KnownPaths| known.paths.iter().map(ToString::to_string).collect();
            self.file.save_in_background(&all.iter().map(|(edge, known)| (edge.0, names(known))).collect());
        }
    }
}

impl KnownPaths {
    const fn new() -> Self {
        let backoff = Backoff::new(OBSERVE_EVERY, PAUSE_MAX);
        Self {
            paths: BTreeSet::new(),
            is_complete: false,
            is_unsaved: false,
            was_member: false,
            asked_at: None,
            backoff,
        }
    }

    fn add<'a>(&mut self, paths: impl Iterator<Item = &'a PathName>) {
        for path in paths {
            if self.paths.len() < RECORDING_EDGE_PATHS_MAX && !self.paths.contains(path) {
                self.paths.insert(path.clone());
                self.is_unsaved = true;
            }
        }
    }
}
