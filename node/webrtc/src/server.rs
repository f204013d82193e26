//! The WebRTC server's state, node-wide and per worker.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use hyper::body::Incoming;
use hyper::header::UPGRADE;
use hyper::{Request, Response};
use weft_base::query::QueryRouter;
use weft_cluster::membership::Cluster;
use weft_cluster::task::{spawn_blocking, spawn_local};
use weft_config::Config;
use weft_config::protocols::webrtc::SECTION;
use weft_config::section::ProtocolSection;
use weft_media::egress::rtp::{PacketRetention, RtpEgresses};
use weft_media::egress::ts::TsEgresses;
use weft_proto::webrtc::answer::Candidate;
use weft_proto::webrtc::ice::{CandidatePair, LocalEndpoint};
use weft_serve::auth::proxy_token;
use weft_serve::forward::ForwardClient;
use weft_serve::http::{self, HttpHandler, HttpOptions};
use weft_serve::io::worker::udp::UdpPort;
use weft_serve::io::worker::{Worker, WorkerPool};
use weft_serve::pull::{PullContext, SourceEnd};
use weft_serve::server::{Listeners, ProtocolClient, ProtocolServer, ServerError, Sockets};
use weft_serve::session::Services;
use weft_serve::session::registry::{Collection, SessionTable};
use weft_web::{ResponseBody, WebPort, WebRoute};

use super::config::Settings;
use super::dtls::DtlsCertificate;
use super::ice_servers::{IceServers, stun, turn};
use super::mux::Mux;
use super::registry::Details;
use super::{api, request, session_request, tcp};

/// How often the node's own addresses are gathered again.
const GATHER_INTERVAL: Duration = Duration::from_secs(15);

/// The WebRTC server.
pub struct WebrtcServer {
    pub(super) services: Arc<Services>,
    pub(super) settings: ArcSwap<Settings>,
    /// Sessions, keyed by the secret in their URL.
    pub(super) sessions: Arc<SessionTable<Details>>,
    /// The DTLS certificate.
    pub(super) certificate: Arc<DtlsCertificate>,
    /// Finds a datagram's session.
    pub(super) mux: Arc<Mux>,
    /// Candidates gathered from STUN and TURN servers.
    pub(super) ice_servers: IceServers,
    /// The packets of the streams that are read.
    pub(super) egresses: RtpEgresses,
    /// The muxers of `stream.ts`.
    transport_streams: Arc<TsEgresses>,
    /// The other nodes, to which requests for their sessions are passed on.
    pub(super) cluster: OnceLock<Cluster>,
}

/// The server on one worker.
pub(super) struct LocalServer {
    pub(super) server: Arc<WebrtcServer>,
    pub(super) worker: Rc<Worker>,
    /// The media port, unless UDP is off.
    pub(super) udp: Option<Rc<UdpPort>>,
    web: Rc<WebPort>,
}

impl ProtocolServer for WebrtcServer {
    const SECTION: &'static ProtocolSection = &SECTION;

    type Settings = Settings;

    fn prepare(config: &Config, sockets: &Sockets) -> Result<Settings, ServerError> {
        Ok(Settings::of(&config.protocol_keys, sockets))
    }

    fn new(services: Arc<Services>, settings: Settings) -> Result<Self, ServerError> {
        let certificate = DtlsCertificate::generate().map_err(|error| ServerError::Tls { what: "WebRTC", error })?;
        let server = Self {
            services,
            settings: ArcSwap::from_pointee(settings),
            sessions: Arc::default(),
            certificate: Arc::new(certificate),
            mux: Arc::default(),
            ice_servers: IceServers::default(),
            egresses: RtpEgresses::new(PacketRetention::RETRANSMISSION).with_even_packets(),
            transport_streams: Arc::default(),
            cluster: OnceLock::new(),
        };
        server.use_ice_servers();
        Ok(server)
    }

    fn commit(&self, settings: Settings) {
        self.settings.store(Arc::new(settings));
        self.use_ice_servers();
    }

    fn listen(self: Arc<Self>, worker: Rc<Worker>, mut listeners: Listeners) {
        let open = |socket| match self.services.faults.clone() {
            Some(faults) => UdpPort::with_faults(socket, faults, self.services.fabric.clock()),
            None => UdpPort::new(socket),
        };
        let mux = self.mux.clone();
        let udp = listeners.receive("webrtcLocalUDPAddress", open, async move |port| mux.receive(port).await);
        if let Some(port) = udp.clone().filter(|_| worker.index() == 0) {
            listeners.spawn(stun::ask(self.clone(), port));
        }
        let options = HttpOptions {
            admission: self.services.admission.clone(),
            tls: listeners.tls().cloned(),
            write_timeout: listeners.write_timeout(),
        };
        let settings = self.settings.load_full();
        let web = WebPort::new(self.services.clone(), worker.clone(), self.transport_streams.clone());
        if settings.serves_console {
            web.accept_passed(&listeners, "webrtcAddress", settings.rules.clone());
        }
        let local_server = Rc::new(LocalServer { server: self, worker, udp, web });
        let passed = local_server.clone();
        listeners.accept_passed(
            "webrtcAddress",
            (&local_server.server.services.player, &super::page::PLAYER),
            move |request, client| {
                request::answer(passed.clone(), request, client, false)
                    .map(|response| response.map(axum::body::Body::new))
            },
        );
        listeners.accept("webrtcLocalTCPAddress", |listener| tcp::accept(local_server.clone(), listener));
        listeners.accept("webrtcAddress", |listener| http::accept(local_server, options, listener));
    }

