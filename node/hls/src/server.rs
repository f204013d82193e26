//! The HLS server's node-wide and per-worker state.

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use axum::body::Body;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use hyper::HeaderMap;
use hyper::body::Incoming;
use hyper::header::AUTHORIZATION;
use hyper::{Request, Response};
use tokio_rustls::TlsAcceptor;
use tracing::debug;
use weft_base::query::QueryRouter;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::NodeId;
use weft_cluster::task::spawn_local;
use weft_config::Config;
use weft_config::network::UNKNOWN_CLIENT;
use weft_config::protocols::hls::SECTION;
use weft_config::section::ProtocolSection;
use weft_media::egress::ts::TsEgresses;
use weft_serve::auth::proxy_token;
use weft_serve::http::{self, HttpHandler, HttpOptions, PlayerProtocol};
use weft_serve::io::worker::{Worker, WorkerPool};
use weft_serve::pull::{PullContext, SourceEnd};
use weft_serve::server::{Listeners, ProtocolClient, ProtocolServer, ServerError, Sockets};
use weft_serve::session::Services;
use weft_serve::session::registry::Collection;
use weft_web::{ResponseBody, WebPort, WebRoute};

use super::config::Settings;
use super::segments::{MuxerKey, Muxers, WindowResponder};
use super::session::Sessions;
use super::{api, duplicates, request};

/// Interval between sweeps for inactive viewers.
const SWEEP_INTERVAL: Duration = Duration::from_millis(250);

/// Interval between scans for paths without a muxer, with `hlsAlwaysRemux`.
const REMUX_INTERVAL: Duration = Duration::from_millis(500);

/// The share of HLS in `<weft-player>`.
static PLAYER: PlayerProtocol = PlayerProtocol { accepts: request::is_for_media };

/// The HLS server.
pub struct HlsServer {
    pub(super) services: Arc<Services>,
    pub(super) settings: ArcSwap<Settings>,
    /// The muxers that produce the segments.
    pub(super) muxers: Arc<Muxers>,
    /// The viewers.
    pub(super) sessions: Arc<Sessions>,
    /// The muxers of `stream.ts`.
    transport_streams: Arc<TsEgresses>,
    /// This node's id.
    pub(super) node: OnceLock<NodeId>,
}

/// The server on one worker.
pub(super) struct LocalServer {
    pub(super) server: Arc<HlsServer>,
    pub(super) worker: Rc<Worker>,
    web: Rc<WebPort>,
}

impl ProtocolServer for HlsServer {
    const SECTION: &'static ProtocolSection = &SECTION;

    type Settings = Settings;

    fn prepare(config: &Config, sockets: &Sockets) -> Result<Settings, ServerError> {
        Ok(Settings::of(&config.protocol_keys, sockets))
    }

    fn new(services: Arc<Services>, settings: Settings) -> Result<Self, ServerError> {
        let (fabric, muxers) = (&services.fabric, Arc::new(Muxers::new(settings.muxer.clone(), services.clone())));
        fabric.set_answers(Arc::new(WindowResponder::new(muxers.clone())));
        let sessions = Arc::new(Sessions::new(fabric.clock()));
        Ok(Self {
            services,
            settings: ArcSwap::from_pointee(settings),
            muxers,
            sessions,
            transport_streams: Arc::default(),
            node: OnceLock::new(),
        })
    }

    /// Running muxers keep their old settings.
    fn commit(&self, settings: Settings) {
        self.muxers.set_config(settings.muxer.clone());
        self.settings.store(Arc::new(settings));
    }

    fn listen(self: Arc<Self>, worker: Rc<Worker>, mut listeners: Listeners) {
        if worker.index() == 0 && self.muxers.runs_always() && !listeners.is_empty() {
            listeners.spawn(remux_always(self.clone(), worker.clone()));
        }
        let options = HttpOptions {
            admission: self.services.admission.clone(),
            tls: listeners.tls().map(with_http2),
            write_timeout: listeners.write_timeout(),
        };
        let web = WebPort::new(self.services.clone(), worker.clone(), self.transport_streams.clone());
        web.accept_passed(&listeners, "hlsAddress", self.settings.load().rules.clone());
        let local_server = Rc::new(LocalServer { server: self, worker, web });
        let passed = local_server.clone();
        listeners.accept_passed(
            "hlsAddress",
            (&local_server.server.services.player, &PLAYER),
            move |request, client| {
                request::answer(passed.clone(), request, client, false).map(|response| response.map(Body::new))
            },
        );
        listeners.accept("hlsAddress", |listener| http::accept(local_server, options, listener));
    }

