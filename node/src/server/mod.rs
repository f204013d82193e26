//! What a node needs of a protocol: a [`ProtocolServer`], and a [`ProtocolClient`] if it pulls sources.
//!
//! A start or reload has two phases. First comes all that can fail, for all servers: the [`Sockets`] that each declares are bound, its
//! certificate is read, and [`ProtocolServer::prepare`] is called. Then comes all that cannot: [`ProtocolServer::commit`], and
//! [`ProtocolServer::listen`] on each worker. Sessions, and sockets whose address is unchanged, outlive a reload.
//!
//! Starts, reloads and sources go through `dyn`; sessions and media never do.

mod listeners;
mod managed;
mod running;
mod sockets;
mod threaded;
mod tls;

use std::io;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use weft_cluster::membership::Cluster;

pub use self::listeners::{Generation, Listeners};
pub use self::managed::{ChallengeResponse, ManagedCertificate};
pub use self::running::{PreparedServer, Protocol, RunningServer};
pub use self::sockets::{Sockets, resolve};
pub use self::threaded::{ThreadedHandler, ThreadedServer};
pub use self::tls::check_certificate;
use crate::config::Config;
use crate::config::section::ProtocolSection;
use crate::config::value::Address;
use crate::session::Services;
use crate::session::record::Collection;
use crate::source::{PullContext, SourceEnd};
use crate::worker::bind::BindError;
use crate::worker::{Worker, WorkerPool};

/// A protocol's server. All workers share one, which lives as long as the node, also while it is switched off.
pub trait ProtocolServer: Sized + Send + Sync + 'static {
    /// Its keys, rules and listeners.
    const SECTION: &'static ProtocolSection;

    /// What it makes of a configuration.
    type Settings;

    /// Does all that can fail with a configuration, and changes nothing.
    fn prepare(config: &Config, sockets: &Sockets) -> Result<Self::Settings, ServerError>;

    /// A server without sessions, with its first settings.
    fn new(services: Arc<Services>, settings: Self::Settings) -> Result<Self, ServerError>;

    /// Puts later settings in force. Sessions stay.
    fn commit(&self, settings: Self::Settings);

    /// Serves on one worker, from its thread. Called again after each commit.
    fn listen(self: Arc<Self>, worker: Rc<Worker>, listeners: Listeners);

    /// Its lists in the API.
    fn collections(&self) -> Vec<Collection>;

    /// Starts the tasks that last as long as the node. Called once, on the control thread.
    fn spawn_tasks(self: Arc<Self>, _cluster: &Cluster, _pool: &WorkerPool) {}

    /// The client for the sources that its section declares.
    fn client(self: Arc<Self>) -> Option<Arc<dyn ProtocolClient>> {
        None
    }
}

/// A protocol's client of other servers.
pub trait ProtocolClient: Send + Sync {
    /// Connects to `pull.url` and publishes what comes, until that ends. Runs on a worker; the caller retries.
    fn pull<'a>(&'a self, pull: &'a PullContext) -> LocalBoxFuture<'a, SourceEnd>;
}

/// Why a server cannot run with a configuration.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// A port cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// A certificate cannot be read or made.
    #[error("{what}: cannot load the TLS certificate: {error}")]
    Tls {
        /// The listener.
        what: &'static str,
        /// The cause.
        error: String,
    },
    /// An address cannot be used.
    #[error("{what}: cannot listen on {address}: {error}")]
    Address {
        /// The listener.
        what: &'static str,
        /// As it is configured.
        address: Address,
        /// The cause.
        error: io::Error,
    },
}
