//! What all RTMP connections of a node share.

use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;

use super::colors::ColorRegistry;
use super::session::Session;
use super::{api, config};
use crate::config::Config;
use crate::config::section::ProtocolSection;
use crate::egress::chunks::ChunkEgresses;
use crate::server::{Listeners, ProtocolClient, ProtocolServer, ServerError, Sockets};
use crate::session::Services;
use crate::session::record::{Collection, SessionTable};
use crate::source::{PullContext, SourceEnd};
use crate::worker::Worker;

/// The RTMP server.
pub struct RtmpServer {
    pub(super) services: Arc<Services>,
    pub(super) sessions: Arc<SessionTable<()>>,
    /// Messages shared by readers.
    pub(super) egresses: ChunkEgresses,
    /// What publishers and sources say of their pictures.
    pub(super) colors: Arc<ColorRegistry>,
}

impl ProtocolServer for RtmpServer {
    const SECTION: &'static ProtocolSection = &config::SECTION;

    type Settings = ();

    fn prepare(_: &Config, _: &Sockets) -> Result<(), ServerError> {
        Ok(())
    }

    fn new(services: Arc<Services>, (): ()) -> Result<Self, ServerError> {
        Ok(Self { services, sessions: Arc::default(), egresses: ChunkEgresses::default(), colors: Arc::default() })
    }

    fn commit(&self, (): ()) {}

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
}

impl ProtocolClient for RtmpServer {
    fn pull<'a>(&'a self, pull: &'a PullContext) -> LocalBoxFuture<'a, SourceEnd> {
        Box::pin(super::source::pull(pull, &self.colors))
    }
}
