//! Assembles and runs the API server.

use std::future::Future;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use axum::Router;
use axum::body::Body;
use axum::extract::ConnectInfo;
use hyper::body::Incoming;
use hyper::{Request, Response};
use tower::ServiceExt as _;
use weft_admin::api::{Console, FaultSource, RouterOptions, SetupLink, WaitReason, router, waiting};
use weft_admin::problems::ProblemBoard;
use weft_base::state::StateFile;
use weft_base::state::files::API_ADDRESS;
use weft_base::sys::machine;
use weft_config::Config;
use weft_recording::Recording;
use weft_serve::auth::{AuthManager, proxy_token};
use weft_serve::http::{self, HttpHandler, HttpOptions};
use weft_serve::io::worker::admission::{Admission, PortAudience};
use weft_serve::server::{Generation, ServerError, Sockets};
use weft_serve::session::Services;

use super::configuration::ConfigManager;
use super::{api, cameras, cluster_api, faults, peer_queries, routing};

/// The API's backends and its authenticator.
#[derive(Clone)]
pub(super) struct ApiBackends {
    pub(super) node: Arc<api::NodeApi>,
    pub(super) cluster: Arc<cluster_api::ClusterApi>,
    pub(super) balance: Arc<routing::BalanceApi>,
    pub(super) config: Arc<ConfigManager>,
    pub(super) others: Arc<peer_queries::MeshPeers>,
    pub(super) faults: Option<Arc<faults::NodeFaults>>,
    pub(super) auth: Arc<AuthManager>,
    pub(super) recordings: Arc<Recording>,
    pub(super) problems: Arc<ProblemBoard>,
    pub(super) setup: Arc<SetupLink>,
    pub(super) finder: Arc<cameras::CameraFinder>,
}

/// The API, serving on the control thread.
pub(super) struct ApiServer {
    answers: ApiBackends,
    console: Arc<Console>,
    sockets: Sockets,
    address_file: StateFile<[u8]>,
    _generation: Generation,
}

/// Adapts the router to the HTTP server.
struct ApiHandler {
    router: Router,
    /// `None` while only the probes are served.
    services: Option<Arc<Services>>,
}

impl HttpHandler for ApiHandler {
    const NAME: &'static str = "API";
    const AUDIENCE: PortAudience = PortAudience::Operator;

    type Body = Body;

    fn adopt_proxy_token(&self, request: &mut Request<Incoming>) -> bool {
        let Some(services) = &self.services else { return false };
        let config = services.config.load();
        proxy_token::adopt(&config.auth, &config.api.allow_origins, request)
    }

    fn answer(
        self: Rc<Self>,
        mut request: Request<Incoming>,
        peer: SocketAddr,
        _: bool,
    ) -> impl Future<Output = Response<Body>> + 'static {
        request.extensions_mut().insert(ConnectInfo(peer));
        let answer = self.router.clone().oneshot(request);
        async move {
            // The path actors run on this thread too, and hyper handles pipelined requests without a pause.
            tokio::task::yield_now().await;
            answer.await.unwrap_or_else(|never| match never {})
        }
    }
}

/// Binds the API's sockets, reusing those in `old` that still match the configuration.
pub(super) fn bind(config: &Config, old: &Sockets) -> Result<Sockets, ServerError> {
    old.reopen(config.api.declaration(), config, 1)
}

impl ApiServer {
    /// The backend for requests about this node.
    pub(super) fn node(&self) -> &api::NodeApi {
        &self.answers.node
    }

    /// Starts serving.
    pub(super) fn start(config: &Config, answers: ApiBackends, console: Arc<Console>, mut sockets: Sockets) -> Self {
        let generation = serve(config, &answers, &console, &mut sockets);
        let address_file = StateFile::new(&answers.node.services.data_folder, API_ADDRESS);
        record_address(&address_file, &sockets);
        Self { answers, console, sockets, address_file, _generation: generation }
    }

