//! Finds the handler of an incoming query, after it has checked who asks.

use std::collections::BTreeMap;
use std::rc::Rc;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use tracing::debug;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::{NodeId, State};
use weft_cluster::task::spawn_local;

use super::encoding::{decode, name_of};
use super::{Caller, PeerQuery, QueryResponse as _};

/// The handlers of all queries that a node answers. They run on the thread that builds the router.
#[derive(Default)]
pub struct QueryRouter {
    routes: BTreeMap<&'static str, Route>,
}

struct Route {
    start: Box<StartFn>,
    is_sequential: bool,
}

type StartFn = dyn Fn(&State, Caller, &[u8]) -> Result<ResponseFuture, QueryRefusal>;
type ResponseFuture = LocalBoxFuture<'static, Option<Vec<u8>>>;

/// An accepted query, whose handler has not run yet.
pub struct PendingResponse {
    /// Runs the handler. It yields `None` if the node is unable to answer.
    pub response: ResponseFuture,
    is_sequential: bool,
}

/// The reason that a query does not reach a handler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryRefusal {
    /// This release has no such query, or cannot decode it.
    Unknown,
    /// The caller may not ask it.
    Forbidden,
}

impl QueryRouter {
    /// Adds the handler of a query. Each call gets its own task and a clone of `context`, and returns `None` if the node
    /// is unable to answer.
    ///
    /// # Panics
    ///
    /// If another query has the same name.
    pub fn add<C: Clone + 'static, Q: PeerQuery>(
        &mut self,
        context: &C,
        handler: impl AsyncFn(C, Caller, Q) -> Option<Q::Response> + 'static,
    ) {
        self.insert(context.clone(), handler, false);
    }

    /// Like [`Self::add`], for a handler that builds a large response without waiting for anything slow. No other query
    /// starts meanwhile, so the queue of the mesh bounds the memory that such responses take.
    pub fn add_sequential<C: Clone + 'static, Q: PeerQuery>(
        &mut self,
        context: &C,
        handler: impl AsyncFn(C, Caller, Q) -> Option<Q::Response> + 'static,
    ) {
        self.insert(context.clone(), handler, true);
    }

    /// Decides on a query from a node.
    pub fn route(&self, state: &State, from: NodeId, query: &[u8]) -> Result<PendingResponse, QueryRefusal> {
        let name = name_of(query).ok_or(QueryRefusal::Unknown)?;
        let route = self.routes.get(name.as_str()).ok_or(QueryRefusal::Unknown)?;
        let response = (route.start)(state, Caller::of(state, from), query)?;
        Ok(PendingResponse { response, is_sequential: route.is_sequential })
    }

    /// Spawns a task on this thread that answers the other nodes until this one stops.
    pub fn serve(self, cluster: &Cluster) {
        let mut queries = cluster.queries();
        let cluster = cluster.clone();
        spawn_local(async move {
            while let Some(query) = queries.recv().await {
                if !query.is_wanted() {
                    continue;
                }
                let routed = self.route(&cluster.state().read(), query.from, &query.question);
                match routed {
                    Ok(PendingResponse { response, is_sequential }) => {
                        let respond = response.map(|bytes| bytes.map_or((), |bytes| query.answer(bytes)));
                        if is_sequential {
                            respond.await;
                        } else {
                            spawn_local(respond);
                        }
                    }
                    Err(refusal) => {
                        debug!(from = %query.from, name = name_of(&query.question), ?refusal, "refused a query");
                        query.refuse();
                    }
                }
            }
        });
    }

    fn insert<C: Clone + 'static, Q: PeerQuery>(
        &mut self,
        context: C,
        handler: impl AsyncFn(C, Caller, Q) -> Option<Q::Response> + 'static,
        is_sequential: bool,
    ) {
        let handler = Rc::new(handler);
        let start = move |state: &State, caller: Caller, bytes: &[u8]| {
            if !caller.is_among(Q::CALLERS) {
                return Err(QueryRefusal::Forbidden);
            }
            let query = decode::<Q>(bytes).ok_or(QueryRefusal::Unknown)?;
            if !query.permits(&caller, state) {
                return Err(QueryRefusal::Forbidden);
            }
            let handler = handler.clone();
            let context = context.clone();
            Ok(async move { handler(context, caller, query).await?.into_bytes() }.boxed_local())
        };
        let replaced = self.routes.insert(Q::NAME, Route { start: Box::new(start), is_sequential });
        assert!(replaced.is_none(), "two queries are called {}", Q::NAME);
    }
}
