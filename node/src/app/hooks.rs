//! Connects the hooks to the cluster and the API.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use arc_swap::ArcSwap;
use async_trait::async_trait;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;
use weft_base::query::{self, Caller, Callers, PeerQuery, QueryRouter};
use weft_cluster::Fabric;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::State;
use weft_config::Config;
use weft_proto::id::PathName;
use weft_serve::hooks::{HookPeers, Hooks};
use weft_serve::session::registry::{Collection, CollectionKind, CollectionRow, FieldType};
use weft_serve::uplink::Uplink;

/// Asks another node for the query of one of its readers of this path.
#[derive(Serialize, Deserialize)]
struct ReaderQueryOf(String);

impl PeerQuery for ReaderQueryOf {
    const NAME: &str = "readerQueryOf";
    const CALLERS: Callers = Callers::Any;
    type Response = Option<String>;

    fn permits(&self, caller: &Caller, state: &State) -> bool {
        caller.is_among(Callers::Trusted) || caller.owns(state, &self.0)
    }
}

/// How long a command or source waits for nodes that do not answer.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

const COMMANDS: CollectionKind = CollectionKind::by_id("hooks", "item")
    .with_fields(&[(FieldType::Text, "id"), (FieldType::Count, "running started failed dropped")]);

const WEBHOOKS: CollectionKind = CollectionKind::by_id("webhooks", "webhook").with_fields(&[
    (FieldType::Text, "id endpoint"),
    (FieldType::OptionalText, "error"),
    (FieldType::Count, "pending delivered retries failed dropped"),
]);

/// Starts the hooks on a thread of their own.
pub(super) fn start(config: Arc<ArcSwap<Config>>, fabric: &Fabric, cluster: &Cluster) -> Arc<Hooks> {
    let peers = Box::new(ClusterPeers(cluster.clone()));
    let hooks = Hooks::new(config, fabric.node(), actix_rt::Arbiter::new().handle(), Some(peers));
    hooks.follow(fabric);
    hooks
}

/// The counters: `/v3/hooks/list` has an item per node, and `/v3/webhooks/list` one per node and endpoint.
pub(super) fn collections(hooks: &Arc<Hooks>) -> [Collection; 2] {
    let (created, id) = (SystemTime::now(), Uuid::new_v4());
    let row = move |(id, mut status): (Uuid, Value)| {
        status["id"] = id.to_string().into();
        CollectionRow::dated(created, id, move || status.clone())
    };
    let (commands, webhooks) = (hooks.clone(), hooks.clone());
    [
        Collection::read_only(COMMANDS, "apiAddress", move || vec![row((id, commands.command_status()))]),
        Collection::read_only(WEBHOOKS, "apiAddress", move || webhooks.webhook_status().into_iter().map(row).collect()),
    ]
}

pub(super) fn add_queries(hooks: &Arc<Hooks>, router: &mut QueryRouter) {
    router.add(hooks, async |hooks, _, ReaderQueryOf(path)| Some(hooks.local_query(&PathName::new(&path).ok()?)));
}

/// Lets hooks query the other nodes.
struct ClusterPeers(Cluster);

#[async_trait]
impl HookPeers for ClusterPeers {
    async fn reader_query(&self, path: &PathName) -> Option<String> {
        let responses = query::ask_all(&self.0, &ReaderQueryOf(path.to_string()), QUERY_TIMEOUT).await;
        responses.parts.into_iter().filter_map(|part| part.answer).find(|query| !query.is_empty())
    }

    fn is_first_node(&self) -> bool {
        self.0.state().read().first_serving_core() == Some(self.0.id())
    }

    fn uplink(&self) -> Uplink {
        Uplink::new(self.0.clone())
    }
}
