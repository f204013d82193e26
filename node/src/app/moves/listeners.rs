//! Finds the node that receives a source which listens on any address, or on a multicast group.
//!
//! While such a source is silent, its owner asks the other permitted nodes to listen too. They only report that a sender
//! has appeared. The owner then offers the source to one of them, so that a group which all nodes receive stays in place.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::{sleep, timeout};
use weft_base::query;
use weft_cluster::membership::{MOVE_TIMEOUT, MoveReason};
use weft_cluster::ownership::NodeId;
use weft_cluster::task::spawn_local;
use weft_proto::id::PathName;

use super::SourceMoves;
use super::queries::ListenForSources;

/// How often the sources are checked.
const SCAN_INTERVAL: Duration = Duration::from_millis(250);

/// How long a source is silent before other nodes listen for it.
const SILENCE: Duration = Duration::from_secs(1);

/// How long a node listens for one request. A source that falls silent meanwhile waits for the next.
const LISTEN_DURATION: Duration = Duration::from_secs(4);

/// How long the other sources of a request may take once one has a sender, since they often start together.
const GATHER_DURATION: Duration = Duration::from_millis(200);

/// How long a node is not asked about a source after it has failed to take it.
const FAILURE_PAUSE: Duration = Duration::from_secs(5);

/// The most sources in one request. Each takes a socket.
const PATHS_MAX: usize = 256;

/// The owner's side of the search.
#[derive(Default)]
pub(super) struct SenderSearch {
    silent_since: BTreeMap<PathName, Instant>,
    /// The nodes that are listening.
    asked: BTreeSet<NodeId>,
    offered: BTreeSet<PathName>,
    failed_at: BTreeMap<(PathName, NodeId), Instant>,
    /// Counts requests, so that all sources get a turn if there are too many for one.
    turn: usize,
}

impl SourceMoves {
    /// Runs for as long as the node does.
    pub(super) async fn search_senders(self: Arc<Self>) {
        loop {
            sleep(SCAN_INTERVAL).await;
            self.ask_free_nodes();
        }
    }

    /// Asks the nodes that are not listening yet to listen for this node's silent sources.
    fn ask_free_nodes(self: &Arc<Self>) {
        let paths: Vec<PathName> = self.fabric.assignments().borrow().iter().map(|it| it.path.clone()).collect();
        let (mut search, now) = (self.search.lock(), Instant::now());
        let since = |path: PathName| (search.silent_since.get(&path).copied().unwrap_or(now), path);
        let silent = paths.into_iter().filter(|path| self.is_silent(path) && self.detect_sender(path).is_some());
        search.silent_since = silent.map(since).map(|(since, path)| (path, since)).collect();
        search.failed_at.retain(|_, at| now - *at < FAILURE_PAUSE);
        let mut requests = BTreeMap::<NodeId, Vec<String>>::new();
        for (path, _) in search
            .silent_since
            .iter()
            .filter(|(path, since)| now - **since >= SILENCE && !search.offered.contains(*path))
        {
            let is_free =
                |node: &NodeId| !search.asked.contains(node) && !search.failed_at.contains_key(&(path.clone(), *node));
            for node in self.candidates(path).into_iter().filter(is_free) {
                requests.entry(node).or_default().push(path.to_string());
            }
        }
        search.turn += usize::from(!requests.is_empty());
        for (node, paths) in requests {
            let paths = paths.chunks(PATHS_MAX).cycle().nth(search.turn % paths.len()).unwrap_or_default().to_vec();
            search.asked.insert(node);
            spawn_local(self.clone().ask_to_listen(node, paths));
        }
    }

    /// Listens for another node's sources for a while. Returns those that have a sender here.
    pub(super) async fn listen(&self, from: NodeId, paths: &[String]) -> Vec<String> {
        let listen = async |path: PathName| {
            // The port must be free for the source itself if the path comes here.
            let moved = async {
                while self.owner(&path) == Some(from) && !self.is_assigned(&path) {
                    sleep(SCAN_INTERVAL).await;
                }
            };
            tokio::select! {
                biased;
                () = moved => None,
                heard = self.detect_sender(&path)? => heard.ok().map(|()| path.to_string()),
            }
        };
        let paths = paths.iter().take(PATHS_MAX).filter_map(|path| PathName::new(path).ok());
        let listeners: FuturesUnordered<_> = paths.map(listen).collect();
        let mut heard = listeners.filter_map(std::future::ready);
        let Ok(Some(first)) = timeout(LISTEN_DURATION, heard.next()).await else { return Vec::new() };
        let others: Vec<String> = heard.take_until(sleep(GATHER_DURATION)).collect().await;
        [vec![first], others].concat()
    }

    async fn ask_to_listen(self: Arc<Self>, node: NodeId, paths: Vec<String>) {
        let begun = Instant::now();
        let heard = query::ask_slowly(&self.cluster, node, &ListenForSources { paths }, MOVE_TIMEOUT).await;
        let heard: Vec<PathName> = heard.iter().flatten().filter_map(|path| PathName::new(path).ok()).collect();
        if heard.is_empty() {
            // A node that cannot open the ports responds at once.
            sleep(LISTEN_DURATION.saturating_sub(begun.elapsed())).await;
        }
        let mut search = self.search.lock();
        search.asked.remove(&node);
        for path in heard {
            if search.silent_since.contains_key(&path) && self.is_silent(&path) && search.offered.insert(path.clone()) {
                spawn_local(self.clone().offer_to_receiver(path, node));
            }
        }
    }

    async fn offer_to_receiver(self: Arc<Self>, path: PathName, node: NodeId) {
        let has_failed = self.mover.request(&path, None, node, MoveReason::Unreachable).await.is_err();
        let mut search = self.search.lock();
        search.offered.remove(&path);
        if has_failed {
            search.failed_at.insert((path, node), Instant::now());
        }
    }

    fn is_silent(&self, path: &PathName) -> bool {
        !self.fabric.is_online_here(path) && !self.sources.has_sender(path) && self.owns(path)
    }

    /// The other nodes that may pull a source.
    fn candidates(&self, path: &PathName) -> Vec<NodeId> {
        let (rule, state) = (self.cluster.source_rule(path), self.cluster.state().read());
        rule.candidates_for(&state, path).filter(|node| *node != self.cluster.id()).collect()
    }

    fn is_assigned(&self, path: &PathName) -> bool {
        self.fabric.assignments().borrow().binary_search_by(|assignment| assignment.path.cmp(path)).is_ok()
    }

    fn detect_sender(&self, path: &PathName) -> Option<impl Future<Output = std::io::Result<()>> + use<>> {
        let source = self.fabric.permitted_source(path)?;
        self.clients.get(source.kind)?.detect_sender(&source.url)
    }
}
