//! State shared by a node's sessions, and the ports on which each worker accepts them.

use std::collections::HashMap;
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::rc::Rc;
use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use quinn::crypto::rustls::QuicServerConfig;
use quinn::{Endpoint, EndpointConfig, TokioRuntime};
use tracing::error;
use weft_base::sys::socket::spreads_peers;
use weft_cluster::task::spawn_local;
use weft_config::Config;
use weft_config::protocols::moq::{PAGES_ADDRESS, QUIC_ADDRESS, SECTION, WEBTRANSPORT_ADDRESS, is_self_signed};
use weft_config::section::ProtocolSection;
use weft_serve::forward::ForwardClient;
use weft_serve::http::{self, HttpOptions};
use weft_serve::io::worker::Worker;
use weft_serve::io::worker::admission::{ClientPort, PortAudience};
use weft_serve::server::{Listeners, ProtocolClient, ProtocolServer, ServerError, Sockets};
use weft_serve::session::Services;
use weft_serve::session::registry::{Collection, SessionTable};
use weft_web::{PortRules, WebPort};

use crate::api::{self, SessionDetails};
use crate::cache::GroupCache;
use crate::certificate::SelfSigned;
use crate::egress::Feeds;
use crate::limits::UNPROVEN_HANDSHAKES_MAX;
use crate::pages::{self, MoqPages};
use crate::quic::{MoqTransport, transport_config};
use crate::session;

/// The server for Media over QUIC.
pub struct MoqServer {
    pub(crate) services: Arc<Services>,
    pub(crate) settings: ArcSwap<MoqSettings>,
    pub(crate) sessions: Arc<SessionTable<SessionDetails>>,
    pub(crate) cache: Arc<GroupCache>,
    pub(crate) self_signed: Arc<SelfSigned>,
    /// Each worker's endpoints. They outlive a reload, because they hold the state of their connections.
    endpoints: Mutex<HashMap<(usize, MoqTransport), Endpoint>>,
}

/// The settings that a reload replaces.
pub struct MoqSettings {
    pub(crate) rules: Arc<PortRules>,
    pub(crate) is_self_signed: bool,
    pub(crate) webtransport: Option<SocketAddr>,
    /// `None` while the server is off.
    tls: Option<Arc<rustls::ServerConfig>>,
    transport: Arc<quinn::TransportConfig>,
}

/// The server on one worker.
pub(crate) struct LocalServer {
    pub(crate) server: Arc<MoqServer>,
    pub(crate) worker: Rc<Worker>,
    pub(crate) feeds: Feeds,
}

impl ProtocolServer for MoqServer {
    const SECTION: &'static ProtocolSection = &SECTION;

    type Settings = MoqSettings;

    fn prepare(config: &Config, sockets: &Sockets) -> Result<MoqSettings, ServerError> {
        Ok(MoqSettings {
            rules: PortRules::of(&config.protocol_keys, "moqAllowOrigins", sockets),
            is_self_signed: is_self_signed(&config.protocol_keys, config.acme.is_some()),
            webtransport: sockets.local_addr(WEBTRANSPORT_ADDRESS),
            tls: sockets.tls_config(),
            transport: transport_config(config.read_timeout),
        })
    }

    fn new(services: Arc<Services>, settings: MoqSettings) -> Result<Self, ServerError> {
        Ok(Self {
            services,
            settings: ArcSwap::from_pointee(settings),
            sessions: Arc::default(),
            cache: GroupCache::new(),
            self_signed: Arc::default(),
            endpoints: Mutex::default(),
        })
    }

    fn commit(&self, settings: MoqSettings) {
        self.settings.store(Arc::new(settings));
    }

