//! State shared by a node's RTMP connections.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::LocalBoxFuture;
use parking_lot::Mutex;
use uuid::Uuid;
use weft_config::Config;
use weft_config::protocols::rtmp::SECTION;
use weft_config::section::ProtocolSection;
use weft_media::ingress::flv::ColorRegistry;
use weft_proto::time::Now;
use weft_serve::auth::RecentMap;
use weft_serve::forward::ForwardClient;
use weft_serve::io::worker::Worker;
use weft_serve::pull::{PullContext, SourceEnd};
use weft_serve::server::{Listeners, ProtocolClient, ProtocolServer, ServerError, Sockets};
use weft_serve::session::Services;
use weft_serve::session::registry::{Collection, SessionTable};

use super::api;
use super::chunks::ChunkEgresses;
use super::session::Session;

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
