//! Asks the other core nodes for the events that began while this node was down, since their paths may move here.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use weft_base::query::{self, Callers, PeerQuery, QueryRouter};
use weft_proto::id::PathName;
use weft_proto::wire::recording::EventStart;

use super::Recording;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Serialize, Deserialize)]
struct RunningEvents;

impl PeerQuery for RunningEvents {
    const NAME: &str = "runningEvents";
    const CALLERS: Callers = Callers::Core;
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

impl Recording {
    pub(super) fn add_event_queries(self: &Arc<Self>, router: &mut QueryRouter) {
        router.add(self, async |recording, _, RunningEvents| {
            let describe = |(path, start): (PathName, EventStart)| RunningEvent {
                path: path.to_string(),
                remaining_micros: start.after_micros,
                is_protected: start.is_protected,
            };
            Some(recording.archive.running_events().into_iter().map(describe).collect())
        });
    }

    /// Waits until this node is up, because the others send it all later events themselves.
    pub(super) async fn fetch_missed_events(self: Arc<Self>) {
        let cluster = &self.archive.cluster;
        if !cluster.is_up(Duration::MAX).await || !cluster.is_core() {
            return;
        }
        let responses = query::ask_trusted(cluster, &RunningEvents, RESPONSE_TIMEOUT).await;
        for event in responses.parts.into_iter().flat_map(|part| part.answer) {
            let Ok(path) = PathName::new(&event.path) else { continue };
            let RunningEvent { remaining_micros: after_micros, is_protected, .. } = event;
            self.archive.resume_event(&path, EventStart { before_micros: Some(0), after_micros, is_protected });
        }
    }
}