    fn listen(self: Arc<Self>, worker: Rc<Worker>, mut listeners: Listeners) {
        // A node without MoQ then maps next to none of this crate's code. Endpoints of an earlier configuration must be closed.
        if listeners.is_empty() && self.endpoints.lock().is_empty() {
            return;
        }
        let local = Rc::new(LocalServer { server: self.clone(), worker: worker.clone(), feeds: Feeds::default() });
        let pages = Rc::new(MoqPages {
            server: self.clone(),
            web: WebPort::new(self.services.clone(), worker.clone(), Arc::default()),
        });
        let passed = self.clone();
        listeners.accept_passed(WEBTRANSPORT_ADDRESS, (&self.services.player, &pages::PLAYER), move |request, _| {
            std::future::ready(pages::address(&passed, &request).map(axum::body::Body::new))
        });

        for (key, transport) in [(WEBTRANSPORT_ADDRESS, MoqTransport::WebTransport), (QUIC_ADDRESS, MoqTransport::Quic)]
        {
            // Where the workers share one socket, each would get a part of every connection's packets.
            let socket = if spreads_peers() || worker.index() == 0 { listeners.take_udp(key) } else { None };
            match self.endpoint(worker.index(), transport, socket) {
                Ok(Some(endpoint)) => listeners.spawn(local.clone().accept(endpoint, transport)),
                Ok(None) => {}
                Err(error) => error!("MoQ: cannot listen on `{key}`: {error}"),
            }
        }

        let options = HttpOptions {
            admission: self.services.admission.clone(),
            tls: self.tls_config().map(|tls| Arc::new(tls).into()),
            write_timeout: listeners.write_timeout(),
        };
        listeners.accept(PAGES_ADDRESS, |listener| http::accept(pages, options, listener));
    }

    fn collections(&self) -> Vec<Collection> {
        vec![api::collection(&self.sessions)]
    }

    fn client(self: Arc<Self>) -> Option<Arc<dyn ProtocolClient>> {
        Some(self)
    }

    fn forward_client(self: Arc<Self>) -> Option<Arc<dyn ForwardClient>> {
        Some(self)
    }
}

impl MoqServer {
    fn tls_config(&self) -> Option<rustls::ServerConfig> {
        let settings = self.settings.load();
        let mut tls = rustls::ServerConfig::clone(settings.tls.as_ref()?);
        if settings.is_self_signed {
            tls.cert_resolver = self.self_signed.clone();
        }
        Some(tls)
    }

    /// Returns the endpoint for a worker's socket, which is the earlier one if that has the same address.
    fn endpoint(
        &self,
        worker: usize,
        transport: MoqTransport,
        socket: Option<UdpSocket>,
    ) -> io::Result<Option<Endpoint>> {
        let address = socket.as_ref().map(UdpSocket::local_addr).transpose()?;
        let mut earlier = self.endpoints.lock().remove(&(worker, transport));
        if let Some(unused) = earlier.take_if(|earlier| earlier.local_addr().ok() != address) {
            // Its connections would hold the port, so that no later configuration could open it again.
            unused.close(0_u32.into(), b"unavailable: the port is closed");
        }
        let Some((socket, mut tls)) = socket.zip(self.tls_config()) else { return Ok(None) };
        let endpoint = match earlier {
            Some(earlier) => earlier,
            None => Endpoint::new(EndpointConfig::default(), None, socket, Arc::new(TokioRuntime))?,
        };
        tls.alpn_protocols = transport.alpn_protocols();
        let crypto = QuicServerConfig::try_from(tls).map_err(io::Error::other)?;
        let mut config = quinn::ServerConfig::with_crypto(Arc::new(crypto));
        config.transport_config(self.settings.load().transport.clone());
        endpoint.set_server_config(Some(config));
        self.endpoints.lock().insert((worker, transport), endpoint.clone());
        Ok(Some(endpoint))
    }
}

impl LocalServer {
    async fn accept(self: Rc<Self>, endpoint: Endpoint, transport: MoqTransport) {
        let Ok(address) = endpoint.local_addr() else { return };
        let port = ClientPort { name: "MoQ", number: address.port(), audience: PortAudience::Datagram };
        // Each handshake holds a reference.
        let handshakes = Rc::new(());
        while let Some(incoming) = endpoint.accept().await {
            // Otherwise packets with forged addresses could take all places for new clients.
            if Rc::strong_count(&handshakes) > UNPROVEN_HANDSHAKES_MAX && incoming.may_retry() {
                let _ = incoming.retry();
                continue;
            }
            match self.server.services.admission.admit(port, incoming.remote_address().ip()) {
                Ok(admitted) => {
                    spawn_local(session::serve(self.clone(), incoming, transport, admitted, handshakes.clone()));
                }
                Err(_) => incoming.refuse(),
            }
        }
    }
}
