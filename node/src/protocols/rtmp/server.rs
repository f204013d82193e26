//! State shared by a node's RTMP connections.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::LocalBoxFuture;
use parking_lot::Mutex;
use uuid::Uuid;
use weft_proto::time::Now;

use super::api;
use super::chunks::ChunkEgresses;
use super::colors::ColorRegistry;
use super::session::Session;
use crate::auth::RecentMap;
use crate::config::Config;
use crate::config::protocols::rtmp::SECTION;
use crate::config::section::ProtocolSection;
use crate::io::worker::Worker;
use crate::serve::forward::ForwardClient;
use crate::serve::pull::{PullContext, SourceEnd};
use crate::serve::server::{Listeners, ProtocolClient, ProtocolServer, ServerError, Sockets};
use crate::serve::session::Services;
use crate::serve::session::registry::{Collection, SessionTable};

/// The RTMP server.
pub struct RtmpServer {
    pub(super) services: Arc<Services>,
    pub(super) sessions: Arc<SessionTable<()>>,
    /// Messages shared by readers.
    pub(super) egresses: ChunkEgresses,
    /// Color metadata from publishers and sources.
    pub(super) colors: Arc<ColorRegistry>,
    /// `rtmpAuthChallenge`.
    pub(super) challenges_clients: AtomicBool,
    /// The nonces of outstanding challenges, with the time they were issued.
    pub(super) nonces: Mutex<RecentMap<Uuid, Now>>,
}

impl ProtocolServer for RtmpServer {
    const SECTION: &'static ProtocolSection = &SECTION;

    /// `rtmpAuthChallenge`.
    type Settings = bool;

    fn prepare(config: &Config, _: &Sockets) -> Result<bool, ServerError> {
        Ok(config.protocol_keys.bool("rtmpAuthChallenge"))
    }

    fn new(services: Arc<Services>, challenges_clients: bool) -> Result<Self, ServerError> {
        Ok(Self {
            services,
            sessions: Arc::default(),
            egresses: ChunkEgresses::default(),
            colors: Arc::default(),
            challenges_clients: challenges_clients.into(),
            nonces: Mutex::default(),
        })
    }

    fn commit(&self, challenges_clients: bool) {
        self.challenges_clients.store(challenges_clients, Ordering::Relaxed);
    }

    fn listen(self: Arc<Self>, worker: Rc<Worker>, mut listeners: Listeners) {
        for key in ["rtmpAddress", "rtmpsAddress"] {
            let (server, worker) = (self.clone(), worker.clone());
            let open = move |accepted| Session::new(server.clone(), worker.clone(), accepted);
            listeners.accept_sessions(key, &self.services, open);
        }
    }

    fn collections(&self) -> Vec<Collection> {
        api::collections(&self.sessions)
    }

    fn client(self: Arc<Self>) -> Option<Arc<dyn ProtocolClient>> {
        Some(self)
    }

    fn forward_client(self: Arc<Self>) -> Option<Arc<dyn ForwardClient>> {
        Some(self)
    }
}

impl ProtocolClient for RtmpServer {
    fn pull<'a>(&'a self, pull: &'a PullContext) -> LocalBoxFuture<'a, SourceEnd> {
        Box::pin(super::source::pull(pull, &self.colors))
    }
}
