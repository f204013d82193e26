//! The requests between the owner of a source and the nodes that it offers the source to.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use weft_base::query::{Caller, Callers, PeerQuery, QueryRouter};
use weft_cluster::ownership::{NodeId, State};
use weft_proto::id::PathName;

use super::SourceOffers;

/// Has the receiver try the sender's source. The response is the error, if any.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct OfferSource {
    pub(super) path: String,
    /// The errors of the nodes that have tried it.
    pub(super) failures: Vec<(u64, String)>,
}

impl PeerQuery for OfferSource {
    const NAME: &str = "offerSource";
    const CALLERS: Callers = Callers::Any;
    type Response = Option<String>;

    fn permits(&self, caller: &Caller, state: &State) -> bool {
        caller.scope.contains(&self.path) && caller.owns(state, &self.path)
    }
}

/// Lists the errors of the nodes that the source was offered to.
#[derive(Serialize, Deserialize)]
pub(super) struct SourceAttempts {
    pub(super) path: String,
}

impl PeerQuery for SourceAttempts {
    const NAME: &str = "sourceAttempts";
    const CALLERS: Callers = Callers::Any;
    type Response = Vec<(u64, String)>;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        caller.scope.contains(&self.path)
    }
}

/// Has the receiver listen for these sources for a while. The response lists those that have a sender.
#[derive(Serialize, Deserialize)]
pub(super) struct ListenForSources {
    pub(super) paths: Vec<String>,
}

impl PeerQuery for ListenForSources {
    const NAME: &str = "listenForSources";
    const CALLERS: Callers = Callers::Any;
    type Response = Vec<String>;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        self.paths.iter().all(|path| caller.scope.contains(path))
    }
}

impl SourceOffers {
    pub(in crate::app) fn add_queries(self: &Arc<Self>, router: &mut QueryRouter) {
        router.add(self, async |offers, _, OfferSource { path, failures }| {
            let failures = failures.into_iter().map(|(node, error)| (NodeId(node), error)).collect();
            Some(offers.try_source(PathName::new(&path).ok()?, failures).await.err())
        });
        router.add(self, async |offers, _, SourceAttempts { path }| {
            let attempts = offers.own_attempts(&PathName::new(&path).ok()?);
            Some(attempts.into_iter().map(|(node, error)| (node.0, error)).collect())
        });
        router.add(self, async |offers, caller, ListenForSources { paths }| {
            Some(offers.listen(caller.node, &paths).await)
        });
    }
}
