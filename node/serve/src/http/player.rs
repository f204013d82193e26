//! Gives `<weft-player>` all its protocols on one port.
//!
//! A viewer may reach only one port, through a proxy. The server on that port passes requests for another protocol on to
//! a worker, where that protocol's server answers them as its own.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};

use axum::body::Body;
use axum::http::{Request, Response};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use weft_cluster::task::spawn_local;

use super::{Arrival, Exposure};

/// A server's share in the player.
pub struct PlayerProtocol {
    /// Whether a request with this URL path is one of its own.
    pub accepts: fn(&str) -> bool,
}

/// An extension of a request that was passed on: its client, as the first server has identified it.
#[derive(Clone, Copy, Debug)]
pub(super) struct PassedClient {
    pub(super) address: SocketAddr,
    needs_login: bool,
}

/// Whether a request was passed on from an address where its own server does not listen.
pub fn needs_login<B>(request: &Request<B>) -> bool {
    request.extensions().get::<PassedClient>().is_some_and(|client| client.needs_login)
}

/// The servers that the player can use.
#[derive(Default)]
pub struct PlayerLink {
    /// The one that has waited longest comes first.
    workers: Mutex<VecDeque<PlayerWorker>>,
}

struct PlayerWorker {
    protocol: &'static PlayerProtocol,
    /// The address of the server's own port.
    listener: IpAddr,
    requests: mpsc::UnboundedSender<(Request<Body>, SocketAddr, oneshot::Sender<Response<Body>>)>,
}

impl PlayerWorker {
    fn accepts(&self, path: &str) -> bool {
        !self.requests.is_closed() && (self.protocol.accepts)(path)
    }
}

impl PlayerLink {
    /// Answers requests on the current thread, until the returned future is dropped.
    pub(crate) fn serve<F, A>(
        &self,
        protocol: &'static PlayerProtocol,
        listener: IpAddr,
        answer: A,
    ) -> impl Future<Output = ()> + use<F, A>
    where
        A: Fn(Request<Body>, SocketAddr) -> F,
        F: Future<Output = Response<Body>> + 'static,
    {
        let (requests, mut received) = mpsc::unbounded_channel();
        let mut workers = self.workers.lock();
        workers.retain(|worker| !worker.requests.is_closed());
        workers.push_back(PlayerWorker { protocol, listener, requests });
        async move {
            while let Some((request, client, mut reply)) = received.recv().await {
                let response = answer(request, client);
                spawn_local(async move {
                    tokio::select! {
                        () = reply.closed() => {}
                        response = response => drop(reply.send(response)),
                    }
                });
            }
        }
    }

    /// Whether a server for this URL path listens on the address where a request arrived.
    pub fn is_open(&self, path: &str, arrival: &Arrival) -> bool {
        self.workers
            .lock()
            .iter()
            .any(|worker| worker.accepts(path) && arrival.exposure(worker.listener) == Exposure::Open)
    }

    /// Passes on a request. Returns `None` if no listening server accepts it.
    pub async fn pass(&self, mut request: Request<Body>, arrival: Arrival) -> Option<Response<Body>> {
        let (reply, response) = oneshot::channel();
        {
            let mut workers = self.workers.lock();
            let position = workers.iter().position(|worker| {
                worker.accepts(request.uri().path()) && arrival.exposure(worker.listener) != Exposure::Closed
            })?;
            let worker = workers.remove(position)?;
            let needs_login = arrival.exposure(worker.listener) != Exposure::Open;
            request.extensions_mut().insert(PassedClient { address: arrival.client, needs_login });
            worker.requests.send((request, arrival.client, reply)).ok()?;
            workers.push_back(worker);
        }
        response.await.ok()
    }
}
