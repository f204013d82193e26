//! The state and settings with which a port serves the routes.

use std::rc::Rc;
use std::sync::Arc;

use weft_config::network::IpRange;
use weft_config::{Config, KeySet};
use weft_media::egress::ts::TsEgresses;
use weft_serve::http::ProxyTrust;
use weft_serve::io::worker::Worker;
use weft_serve::server::Sockets;
use weft_serve::session::Services;

use crate::stream::SharedBodies;

/// The routes of one port on one worker.
pub struct WebPort {
    pub(crate) services: Arc<Services>,
    pub(crate) worker: Rc<Worker>,
    pub(crate) transport_streams: Arc<TsEgresses>,
    pub(crate) bodies: SharedBodies,
}

/// The pages and proxies that a port trusts. Connections outlive a reload, so each request takes the current rules.
#[derive(Debug)]
pub struct PortRules {
    /// Allowed CORS origins; `*` allows all.
    pub allow_origins: Vec<String>,
    /// The key that sets them.
    pub(crate) origins_key: &'static str,
    trusted_proxies: Vec<IpRange>,
}

impl WebPort {
    /// All workers of a port share `transport_streams`.
    pub fn new(services: Arc<Services>, worker: Rc<Worker>, transport_streams: Arc<TsEgresses>) -> Rc<Self> {
        Rc::new(Self { services, worker, transport_streams, bodies: SharedBodies::default() })
    }
}

impl PortRules {
    /// Reads the rules of a server.
    pub fn of(keys: &KeySet, origins_key: &'static str, sockets: &Sockets) -> Arc<Self> {
        Arc::new(Self {
            allow_origins: keys.texts(origins_key),
            origins_key,
            trusted_proxies: sockets.trusted_proxies().into(),
        })
    }

    /// Identifies the clients of trusted proxies.
    pub fn trust<'a>(&'a self, config: &'a Config) -> ProxyTrust<'a> {
        ProxyTrust::new(&self.trusted_proxies, config)
    }
}