    fn collections(&self) -> Vec<Collection> {
        vec![api::muxers(self.muxers.clone()), api::sessions(self.sessions.clone())]
    }

    fn spawn_tasks(self: Arc<Self>, cluster: &Cluster, _: &WorkerPool) {
        self.node.get_or_init(|| cluster.id());
        spawn_local(duplicates::mark(self.clone(), cluster.clone()));
        spawn_local(async move {
            loop {
                tokio::time::sleep(SWEEP_INTERVAL).await;
                self.sessions.sweep(self.services.fabric.is_shut_down());
                self.muxers.sweep();
            }
        });
    }

    fn add_queries(self: Arc<Self>, router: &mut QueryRouter) {
        duplicates::add_queries(&self, router);
    }

    fn client(self: Arc<Self>) -> Option<Arc<dyn ProtocolClient>> {
        Some(self)
    }
}

impl ProtocolClient for HlsServer {
    fn pull<'a>(&'a self, pull: &'a PullContext) -> LocalBoxFuture<'a, SourceEnd> {
        Box::pin(super::source::pull(pull))
    }
}

impl HttpHandler for LocalServer {
    const NAME: &'static str = "HLS";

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
        let route = WebRoute::of(request.method(), request.uri()).filter(|route| match route {
            WebRoute::Playback(_) => self.server.has_timeline(),
            // A path may be named `whep`.
            WebRoute::PeerConnection => !request::is_for_media(request.uri().path()),
            _ => true,
        });
        let Some(route) = route else {
            return request::answer(self, request, peer, secure).map(|it| it.map(ResponseBody::Live)).right_future();
        };
        let rules = self.server.settings.load().rules.clone();
        let peer = self.server.without_cdn_address(peer, request.headers());
        self.web.clone().answer(rules, route, request.map(Body::new), (peer, secure)).boxed_local().left_future()
    }
}

impl HlsServer {
    /// A CDN forwards the requests of anybody, so its address grants nothing. A trusted proxy names its client instead.
    fn without_cdn_address(&self, peer: SocketAddr, headers: &HeaderMap) -> SocketAddr {
        let settings = self.settings.load();
        let is_cdn = settings.is_cdn(headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok()));
        if !is_cdn || settings.rules.trust(&self.services.config.load()).trusts(peer.ip()) {
            return peer;
        }
        SocketAddr::new(UNKNOWN_CLIENT, peer.port())
    }

    /// Whether the page has a timeline, and its requests are passed on.
    pub(super) fn has_timeline(&self) -> bool {
        self.settings.load().passes_playback && self.services.config.load().playback.enabled
    }
}

/// Offers HTTP/2, which Safari requires for low latency.
fn with_http2(acceptor: &TlsAcceptor) -> TlsAcceptor {
    let mut config = (**acceptor.config()).clone();
    config.alpn_protocols.splice(..0, [b"h2".to_vec(), b"http/1.1".to_vec()]);
    Arc::new(config).into()
}

/// Keeps a muxer running for every published path.
async fn remux_always(server: Arc<HlsServer>, worker: Rc<Worker>) {
    loop {
        let (fabric, muxers) = (&server.services.fabric, &server.muxers);
        for path in
            fabric.list().iter().filter(|path| path.online_since.is_some() || fabric.is_published_here(&path.name))
        {
            let key = MuxerKey::for_offer(&path.name, muxers.offer(&path.name, ""));
            if let Err(error) = muxers.open(&worker, &key).await {
                debug!(path = %path.name, "no HLS muxer: {error}");
            }
        }
        tokio::time::sleep(REMUX_INTERVAL).await;
    }
}
