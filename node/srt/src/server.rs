//! State shared by a node's SRT connections, and the loop that receives on a port.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use arc_swap::ArcSwap;
use futures_util::future::LocalBoxFuture;
use weft_cluster::task::spawn_local;
use weft_config::Config;
use weft_config::protocols::srt::{ADDRESS, DEFAULT_ACTION, PATH_PORTS, SECTION, path_ports};
use weft_config::section::ProtocolSection;
use weft_media::egress::ts::TsEgresses;
use weft_proto::srt::{IncomingCall, ListenerInput, Rejection, SrtStreamId, SrtUrlOptions};
use weft_serve::forward::ForwardClient;
use weft_serve::io::telemetry::refusals::RefusedClient;
use weft_serve::io::worker::Worker;
use weft_serve::io::worker::admission::{ClientPort, PortAudience};
use weft_serve::io::worker::udp::UdpPort;
use weft_serve::pull::{PullContext, SourceEnd};
use weft_serve::server::{Listeners, ProtocolClient, ProtocolServer, ServerError, Sockets};
use weft_serve::session::Services;
use weft_serve::session::datagram_loop::DatagramLoop;
use weft_serve::session::registry::{Collection, SessionTable};

use super::api::{self, LinkDetails};
use super::calls::{CallLookup, CallTable, CookieSecret};
use super::outlet::Outlet;
use super::session::Session;

/// The SRT server.
pub struct SrtServer {
    pub(super) services: Arc<Services>,
    pub(super) sessions: Arc<SessionTable<LinkDetails>>,
    pub(super) egresses: TsEgresses,
    /// The bytes that all publishers hold.
    pub(super) buffered: Arc<AtomicUsize>,
    calls: Arc<CallTable>,
    cookies: CookieSecret,
    ports: ArcSwap<SrtPorts>,
}

/// The addresses that accept calls. A path's own port has a stream id.
type SrtPorts = HashMap<SocketAddr, Option<SrtStreamId>>;

impl ProtocolServer for SrtServer {
    const SECTION: &'static ProtocolSection = &SECTION;

    type Settings = SrtPorts;

    fn prepare(config: &Config, sockets: &Sockets) -> Result<SrtPorts, ServerError> {
        let path_ports = path_ports(&config.protocol_keys).into_iter().filter_map(|port| {
            let address = sockets.local_addrs(PATH_PORTS).find(|bound| bound.port() == port.address.port)?;
            Some((address, Some(port.stream_id)))
        });
        Ok(sockets.local_addrs(ADDRESS).map(|address| (address, None)).chain(path_ports).collect())
    }

    fn new(services: Arc<Services>, ports: SrtPorts) -> Result<Self, ServerError> {
        Ok(Self {
            services,
            sessions: Arc::default(),
            egresses: TsEgresses::default(),
            buffered: Arc::default(),
            calls: Arc::default(),
            cookies: CookieSecret::default(),
            ports: ArcSwap::from_pointee(ports),
        })
    }

    fn commit(&self, ports: SrtPorts) {
        self.ports.store(Arc::new(ports));
    }

    fn listen(self: Arc<Self>, worker: Rc<Worker>, mut listeners: Listeners) {
        let open = |socket| match self.services.faults.clone() {
            Some(faults) => UdpPort::with_faults(socket, faults, self.services.fabric.clock()),
            None => UdpPort::new(socket),
        };
        for key in [ADDRESS, PATH_PORTS] {
            while listeners.has(key) {
                let (server, worker) = (self.clone(), worker.clone());
                listeners.receive(key, open, async move |port| server.receive(port, &worker).await);
            }
        }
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

impl ProtocolClient for SrtServer {
    fn pull<'a>(&'a self, pull: &'a PullContext) -> LocalBoxFuture<'a, SourceEnd> {
        Box::pin(super::source::pull(pull))
    }

    fn local_address(&self, url: &str) -> Option<IpAddr> {
        let url = SrtUrlOptions::parse(url).ok().filter(|url| url.is_listener)?;
        url.host.parse().ok().filter(|address: &IpAddr| !address.is_unspecified())
    }

    fn detect_sender(&self, url: &str) -> Option<LocalBoxFuture<'static, std::io::Result<()>>> {
        let is_anywhere =
            |url: &SrtUrlOptions| url.host.is_empty() || url.host.parse().is_ok_and(|it: IpAddr| it.is_unspecified());
        let url = SrtUrlOptions::parse(url).ok().filter(|url| url.is_listener && is_anywhere(url))?;
        Some(Box::pin(super::source::detect_caller(url)))
    }
}

impl SrtServer {
    async fn receive(self: &Arc<Self>, port: &Rc<UdpPort>, worker: &Rc<Worker>) {
        let (Ok(address), clock) = (port.local_addr(), self.services.fabric.clock()) else { return };
        let route = |peer, local, datagram: &[u8]| {
            let outlet = || Outlet::new(port.clone(), local, peer);
            match self.cookies.parse(datagram, peer, clock.now()) {
                Some(ListenerInput::Connection(socket_id)) => self.calls.deliver(peer, socket_id, datagram),
                Some(ListenerInput::Reply(reply)) => outlet().send(&reply),
                Some(ListenerInput::Call(call)) => self.answer(call, address, outlet(), worker),
                None => {}
            }
        };
        port.receive(route).await;
    }

    /// Starts a session for a new call.
    fn answer(self: &Arc<Self>, call: Box<IncomingCall>, address: SocketAddr, outlet: Outlet, worker: &Rc<Worker>) {
        let (peer, now, ports) = (outlet.peer, self.services.fabric.clock().now(), self.ports.load());
        let route = match self.calls.look_up(peer, &call, now) {
            CallLookup::New(route) => route,
            CallLookup::Repeated => return,
            CallLookup::Ended(rejection) => return outlet.send(&call.reject(rejection)),
        };
        // A port of an earlier configuration only serves its remaining sessions.
        let Some(port_id) = ports.get(&address) else { return outlet.send(&call.reject(Rejection::UNAVAILABLE)) };
        let refuse = |rejection, why: &dyn std::fmt::Display| {
            RefusedClient { who: "caller", protocol: api::KIND.protocol, path: "", peer }.log(why);
            outlet.send(&call.reject(rejection));
        };
        if let Err(rejection) = call.check() {
            return refuse(rejection, &rejection);
        }
        let bare_publishes = self.services.config.load().protocol_keys.text(DEFAULT_ACTION) == "publish";
        let stream_id = match (SrtStreamId::parse_with(call.stream_id(), bare_publishes), port_id) {
            (sent, Some(own)) => SrtStreamId { credentials: sent.ok().and_then(|id| id.credentials), ..own.clone() },
            (Ok(sent), None) => sent,
            (Err(error), None) => return refuse(Rejection::BAD_REQUEST, &error),
        };
        let port = ClientPort { name: "SRT", number: address.port(), audience: PortAudience::Datagram };
        let Ok(admitted) = self.services.admission.admit(port, peer.ip()) else {
            return refuse(Rejection::BACKLOG, &Rejection::BACKLOG);
        };
        let mut session = Session::new(self.clone(), worker.clone(), call, route, outlet, admitted);
        session.authorize(stream_id);
        spawn_local(DatagramLoop::new(session).run());
    }
}
