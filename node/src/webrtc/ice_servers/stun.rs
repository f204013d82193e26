//! Asks STUN servers from the port of media itself, so that what they see is where clients reach it. One worker of a node does.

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
use weft_proto::webrtc::stun::Message;

use super::Wanted;
use crate::webrtc::mux::{Answered, Asked};
use crate::webrtc::server::WebrtcServer;
use crate::webrtc::ways::new_transaction;
use crate::worker::udp::UdpPort;

/// When a server that does not answer is looked up and asked again.
const AGAIN: Duration = Duration::from_secs(15);

/// Answers that wait: a server has one question at a time to answer.
const ANSWERS_MAX: usize = 16;

/// Asks all STUN servers that are configured, for ever.
pub(crate) async fn ask(webrtc: Arc<WebrtcServer>, port: Rc<UdpPort>) {
    let mut wanted = webrtc.ice_servers.subscribe();
    loop {
        let servers: Vec<Wanted> = wanted.borrow_and_update().iter().filter(is_stun).cloned().collect();
        let asking = async {
            join_all(servers.iter().map(|server| ask_one(&webrtc, &port, server))).await;
            pending::<()>().await;
        };
        tokio::select! {
            () = asking => {}
            changed = wanted.changed() => if changed.is_err() {
                return;
            },
        }
    }
}

fn is_stun(wanted: &&Wanted) -> bool {
    wanted.url.kind == ServerKind::Stun
}

/// What operators have been told of a server.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Told {
    Nothing,
    Answers,
    Fails,
}

async fn ask_one(webrtc: &WebrtcServer, port: &UdpPort, wanted: &Wanted) {
    let (url, mut told) = (&wanted.server.url, Told::Nothing);
    loop {
        let failed = match addresses(&wanted.url, port).await {
            Ok(addresses) => Asking::new(webrtc, port, wanted, &addresses).run(&mut told).await,
            Err(error) => error.to_string(),
        };
        webrtc.ice_servers.settle(&wanted.server, Vec::new());
        match told {
            Told::Fails => debug!("STUN server {url}: {failed}"),
            _ => warn!("STUN server {url}: {failed}; will retry"),
        }
        told = Told::Fails;
        sleep(AGAIN).await;
    }
}

/// An address of each family that the port can ask.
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

/// One server being asked.
struct Asking<'a> {
    webrtc: &'a WebrtcServer,
    port: &'a UdpPort,
    wanted: &'a Wanted,
    clock: Clock,
    clients: Vec<Client<'a>>,
    answers: mpsc::Receiver<Answered>,
}

/// One of its addresses.
struct Client<'a> {
    address: SocketAddr,
    binding: BindingClient,
    /// To which of this machine's addresses it has answered.
    base: Option<IpAddr>,
    _asked: Asked<'a>,
}

impl<'a> Asking<'a> {
    fn new(webrtc: &'a WebrtcServer, port: &'a UdpPort, wanted: &'a Wanted, addresses: &[SocketAddr]) -> Self {
        let (sender, answers) = mpsc::channel(ANSWERS_MAX);
        let clock = webrtc.services.fabric.clock();
        let client = |address: &SocketAddr| Client {
            address: *address,
            binding: BindingClient::new(clock.now()),
            base: None,
            _asked: webrtc.mux.ask(*address, sender.clone()),
        };
        let clients = addresses.iter().map(client).collect();
        Self { webrtc, port, wanted, clock, clients, answers }
    }

    /// Asks until nobody answers; says why not.
    async fn run(mut self, told: &mut Told) -> String {
        loop {
            let now = self.clock.now();
            for client in &mut self.clients {
                if let Some(question) = client.binding.handle_timeout(now, new_transaction()) {
                    // What does not leave now is said again.
                    let _ = self.port.try_send(client.address, &question, None);
                }
            }
            self.report(told);
            if self.clients.iter().all(|client| client.binding.is_settled() && client.binding.mapped().is_none()) {
                return "it does not answer".into();
            }
            let at = self.clients.iter().map(|client| client.binding.next_timeout()).min().unwrap_or(now);
            tokio::select! {
                Some(answered) = self.answers.recv() => self.hear(&answered),
                () = sleep_until(self.clock.instant(at).into()) => {}
            }
        }
    }

    fn hear(&mut self, answered: &Answered) {
        let (now, Some(message)) = (self.clock.now(), Message::parse(&answered.bytes)) else { return };
        let client = self.clients.iter_mut().find(|client| client.address == answered.from);
        if let Some(client) = client
            && client.binding.hear(&message, now)
        {
            client.base = answered.to;
        }
    }

    /// Says what is known now.
    fn report(&self, told: &mut Told) {
        let Ok(local) = self.port.local_addr() else { return };
        let candidate = |client: &Client<'_>| {
            let seen = client.binding.mapped().filter(|seen| is_reached(*seen))?;
            Some(Candidate::reflexive(seen, SocketAddr::new(client.base.unwrap_or(local.ip()), local.port())))
        };
        let candidates: Vec<Candidate> = self.clients.iter().filter_map(candidate).collect();
        if !candidates.is_empty() {
            if *told != Told::Answers {
                let seen: Vec<String> = candidates.iter().map(|one| one.address.to_string()).collect();
                info!("STUN server {}: the public media address is {}", self.wanted.server.url, seen.join(", "));
                *told = Told::Answers;
            }
            self.webrtc.ice_servers.settle(&self.wanted.server, candidates);
        }
    }
}

/// Whether anybody can be at this address.
const fn is_reached(address: SocketAddr) -> bool {
    let ip = address.ip();
    address.port() != 0 && !ip.is_unspecified() && !ip.is_multicast()
}
