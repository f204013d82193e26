//! The API server, put together.

use std::future::Future;
use std::net::{SocketAddr, TcpListener};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Body;
use axum::extract::ConnectInfo;
use hyper::body::Incoming;
use hyper::{Request, Response};
use tokio_rustls::TlsAcceptor;
use tower::ServiceExt as _;
use tracing::error;

use super::configuration::Configuration;
use super::sockets::{self, Alive, Bound, Generation};
use super::{Failure, api, cluster_api, faults, inquiry};
use crate::auth::Authenticator;
use crate::config::{Config, Encryption};
use crate::http::{Access, FaultSource, Reason, router, waiting};
use crate::sys::machine;
use crate::web::{self, Site};
use crate::worker::admission::Admission;

/// What the API listens on.
#[derive(Default)]
pub(super) struct Sockets {
    api: Option<Bound<TcpListener>>,
}

/// Who answers, and who says who may ask.
#[derive(Clone)]
pub(super) struct Answers {
    pub(super) node: Arc<api::Source>,
    pub(super) cluster: Arc<cluster_api::View>,
    pub(super) config: Arc<Configuration>,
    pub(super) others: Arc<inquiry::Mesh>,
    pub(super) faults: Option<Arc<faults::Injected>>,
    pub(super) authenticator: Arc<dyn Authenticator>,
}

/// The API, serving on the control thread.
pub(super) struct Service {
    answers: Answers,
    sockets: Sockets,
    /// Its own, so that whoever takes all places of media does not keep the operator out.
    admission: Arc<Admission>,
    _generation: Generation,
}

/// The API as it is served over HTTP.
struct Api {
    router: Router,
    admission: Arc<Admission>,
    write_timeout: Duration,
}

impl Site for Api {
    const NAME: &'static str = "API";

    type Body = Body;

    fn admission(&self) -> &Arc<Admission> {
        &self.admission
    }

    fn tls(&self) -> Option<&TlsAcceptor> {
        None
    }

    fn write_timeout(&self) -> Duration {
        self.write_timeout
    }

    fn answer(
        self: Rc<Self>,
        mut request: Request<Incoming>,
        peer: SocketAddr,
        _: bool,
    ) -> impl Future<Output = Response<Body>> + 'static {
        request.extensions_mut().insert(ConnectInfo(peer));
        let answer = self.router.clone().oneshot(request);
        async move { answer.await.unwrap_or_else(|never| match never {}) }
    }
}

impl Sockets {
    /// Binds what `config` asks for and `old` has not.
    pub(super) fn open(config: &Config, old: &Self) -> Result<Self, Failure> {
        let address = config.api.enabled.then_some(&config.api.address);
        Ok(Self { api: sockets::tcp("API", address, old.api.as_ref(), 1)? })
    }

    /// Says where it listens.
    pub(super) fn announce(&self) {
        self.api.iter().for_each(Bound::announce);
    }
}

impl Service {
    /// Serves.
    pub(super) fn start(config: &Config, answers: Answers, mut sockets: Sockets) -> Self {
        let admission = Arc::default();
        let generation = serve(config, &answers, &mut sockets, &admission);
        Self { answers, sockets, admission, _generation: generation }
    }

    /// What is listened on now.
    pub(super) const fn sockets(&self) -> &Sockets {
        &self.sockets
    }

    /// Goes on with other settings and sockets.
    pub(super) fn change(&mut self, config: &Config, mut sockets: Sockets) {
        self._generation = serve(config, &self.answers, &mut sockets, &self.admission);
        self.sockets = sockets;
    }
}

/// The API of a node that is in no cluster yet, until this is dropped.
pub(super) struct Waiting {
    _generation: Generation,
}

impl Waiting {
    /// Serves on the sockets that the API will have.
    pub(super) fn start(config: &Config, sockets: &Sockets, since: Instant, reason: Reason) -> Result<Self, Failure> {
        let mut sockets = Sockets::open(config, sockets)?;
        let router = waiting(env!("CARGO_PKG_VERSION"), since, reason);
        let (generation, alive) = Generation::begin();
        let site = Rc::new(Api { router, admission: Arc::default(), write_timeout: config.write_timeout });
        accept(&site, &mut sockets, &alive);
        Ok(Self { _generation: generation })
    }
}

/// The names under which this machine may be asked.
fn hosts(config: &Config) -> Vec<String> {
    let without_port =
        |address: &String| address.rsplit_once(':').map_or(address.as_str(), |(host, _)| host).to_owned();
    let advertised = config.cluster.advertise.as_ref().map(without_port);
    let names = [machine::host_name(), config.cluster.public_host.clone()].into_iter().chain(advertised);
    names.filter(|name| !name.is_empty()).collect()
}

fn serve(config: &Config, answers: &Answers, sockets: &mut Sockets, admission: &Arc<Admission>) -> Generation {
    let (generation, alive) = Generation::begin();
    let access = Access {
        authenticator: answers.authenticator.clone(),
        cluster: Some(answers.cluster.clone()),
        config: Some(answers.config.clone()),
        others: Some(answers.others.clone()),
        faults: answers.faults.clone().map(|faults| faults as Arc<dyn FaultSource>),
        allow_origins: config.api.allow_origins.clone(),
        hosts: hosts(config),
        trusted_proxies: config.api.trusted_proxies.clone(),
        rtsp: config.rtsp.enabled && config.rtsp.encryption != Encryption::Strict,
        rtsps: config.rtsp.enabled && config.rtsp.encryption != Encryption::No,
        hls: config.hls.enabled,
        webrtc: config.webrtc.enabled,
        rtmp: config.rtmp.enabled && config.rtmp.encryption != Encryption::Strict,
        rtmps: config.rtmp.enabled && config.rtmp.encryption != Encryption::No,
    };
    let router = router(answers.node.clone(), access);
    let site = Rc::new(Api { router, admission: admission.clone(), write_timeout: config.write_timeout });
    accept(&site, sockets, &alive);
    generation
}

fn accept(site: &Rc<Api>, sockets: &mut Sockets, alive: &Alive) {
    for listener in sockets::take(&mut sockets.api) {
        let site = site.clone();
        actix_rt::spawn(alive.clone().run(async move {
            let Err(error) = web::accept(site, listener).await else { return };
            error!("API: {error}");
        }));
    }
}
