//! Serves playback on a thread of its own, so that no download delays live media.

use std::rc::Rc;
use std::sync::Arc;

use actix_rt::Arbiter;

use super::request::PlaybackHandler;
use crate::config::Config;
use crate::record::Archive;
use crate::server::{Generation, ServerError, Sockets};
use crate::session::Services;
use crate::web::{self, HttpOptions};

/// The server, whether it is switched on or not.
pub struct PlaybackServer {
    handler: PlaybackHandler,
    sockets: Sockets,
    generation: Generation,
    /// Started when the server is first switched on.
    thread: Option<Arbiter>,
}

impl PlaybackServer {
    /// Its sockets under a configuration; keeps those of `old` that fit.
    pub fn bind(config: &Config, old: &Sockets) -> Result<Sockets, ServerError> {
        old.reopen(config.playback.declaration(), config, 1)
    }

    /// Serves, if it has a socket.
    pub fn start(config: &Config, services: Arc<Services>, archive: Archive, sockets: Sockets) -> Self {
        let handler = PlaybackHandler { services, archive };
        let mut server = Self { handler, sockets: Sockets::default(), generation: Generation::default(), thread: None };
        server.commit(config, sockets);
        server
    }

    /// The part of a reload that can fail.
    pub fn prepare(&self, config: &Config) -> Result<Sockets, ServerError> {
        Self::bind(config, &self.sockets)
    }

    /// Goes on with other settings and sockets. Downloads go on.
    pub fn commit(&mut self, config: &Config, sockets: Sockets) {
        (self.sockets, self.generation) = (sockets, Generation::default());
        let mut listeners = self.sockets.take_listeners(&self.generation);
        if listeners.is_empty() {
            return;
        }
        let handler = self.handler.clone();
        let options = HttpOptions {
            admission: handler.services.admission.clone(),
            tls: listeners.tls().cloned(),
            write_timeout: config.write_timeout,
        };
        let accept =
            move || listeners.accept("playbackAddress", |listener| web::accept(Rc::new(handler), options, listener));
        self.thread.get_or_insert_with(Arbiter::new).spawn_fn(accept);
    }
}
