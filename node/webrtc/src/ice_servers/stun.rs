//! Queries STUN servers from the media port itself, so that the mapped address is valid for clients. Runs on one
//! worker.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, pending};
use tokio::net::lookup_host;
use tokio::sync::mpsc;
use tokio::time::{sleep, sleep_until};
use tracing::{debug, info, warn};
use weft_cluster::Clock;
use weft_proto::webrtc::answer::Candidate;
use weft_proto::webrtc::binding::BindingClient;
use weft_proto::webrtc::server_url::{ServerKind, ServerUrl};
use weft_proto::webrtc::stun::StunMessage;
use weft_serve::io::worker::udp::UdpPort;

use super::IceServerTarget;
use crate::candidate_pairs::new_transaction;
use crate::mux::{StunResponse, StunSubscription};
use crate::server::WebrtcServer;

/// Delay before an unresponsive server is resolved and queried again.
const RETRY_DELAY: Duration = Duration::from_secs(15);

/// Capacity of the response queue. Each server has one request outstanding at a time.
const ANSWERS_MAX: usize = 16;

/// Queries all configured STUN servers, forever.
pub(crate) async fn ask(webrtc: Arc<WebrtcServer>, port: Rc<UdpPort>) {
    let mut target = webrtc.ice_servers.subscribe();
    loop {
        let servers: Vec<IceServerTarget> = target.borrow_and_update().iter().filter(is_stun).cloned().collect();
        let gatherer = async {
            join_all(servers.iter().map(|server| query_server(&webrtc, &port, server))).await;
            pending::<()>().await;
        };
        tokio::select! {
            () = gatherer => {}
            changed = target.changed() => if changed.is_err() {
                return;
            },
        }
    }
}

fn is_stun(target: &&IceServerTarget) -> bool {
    target.url.kind == ServerKind::Stun
}

/// The last status logged for a server.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LoggedStatus {
    Nothing,
    Answers,
    Fails,
}

async fn query_server(webrtc: &WebrtcServer, port: &UdpPort, target: &IceServerTarget) {
    let (url, mut logged) = (&target.server.url, LoggedStatus::Nothing);
    loop {
        let failed = match addresses(&target.url, port).await {
            Ok(addresses) => StunGatherer::new(webrtc, port, target, &addresses).run(&mut logged).await,
            Err(error) => error.to_string(),
        };
        webrtc.ice_servers.settle(&target.server, Vec::new());
        match logged {
            LoggedStatus::Fails => debug!("STUN server {url}: {failed}"),
            _ => warn!("STUN server {url}: {failed}; will retry"),
        }
        logged = LoggedStatus::Fails;
        sleep(RETRY_DELAY).await;
    }
}

/// Resolves one address for each family that the port supports.
async fn addresses(url: &ServerUrl, port: &UdpPort) -> io::Result<Vec<SocketAddr>> {
    let is_ipv6 = port.local_addr()?.is_ipv6();
    let found: Vec<SocketAddr> = lookup_host((url.host.as_str(), url.port)).await?.collect();
    let v4 = found.iter().find(|address| address.is_ipv4());
    let v6 = found.iter().find(|address| address.is_ipv6() && is_ipv6);
    let found: Vec<SocketAddr> = v4.into_iter().chain(v6).copied().collect();
    if found.is_empty() {
        return Err(io::Error::other("it has no address that is reachable from webrtcLocalUDPAddress"));
    }
    Ok(found)
}

/// Queries one server.
struct StunGatherer<'a> {
    webrtc: &'a WebrtcServer,
    port: &'a UdpPort,
    target: &'a IceServerTarget,
    clock: Clock,
    clients: Vec<StunBinding<'a>>,
    answers: mpsc::Receiver<StunResponse>,
}

/// One of its addresses.
struct StunBinding<'a> {
    address: SocketAddr,
    binding: BindingClient,
    /// The local address that received its response.
    base: Option<IpAddr>,
    _subscription: StunSubscription<'a>,
}

impl<'a> StunGatherer<'a> {
    fn new(webrtc: &'a WebrtcServer, port: &'a UdpPort, target: &'a IceServerTarget, addresses: &[SocketAddr]) -> Self {
        let (sender, answers) = mpsc::channel(ANSWERS_MAX);
        let clock = webrtc.services.fabric.clock();
        let client = |address: &SocketAddr| StunBinding {
            address: *address,
            binding: BindingClient::new(clock.now()),
            base: None,
            _subscription: webrtc.mux.ask(*address, sender.clone()),
        };
        let clients = addresses.iter().map(client).collect();
        Self { webrtc, port, target, clock, clients, answers }
    }

    /// Queries the server until it stops responding, and returns the reason.
    async fn run(mut self, logged: &mut LoggedStatus) -> String {
        loop {
            let now = self.clock.now();
            for client in &mut self.clients {
                if let Some(request) = client.binding.handle_timeout(now, new_transaction()) {
                    // A request that cannot be sent now is retransmitted later.
                    let _ = self.port.try_send(client.address, &request, None);
                }
            }
            self.report(logged);
            if self.clients.iter().all(|client| client.binding.is_settled() && client.binding.mapped().is_none()) {
                return "it does not answer".into();
            }
            let at = self.clients.iter().map(|client| client.binding.next_timeout()).min().unwrap_or(now);
            tokio::select! {
                Some(answered) = self.answers.recv() => self.handle_input(&answered),
                () = sleep_until(self.clock.instant(at).into()) => {}
            }
        }
    }

    fn handle_input(&mut self, answered: &StunResponse) {
        let (now, Some(message)) = (self.clock.now(), StunMessage::parse(&answered.bytes)) else { return };
        let client = self.clients.iter_mut().find(|client| client.address == answered.from);
        if let Some(client) = client
            && client.binding.handle_input(&message, now)
        {
            client.base = answered.to;
        }
    }

    /// Publishes the current candidates.
    fn report(&self, logged: &mut LoggedStatus) {
        let Ok(local) = self.port.local_addr() else { return };
        let candidate = |client: &StunBinding<'_>| {
            let seen = client.binding.mapped().filter(|seen| is_usable(*seen))?;
            Some(Candidate::reflexive(seen, SocketAddr::new(client.base.unwrap_or(local.ip()), local.port())))
        };
        let candidates: Vec<Candidate> = self.clients.iter().filter_map(candidate).collect();
        if !candidates.is_empty() {
            if *logged != LoggedStatus::Answers {
                let seen: Vec<String> = candidates.iter().map(|one| one.address.to_string()).collect();
                info!("STUN server {}: the public media address is {}", self.target.server.url, seen.join(", "));
                *logged = LoggedStatus::Answers;
            }
            self.webrtc.ice_servers.settle(&self.target.server, candidates);
        }
    }
}

/// Whether this is a usable unicast address.
const fn is_usable(address: SocketAddr) -> bool {
    let ip = address.ip();
    address.port() != 0 && !ip.is_unspecified() && !ip.is_multicast()
}
