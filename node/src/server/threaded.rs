//! An HTTP server on a thread of its own, so that its long answers delay neither joins nor media.

use std::rc::Rc;
use std::sync::Arc;

use actix_rt::Arbiter;

use super::{Generation, ServerError, Sockets};
use crate::config::Config;
use crate::config::section::Declaration;
use crate::web::{self, HttpHandler, HttpOptions};
use crate::worker::admission::Admission;

/// What a [`ThreadedServer`] answers with.
pub trait ThreadedHandler: HttpHandler + Clone + Send {
    /// The key of its listener.
    const ADDRESS_KEY: &'static str;

    /// Its listener and certificate under a configuration.
    fn declaration(config: &Config) -> Declaration;

    /// What bounds its connections.
    fn admission(&self) -> Arc<Admission>;
}

/// The server, whether it is switched on or not.
pub struct ThreadedServer<H> {
    handler: H,
    sockets: Sockets,
    generation: Generation,
    /// Started when the server is first switched on.
    thread: Option<Arbiter>,
}

impl<H: ThreadedHandler> ThreadedServer<H> {
    /// Its sockets under a configuration; keeps those of `old` that fit.
    pub fn bind(config: &Config, old: &Sockets) -> Result<Sockets, ServerError> {
        old.reopen(H::declaration(config), config, 1)
    }

    /// Serves, if it has a socket.
    pub fn start(config: &Config, handler: H, sockets: Sockets) -> Self {
        let mut server = Self { handler, sockets: Sockets::default(), generation: Generation::default(), thread: None };
        server.commit(config, sockets);
        server
    }

    /// The part of a reload that can fail.
    pub fn prepare(&self, config: &Config) -> Result<Sockets, ServerError> {
        Self::bind(config, &self.sockets)
    }

    /// Goes on with other settings and sockets. Answers that are under way go on.
    pub fn commit(&mut self, config: &Config, sockets: Sockets) {
        (self.sockets, self.generation) = (sockets, Generation::default());
        let mut listeners = self.sockets.take_listeners(&self.generation);
        if listeners.is_empty() {
            return;
        }
        let handler = self.handler.clone();
        let options = HttpOptions {
            admission: handler.admission(),
            tls: listeners.tls().cloned(),
            write_timeout: config.write_timeout,
        };
        let accept =
            move || listeners.accept(H::ADDRESS_KEY, |listener| web::accept(Rc::new(handler), options, listener));
        self.thread.get_or_insert_with(Arbiter::new).spawn_fn(accept);
    }
}
