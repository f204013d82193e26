//! The traits that a protocol implements: [`ProtocolServer`], and [`ProtocolClient`] if it can pull sources.
//!
//! A start or reload has two phases. The fallible phase runs first for all servers: it binds their [`Sockets`], loads
//! their certificates and calls [`ProtocolServer::prepare`]. The infallible phase calls [`ProtocolServer::commit`],
//! then [`ProtocolServer::listen`] on each worker. Sessions, and sockets whose address is unchanged, survive a reload.
//!
//! Starts, reloads and sources go through `dyn`; sessions and media never do.

mod listeners;
mod managed;
mod running;
mod sockets;
mod threaded;
mod tls;

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::{BoxFuture, LocalBoxFuture};
use weft_base::query::QueryRouter;
use weft_cluster::membership::Cluster;
use weft_config::Config;
use weft_config::section::ProtocolSection;
use weft_config::value::Address;

pub use self::listeners::{Generation, Listeners};
pub use self::managed::{ChallengeResponse, ManagedCertificate};
pub use self::running::{PreparedServer, Protocol, RunningServer};
pub use self::sockets::{Sockets, TakenPort, resolve};
pub use self::threaded::{ThreadedHandler, ThreadedServer};
pub use self::tls::{ServedCertificates, check_certificate};
use crate::camera::{DeviceReport, DiscoveredCamera};
use crate::forward::ForwardClient;
use crate::io::worker::bind::BindError;
use crate::io::worker::{Worker, WorkerPool};
use crate::pull::{PullContext, SourceEnd};
use crate::session::Services;
use crate::session::registry::Collection;

/// A protocol's server. All workers share one instance, which lives as long as the node, even while it is disabled.
pub trait ProtocolServer: Sized + Send + Sync + 'static {
    /// The server's configuration keys, validation rules and listeners.
    const SECTION: &'static ProtocolSection;

    /// The settings that the server derives from a configuration.
    type Settings;

    /// Does the fallible part of applying a configuration, without side effects.
    fn prepare(config: &Config, sockets: &Sockets) -> Result<Self::Settings, ServerError>;

    /// Creates the server with its initial settings.
    fn new(services: Arc<Services>, settings: Self::Settings) -> Result<Self, ServerError>;

    /// Applies new settings. Existing sessions continue.
    fn commit(&self, settings: Self::Settings);

    /// Serves on one worker, from its thread. Called again after each commit.
    fn listen(self: Arc<Self>, worker: Rc<Worker>, listeners: Listeners);

    /// The collections that the server exposes in the API.
    fn collections(&self) -> Vec<Collection>;

    /// Starts the tasks that last as long as the node. Called once, on the control thread, before it listens.
    fn spawn_tasks(self: Arc<Self>, _cluster: &Cluster, _pool: &WorkerPool) {}

    /// Adds the handlers for the queries that this server sends to other nodes. Called once.
    fn add_queries(self: Arc<Self>, _router: &mut QueryRouter) {}

    /// The client for the sources that its section declares.
    fn client(self: Arc<Self>) -> Option<Arc<dyn ProtocolClient>> {
        None
    }

    /// The client for the destinations that its section declares.
    fn forward_client(self: Arc<Self>) -> Option<Arc<dyn ForwardClient>> {
        None
    }
}

/// Pulls streams from other servers over one protocol.
pub trait ProtocolClient: Send + Sync {
    /// Connects to `pull.url` and publishes the stream until it ends. Runs on a worker; the caller retries.
    fn pull<'a>(&'a self, pull: &'a PullContext) -> LocalBoxFuture<'a, SourceEnd>;

    /// Searches this node's networks for cameras that it can pull.
    fn discover(&self) -> Option<BoxFuture<'static, io::Result<Vec<DiscoveredCamera>>>> {
        None
    }

    /// Asks the device behind a source about itself, if the protocol can.
    fn describe_device<'a>(&'a self, _: &'a PullContext) -> Option<LocalBoxFuture<'a, DeviceReport>> {
        None
    }

    /// The value of `profile` for each channel of the device behind a source, once that has been pulled.
    fn channels(&self, _: &PullContext) -> Vec<String> {
        Vec::new()
    }

    /// The local address that a source listens on, if its URL names one. Only a node with that address can pull it.
    fn local_address(&self, _url: &str) -> Option<IpAddr> {
        None
    }

    /// For a source that could listen on any node: a future that listens until a sender appears, and publishes nothing.
    /// It opens its socket only when it is polled.
    fn detect_sender(&self, _url: &str) -> Option<LocalBoxFuture<'static, io::Result<()>>> {
        None
    }
}

/// An error applying a configuration to a server.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// A port cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// A certificate cannot be loaded or generated.
    #[error("{what}: cannot load the TLS certificate: {error}")]
    Tls {
        /// The listener.
        what: &'static str,
        /// The cause.
        error: String,
    },
    /// The API's Unix socket cannot be created.
    #[error("API: cannot listen on the socket {}: {error}", file.display())]
    Socket {
        /// The configured file.
        file: PathBuf,
        /// The cause.
        error: io::Error,
    },
    /// An address cannot be used.
    #[error("{what}: cannot listen on {address}: {error}")]
    Address {
        /// The listener.
        what: &'static str,
        /// The configured address.
        address: Address,
        /// The cause.
        error: io::Error,
    },
}
