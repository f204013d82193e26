//! An HTTP server on a dedicated thread, so that its slow requests delay neither joins nor media.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};

use actix_rt::{Arbiter, ArbiterHandle};
use tokio::sync::watch;
use weft_config::Config;
use weft_config::section::Declaration;

use super::{Generation, ServerError, Sockets};
use crate::http::{self, HttpHandler, HttpOptions};
use crate::io::worker::admission::Admission;

/// The request handler of a [`ThreadedServer`].
pub trait ThreadedHandler: HttpHandler + Clone + Send {
    /// The configuration key of the listen address.
    const ADDRESS_KEY: &'static str;

    /// Returns the listener and certificate that a configuration specifies.
    fn declaration(config: &Config) -> Declaration;

    /// The connection limits.
    fn admission(&self) -> Arc<Admission>;
}

/// An HTTP server with its own thread. It exists even while disabled.
pub struct ThreadedServer<H> {
    handler: H,
    sockets: Sockets,
    generation: Generation,
    /// Started when the server is first enabled.
    thread: Arc<OnceLock<ArbiterHandle>>,
    address: watch::Sender<Option<SocketAddr>>,
}

impl<H: ThreadedHandler> ThreadedServer<H> {
    /// Binds the sockets for a configuration, reusing those in `old` that still match.
    pub fn bind(config: &Config, old: &Sockets) -> Result<Sockets, ServerError> {
        old.reopen(H::declaration(config), config, 1)
    }

    /// Starts serving if there is a socket.
    pub fn start(config: &Config, handler: H, sockets: Sockets) -> Self {
        let mut server = Self {
            handler,
            sockets: Sockets::default(),
            generation: Generation::default(),
            thread: Arc::default(),
            address: watch::Sender::default(),
        };
        server.commit(config, sockets);
        server
    }

    /// The request handler.
    pub const fn handler(&self) -> &H {
        &self.handler
    }

    /// The server's thread, which exists once the server has been enabled.
    pub fn thread(&self) -> Arc<OnceLock<ArbiterHandle>> {
        self.thread.clone()
    }

    /// Follows the bound address, which is `None` while the server is disabled.
    pub fn address(&self) -> watch::Receiver<Option<SocketAddr>> {
        self.address.subscribe()
    }

    /// The part of a reload that can fail.
    pub fn prepare(&self, config: &Config) -> Result<Sockets, ServerError> {
        Self::bind(config, &self.sockets)
    }

    /// Applies new settings and sockets. Requests in flight continue.
    pub fn commit(&mut self, config: &Config, sockets: Sockets) {
        (self.sockets, self.generation) = (sockets, Generation::default());
        self.address.send_replace(self.sockets.local_addr(H::ADDRESS_KEY));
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
            move || listeners.accept(H::ADDRESS_KEY, |listener| http::accept(Rc::new(handler), options, listener));
        self.thread.get_or_init(|| Arbiter::new().handle()).spawn_fn(accept);
    }
}
