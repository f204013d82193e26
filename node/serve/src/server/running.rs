//! Protocol servers with their types erased, so that the node can keep them in one list.

use std::sync::Arc;

use weft_base::query::QueryRouter;
use weft_cluster::membership::Cluster;
use weft_config::Config;
use weft_config::section::{ProtocolSection, SourceKind};

use super::{Generation, ProtocolClient, ProtocolServer, ServerError, Sockets, TakenPort};
use crate::forward::ForwardClient;
use crate::io::worker::WorkerPool;
use crate::session::Services;
use crate::session::registry::Collection;

/// An entry in the list of protocols.
pub struct Protocol {
    /// The protocol's configuration section.
    pub section: &'static ProtocolSection,
    create: fn(&Arc<Services>, &Sockets) -> CreatedServer,
}

type CreatedServer = Result<Arc<dyn AnyServer>, ServerError>;

/// A started server and its sockets.
pub struct RunningServer {
    section: &'static ProtocolSection,
    server: Arc<dyn AnyServer>,
    sockets: Sockets,
    /// Replacing this cancels the accept tasks of the previous configuration.
    _generation: Generation,
}

/// A server's next configuration, ready to commit. Dropping it has no effect.
pub struct PreparedServer {
    sockets: Sockets,
    commit: Box<dyn FnOnce()>,
}

impl Protocol {
    /// The entry for a server.
    pub const fn of<S: ProtocolServer>() -> Self {
        Self {
            section: S::SECTION,
            create: |services, sockets| {
                let settings = S::prepare(&services.config.load(), sockets)?;
                Ok(Arc::new(S::new(services.clone(), settings)?))
            },
        }
    }

    /// Binds the protocol's ports. A node does this first, so that it never joins a cluster while unable to serve.
    pub fn bind(&self, config: &Config, unbound: &Sockets, workers: usize) -> Result<Sockets, ServerError> {
        unbound.reopen(self.section.declaration(&config.protocol_keys), config, workers)
    }

    /// Returns the protocol's client if it handles this kind of source, without starting a server.
    pub fn client_for(&self, kind: &SourceKind, services: &Arc<Services>) -> Option<Arc<dyn ProtocolClient>> {
        self.section.source.as_ref().filter(|own| own.name == kind.name)?;
        (self.create)(services, &Sockets::default()).ok()?.client()
    }

    /// Serves on all workers.
    pub fn start(
        &self,
        services: &Arc<Services>,
        mut sockets: Sockets,
        cluster: &Cluster,
        pool: &WorkerPool,
    ) -> Result<RunningServer, ServerError> {
        let server = (self.create)(services, &sockets)?;
        server.clone().spawn_tasks(cluster, pool);
        let _generation = server.clone().listen(&mut sockets, pool);
        Ok(RunningServer { section: self.section, server, sockets, _generation })
    }
}

impl RunningServer {
    /// Does the fallible part of a reload.
    pub fn prepare(&self, config: &Config, workers: usize) -> Result<PreparedServer, ServerError> {
        let sockets = self.sockets.reopen(self.section.declaration(&config.protocol_keys), config, workers)?;
        Ok(PreparedServer { commit: self.server.clone().prepare(config, &sockets)?, sockets })
    }

    /// Applies a prepared configuration.
    pub fn commit(&mut self, PreparedServer { mut sockets, commit }: PreparedServer, pool: &WorkerPool) {
        commit();
        let generation = self.server.clone().listen(&mut sockets, pool);
        (self.sockets, self._generation) = (sockets, generation);
    }

    /// The ports that the server lacks, although the user has switched it on.
    pub fn taken_ports(&self, config: &Config) -> &[TakenPort] {
        if self.section.is_requested(&config.protocol_keys) { self.sockets.taken() } else { &[] }
    }

    /// The collections that the server exposes in the API.
    pub fn collections(&self) -> Vec<Collection> {
        self.server.collections()
    }

    /// Answers the queries of this server on other nodes.
    pub fn add_queries(&self, router: &mut QueryRouter) {
        self.server.clone().add_queries(router);
    }

    /// Returns the name of the source kind that this protocol pulls, and its client.
    pub fn client(&self) -> Option<(&'static str, Arc<dyn ProtocolClient>)> {
        Some((self.section.source.as_ref()?.name, self.server.clone().client()?))
    }

    /// Returns each scheme that this protocol forwards to, with its client.
    pub fn forward_clients(&self) -> impl Iterator<Item = (&'static str, Arc<dyn ForwardClient>)> {
        self.section.forward_schemes.iter().filter_map(|scheme| Some((*scheme, self.server.clone().forward_client()?)))
    }
}

/// [`ProtocolServer`] as a trait object.
trait AnyServer {
    fn prepare(self: Arc<Self>, config: &Config, sockets: &Sockets) -> Result<Box<dyn FnOnce()>, ServerError>;
    fn listen(self: Arc<Self>, sockets: &mut Sockets, pool: &WorkerPool) -> Generation;
    fn spawn_tasks(self: Arc<Self>, cluster: &Cluster, pool: &WorkerPool);
    fn collections(&self) -> Vec<Collection>;
    fn add_queries(self: Arc<Self>, router: &mut QueryRouter);
    fn client(self: Arc<Self>) -> Option<Arc<dyn ProtocolClient>>;
    fn forward_client(self: Arc<Self>) -> Option<Arc<dyn ForwardClient>>;
}

impl<S: ProtocolServer> AnyServer for S {
    fn prepare(self: Arc<Self>, config: &Config, sockets: &Sockets) -> Result<Box<dyn FnOnce()>, ServerError> {
        let settings = <S as ProtocolServer>::prepare(config, sockets)?;
        Ok(Box::new(move || self.commit(settings)))
    }

    fn listen(self: Arc<Self>, sockets: &mut Sockets, pool: &WorkerPool) -> Generation {
        let generation = Generation::default();
        let each = (0..pool.len()).map(|_| sockets.take_listeners(&generation)).collect();
        pool.run(each, move |worker, listeners| ProtocolServer::listen(self.clone(), worker, listeners));
        generation
    }

    fn spawn_tasks(self: Arc<Self>, cluster: &Cluster, pool: &WorkerPool) {
        ProtocolServer::spawn_tasks(self, cluster, pool);
    }

    fn collections(&self) -> Vec<Collection> {
        ProtocolServer::collections(self)
    }

    fn add_queries(self: Arc<Self>, router: &mut QueryRouter) {
        ProtocolServer::add_queries(self, router);
    }

    fn client(self: Arc<Self>) -> Option<Arc<dyn ProtocolClient>> {
        ProtocolServer::client(self)
    }

    fn forward_client(self: Arc<Self>) -> Option<Arc<dyn ForwardClient>> {
        ProtocolServer::forward_client(self)
    }
}