    fn collections(&self) -> Vec<Collection> {
        vec![api::sessions(&self.sessions)]
    }

    fn spawn_tasks(self: Arc<Self>, cluster: &Cluster, pool: &WorkerPool) {
        self.cluster.get_or_init(|| cluster.clone());
        spawn_local(self.clone().follow_addresses());
        // Avoid the first worker, which runs the STUN queries and the first sessions.
        if let Some(worker) = pool.handles().last() {
            worker.spawn_fn(move || drop(spawn_local(turn::serve(self))));
        }
    }

    fn add_queries(self: Arc<Self>, router: &mut QueryRouter) {
        session_request::add_queries(&self, router);
    }

    fn client(self: Arc<Self>) -> Option<Arc<dyn ProtocolClient>> {
        Some(self)
    }

    fn forward_client(self: Arc<Self>) -> Option<Arc<dyn ForwardClient>> {
        Some(self)
    }
}

impl ProtocolClient for WebrtcServer {
    fn pull<'a>(&'a self, pull: &'a PullContext) -> LocalBoxFuture<'a, SourceEnd> {
        Box::pin(super::source::pull(pull))
    }
}

impl WebrtcServer {
    /// All candidates currently advertised to clients.
    pub(super) fn candidates(&self) -> Vec<Candidate> {
        self.ice_servers.candidates(&self.settings.load().candidates)
    }

    /// Formats the local candidate of a pair for the API: type, transport, address and port. `port` is the media port.
    pub(super) fn local_candidate(&self, pair: CandidatePair, port: u16) -> String {
        match pair.from {
            LocalEndpoint::Relay(number) => {
                let relayed = self.mux.relay(number).map(|relay| relay.relayed);
                relayed.map_or_else(String::new, |relayed| format!("relay/udp/{}/{}", relayed.ip(), relayed.port()))
            }
            LocalEndpoint::Tcp(_) => format!("host/tcp//{port}"),
            LocalEndpoint::Udp(ip) => {
                self.ice_servers.local_candidate((ip, port), pair.to.ip(), &self.settings.load().candidates)
            }
        }
    }

    /// Starts using the ICE servers that are not client-only.
    fn use_ice_servers(&self) {
        let settings = self.settings.load();
        let servers: Vec<_> = settings.ice_servers.iter().filter(|server| !server.client_only).cloned().collect();
        self.ice_servers.set(&servers, settings.hosts.udp.is_some(), settings.gather_timeout);
    }

    /// Refreshes the host candidates periodically, because interfaces change and names may not resolve at startup.
    async fn follow_addresses(self: Arc<Self>) {
        loop {
            tokio::time::sleep(GATHER_INTERVAL).await;
            let before = self.settings.load_full();
            let hosts = before.hosts.clone();
            if let Ok(candidates) = spawn_blocking(move || hosts.gather(false)).await {
                // A reload that came meanwhile wins.
                self.settings.compare_and_swap(&before, Arc::new(Settings { candidates, ..(*before).clone() }));
            }
        }
    }
}

impl HttpHandler for LocalServer {
    const NAME: &'static str = "WebRTC";

    type Body = ResponseBody;

    fn adopt_proxy_token(&self, request: &mut Request<Incoming>) -> bool {
        let server = &self.server;
        proxy_token::adopt(&server.services.config.load().auth, &server.settings.load().rules.allow_origins, request)
    }

    fn answer(
        self: Rc<Self>,
        request: Request<Incoming>,
        peer: SocketAddr,
        secure: bool,
    ) -> impl Future<Output = Response<ResponseBody>> + 'static {
        let is_served = |route: &WebRoute| match route {
            // The page falls back to a WebSocket. Any other request for such a URL is for the page of a path.
            WebRoute::Stream(..) => request.headers().contains_key(UPGRADE),
            WebRoute::Rewind(_) | WebRoute::WebTransportAddress => true,
            _ => false,
        };
        match WebRoute::of(request.method(), request.uri()) {
            Some(route) if is_served(&route) => {
                let rules = self.server.settings.load().rules.clone();
                let request = request.map(axum::body::Body::new);
                self.web.clone().answer(rules, route, request, (peer, secure)).boxed_local().left_future()
            }
            _ => request::answer(self, request, peer, secure).map(|it| it.map(ResponseBody::Live)).right_future(),
        }
    }
}