    /// Returns the current listening sockets.
    pub(super) const fn sockets(&self) -> &Sockets {
        &self.sockets
    }

    /// Switches to new settings and sockets.
    pub(super) fn change(&mut self, config: &Config, mut sockets: Sockets) {
        let generation = serve(config, &self.answers, &self.console, &mut sockets);
        if address_line(&sockets) != address_line(&self.sockets) {
            record_address(&self.address_file, &sockets);
        }
        (self.sockets, self._generation) = (sockets, generation);
    }
}

/// Serves probes on the API's sockets while the node is joining its cluster, until the result is dropped.
pub(super) fn serve_probes(
    config: &Config,
    sockets: &Sockets,
    admission: Arc<Admission>,
    since: Instant,
    reason: WaitReason,
) -> Result<Generation, ServerError> {
    let router = waiting(env!("CARGO_PKG_VERSION"), since, reason);
    Ok(accept(ApiHandler { router, services: None }, admission, config, &mut bind(config, sockets)?))
}

/// Returns this machine's host names.
fn hosts(config: &Config) -> Vec<String> {
    let without_port =
        |address: &String| address.rsplit_once(':').map_or(address.as_str(), |(host, _)| host).to_owned();
    let advertised = config.cluster.advertise.as_ref().map(without_port);
    let names = [machine::host_name(), config.cluster.public_host.clone()].into_iter().chain(advertised);
    names.filter(|name| !name.is_empty()).collect()
}

fn serve(config: &Config, answers: &ApiBackends, console: &Arc<Console>, sockets: &mut Sockets) -> Generation {
    let socket_key = sockets.local_socket().map(|_| "apiAddress");
    let access = RouterOptions {
        authenticator: answers.auth.clone(),
        auth: Some(answers.auth.clone()),
        cluster: Some(answers.cluster.clone()),
        problems: Some(answers.problems.clone()),
        balance: Some(answers.balance.clone()),
        config: Some(answers.config.clone()),
        console: Some(console.clone()),
        cameras: Some(answers.finder.clone()),
        setup: Some(answers.setup.clone()),
        others: Some(answers.others.clone()),
        services: Some(answers.node.services.clone()),
        recordings: Some(answers.recordings.clone()),
        faults: answers.faults.clone().map(|faults| faults as Arc<dyn FaultSource>),
        allow_origins: config.api.allow_origins.clone(),
        hosts: hosts(config),
        privileged_networks: config.privileged_networks.clone().unwrap_or_default(),
        trusted_proxies: sockets.trusted_proxies().to_vec(),
        listeners: config.listeners().iter().map(|listener| listener.key).chain(socket_key).collect(),
    };
    let services = &answers.node.services;
    let handler = ApiHandler { router: router(answers.node.clone(), access), services: Some(services.clone()) };
    accept(handler, services.admission.clone(), config, sockets)
}

fn accept(handler: ApiHandler, admission: Arc<Admission>, config: &Config, sockets: &mut Sockets) -> Generation {
    let generation = Generation::default();
    let mut listeners = sockets.take_listeners(&generation);
    let options = HttpOptions { admission, tls: listeners.tls().cloned(), write_timeout: config.write_timeout };
    match sockets.local_socket() {
        Some((_, listener)) => listeners.spawn(http::accept_local(Rc::new(handler), options, listener.clone())),
        None => listeners.accept("apiAddress", |listener| http::accept(Rc::new(handler), options, listener)),
    }
    generation
}

/// Admin commands send the data folder's token only to this address.
fn record_address(file: &StateFile<[u8]>, sockets: &Sockets) {
    file.save(address_line(sockets).as_bytes());
}

fn address_line(sockets: &Sockets) -> String {
    match sockets.local_socket() {
        Some((file, _)) => format!("unix://{}\n", file.display()),
        None => sockets.local_addr("apiAddress").map(|address| format!("{address}\n")).unwrap_or_default(),
    }
}
