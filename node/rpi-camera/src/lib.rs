//! `source: rpiCamera`: runs `rpicam-vid` and publishes its output. There is no server.
//!
//! Start with `capture`, which runs the program. `arguments` makes its options from the path's keys.

mod arguments;
mod capture;

use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use weft_config::Config;
use weft_config::protocols::rpi_camera::SECTION;
use weft_config::section::ProtocolSection;
use weft_serve::io::worker::Worker;
use weft_serve::pull::{PullContext, SourceEnd};
use weft_serve::server::{Listeners, ProtocolClient, ProtocolServer, ServerError, Sockets};
use weft_serve::session::Services;
use weft_serve::session::registry::Collection;

const NODE_ADVICE: &str = "in a cluster, `sourceNodes` must name the one node that has the camera";

/// The client for the cameras of this machine.
pub struct CameraSource {
    services: Arc<Services>,
}

impl ProtocolServer for CameraSource {
    const SECTION: &'static ProtocolSection = &SECTION;

    type Settings = ();

    fn prepare(_: &Config, _: &Sockets) -> Result<(), ServerError> {
        Ok(())
    }

    fn new(services: Arc<Services>, (): ()) -> Result<Self, ServerError> {
        Ok(Self { services })
    }

    fn commit(&self, (): ()) {}

    fn listen(self: Arc<Self>, _: Rc<Worker>, _: Listeners) {}

    fn collections(&self) -> Vec<Collection> {
        Vec::new()
    }

    fn client(self: Arc<Self>) -> Option<Arc<dyn ProtocolClient>> {
        Some(self)
    }
}

impl ProtocolClient for CameraSource {
    fn pull<'a>(&'a self, pull: &'a PullContext) -> LocalBoxFuture<'a, SourceEnd> {
        Box::pin(async move {
            // Otherwise the path would show the camera of whichever node it is placed on.
            let names_node =
                self.services.config.load().path(&pull.path).is_some_and(|(_, path)| path.source_nodes.len() == 1);
            if pull.fabric.is_clustered() && !names_node {
                return SourceEnd::Server(NODE_ADVICE.into());
            }
            capture::run(pull).await
        })
    }
}
