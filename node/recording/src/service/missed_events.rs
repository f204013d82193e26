//! Asks the core nodes for the events that began while this node was down or cut off.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::sleep;
use weft_base::query::{self, Callers, PeerQuery, QueryRouter};
use weft_cluster::fitness::Task;
use weft_cluster::path::{PublisherObserver, SessionInfo};
use weft_cluster::task::spawn_local;
use weft_proto::id::PathName;
use weft_proto::wire::recording::EventStart;

use super::Recording;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The publishers that arrive within this time share one query.
const QUERY_PAUSE: Duration = Duration::from_millis(500);

#[derive(Serialize, Deserialize)]
struct RunningEvents;

impl PeerQuery for RunningEvents {
    const NAME: &str = "runningEvents";
    const CALLERS: Callers = Callers::Any;
    type Response = Vec<RunningEvent>;
}

/// It has no dates, so that the nodes' clocks need not agree.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct RunningEvent {
    path: String,
    remaining_micros: u64,
    is_protected: bool,
}

/// The paths that have got a publisher on this node since the last query.
#[derive(Default)]
struct NewPublishers {
    paths: Mutex<BTreeSet<PathName>>,
    has_news: Notify,
}

impl PublisherObserver for NewPublishers {
    fn publisher_changed(&self, path: &PathName, publisher: Option<&SessionInfo>) {
        if publisher.is_some() {
            self.paths.lock().insert(path.clone());
            self.has_news.notify_one();
        }
    }
}

impl Recording {
    pub(super) fn add_event_queries(self: &Arc<Self>, router: &mut QueryRouter) {
        router.add(self, async |recording, caller, RunningEvents| {
            let describe = |(path, start): (PathName, EventStart)| RunningEvent {
                path: path.to_string(),
                remaining_micros: start.after_micros,
                is_protected: start.is_protected,
            };
            let events = recording.archive.running_events().into_iter().map(describe);
            Some(events.filter(|event| caller.scope.contains(&event.path)).collect())
        });
    }

    /// Asks for all events once this node is up, and then for those of each path that comes here. Never returns.
    pub(super) async fn fetch_missed_events(self: Arc<Self>) {
        let publishers = Arc::<NewPublishers>::default();
        self.archive.fabric.add_publisher_observer(publishers.clone());
        self.archive.cluster.is_up(Duration::MAX).await;
        spawn_local(self.clone().fetch_events(|_| true));
        loop {
            publishers.has_news.notified().await;
            let paths = std::mem::take(&mut *publishers.paths.lock());
            spawn_local(self.clone().fetch_events(move |path| paths.contains(path)));
            sleep(QUERY_PAUSE).await;
        }
    }

    /// Takes each response as it arrives, because a path often comes from a node that no longer responds.
    async fn fetch_events(self: Arc<Self>, is_wanted: impl Fn(&PathName) -> bool) {
        let cluster = &self.archive.cluster;
        let ask = async |node| {
            for event in query::ask(cluster, node, &RunningEvents, RESPONSE_TIMEOUT).await.unwrap_or_default() {
                let Some(path) = PathName::new(&event.path).ok().filter(&is_wanted) else { continue };
                let RunningEvent { remaining_micros: after_micros, is_protected, .. } = event;
                self.archive.resume_event(&path, EventStart { before_micros: None, after_micros, is_protected });
            }
        };
        join_all(cluster.nodes_fit_for(Task::Vote).into_iter().filter(|node| *node != cluster.id()).map(ask)).await;
    }
}
