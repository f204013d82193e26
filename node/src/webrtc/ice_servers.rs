//! The STUN and TURN servers that this node asks itself: which they are, and what they have said so far. Answers to clients have
//! that in them. [`stun`] and [`turn`] ask.

pub(crate) mod stun;
pub(crate) mod turn;

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tracing::warn;
use weft_proto::webrtc::answer::{Candidate, CandidateKind};
use weft_proto::webrtc::server_url::{ServerKind, ServerTransport, ServerUrl};

use super::config::IceServer;

/// A server that is to be asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct IceServerTarget {
    /// As it is configured.
    pub(super) server: IceServer,
    /// Its URL, taken apart.
    pub(super) url: ServerUrl,
}

/// What a server has said.
#[derive(Clone, Debug)]
struct ServerCandidates {
    server: IceServer,
    /// It has answered, or is known not to.
    is_settled: bool,
    candidates: Vec<Candidate>,
}

#[derive(Clone, Debug)]
struct CandidateGathering {
    servers: Vec<ServerCandidates>,
    /// Answers to clients wait for the servers up to here.
    until: Instant,
}

/// All servers that this node asks itself.
#[derive(Debug)]
pub(crate) struct IceServers {
    target: watch::Sender<Arc<[IceServerTarget]>>,
    gathering: watch::Sender<CandidateGathering>,
    /// Whom TURN servers are to let through, and for how many sessions.
    peers: watch::Sender<PermittedPeers>,
}

type PermittedPeers = HashMap<IpAddr, u32>;

/// Addresses that a session names: a browser has some, of two families.
const PERMITS_MAX: usize = 16;

/// Whom TURN servers let through for a session, as long as this is there.
#[derive(Debug)]
pub(super) struct TurnPermissions {
    /// None where there is no TURN server.
    peers: Option<watch::Sender<PermittedPeers>>,
    own: Vec<IpAddr>,
}

impl TurnPermissions {
    /// Lets these through as well.
    pub(super) fn add<'a>(&mut self, peers: impl Iterator<Item = &'a IpAddr>) {
        let Some(all) = &self.peers else { return };
        let before = self.own.len();
        for ip in peers.map(IpAddr::to_canonical).filter(|ip| !ip.is_unspecified() && !ip.is_multicast()) {
            if self.own.len() < PERMITS_MAX && !self.own.contains(&ip) {
                self.own.push(ip);
            }
        }
        let new = &self.own[before..];
        if !new.is_empty() {
            all.send_modify(|all| new.iter().for_each(|ip| *all.entry(*ip).or_default() += 1));
        }
    }
}

impl Drop for TurnPermissions {
    fn drop(&mut self) {
        let Some(all) = self.peers.as_ref().filter(|_| !self.own.is_empty()) else { return };
        all.send_modify(|all| {
            for ip in &self.own {
                if let Some(count) = all.get_mut(ip) {
                    *count -= 1;
                    if *count == 0 {
                        all.remove(ip);
                    }
                }
            }
        });
    }
}

impl Default for IceServers {
    fn default() -> Self {
        let gathering = CandidateGathering { servers: Vec::new(), until: Instant::now() };
        let (target, peers) = (watch::channel(Arc::default()).0, watch::channel(PermittedPeers::default()).0);
        Self { target, gathering: watch::channel(gathering).0, peers }
    }
}

impl IceServers {
    /// Asks these from now on, and no others. `has_udp`: there is a port for media that STUN servers can see. Answers wait for new
    /// ones for `timeout`.
    pub(crate) fn set(&self, servers: &[IceServer], has_udp: bool, timeout: Duration) {
        let is_asked = |target: &IceServerTarget| has_udp || target.url.kind == ServerKind::Turn;
        let target: Arc<[IceServerTarget]> = servers.iter().filter_map(target).filter(is_asked).collect();
        if *self.target.borrow() == target {
            return;
        }
        self.gathering.send_modify(|gathering| {
            let is_wanted = |found: &ServerCandidates| target.iter().any(|target| target.server == found.server);
            gathering.servers.retain(is_wanted);
            for IceServerTarget { server, .. } in target.iter() {
                if !gathering.servers.iter().any(|found| found.server == *server) {
                    let found = ServerCandidates { server: server.clone(), is_settled: false, candidates: Vec::new() };
                    gathering.servers.push(found);
                    gathering.until = Instant::now() + timeout;
                }
            }
        });
        self.target.send_replace(target);
    }

    /// What is to be asked, as it changes.
    pub(super) fn subscribe(&self) -> watch::Receiver<Arc<[IceServerTarget]>> {
        self.target.subscribe()
    }

    /// Nobody yet, whom TURN servers let through for a session.
    pub(super) fn permits(&self) -> TurnPermissions {
        let has_turn = self.target.borrow().iter().any(|target| target.url.kind == ServerKind::Turn);
        TurnPermissions { peers: has_turn.then(|| self.peers.clone()), own: Vec::new() }
    }

    /// Whom they are to let through for all sessions, as it changes.
    pub(super) fn peers(&self) -> watch::Receiver<PermittedPeers> {
        self.peers.subscribe()
    }

    /// A server has said this; nothing where it is known not to answer.
    pub(super) fn settle(&self, server: &IceServer, candidates: Vec<Candidate>) {
        self.gathering.send_if_modified(|gathering| {
            let known = gathering.servers.iter_mut().find(|found| found.server == *server);
            let Some(found) = known.filter(|found| !found.is_settled || found.candidates != candidates) else {
                return false;
            };
            (found.is_settled, found.candidates) = (true, candidates);
            true
        });
    }

    /// Waits until all servers have answered or are known not to, but no longer than is configured.
    pub(super) async fn gathered(&self) {
        let mut gathering = self.gathering.subscribe();
        let until = gathering.borrow().until;
        let settled = gathering.wait_for(|gathering| gathering.servers.iter().all(|found| found.is_settled));
        let _ = timeout_at(until, settled).await;
    }

    /// Where clients reach this node: `hosts`, and what servers have said beside that.
    pub(super) fn candidates(&self, hosts: &[Candidate]) -> Vec<Candidate> {
        let mut all = hosts.to_vec();
        for found in self.gathering.borrow().servers.iter().flat_map(|found| &found.candidates) {
            // Without NAT the machine is seen where it is; two servers see the same.
            if !all.iter().any(|known| known.address == found.address && !known.is_tcp) {
                all.push(found.clone());
            }
        }
        all
    }

    /// The candidate through which a client at `from` has reached the port of media at `ip`, if that is known: kind, transport,
    /// address and port.
    pub(super) fn local_candidate(
        &self,
        (ip, port): (Option<IpAddr>, u16),
        from: IpAddr,
        hosts: &[Candidate],
    ) -> String {
        let seen = ip.and_then(|ip| self.seen_from(from, ip, hosts));
        match (seen, ip) {
            (Some(seen), _) => format!("srflx/udp/{}/{}", seen.ip(), seen.port()),
            (None, Some(ip)) => format!("host/udp/{ip}/{port}"),
            (None, None) => format!("host/udp//{port}"),
        }
    }

    /// The address of a NAT through which a client at `from` has reached `ip`, if it cannot have reached that itself: it was not told
    /// of it, or the address leads nowhere from there.
    fn seen_from(&self, from: IpAddr, ip: IpAddr, hosts: &[Candidate]) -> Option<SocketAddr> {
        let is_told = hosts.iter().any(|host| host.address.ip() == ip && !host.is_tcp);
        if is_told && (!is_private(ip) || is_private(from)) {
            return None;
        }
        let gathering = self.gathering.borrow();
        let mut found = gathering.servers.iter().flat_map(|found| &found.candidates);
        found.find(|one| matches!(one.origin, CandidateKind::Reflexive(base) if base.ip() == ip)).map(|one| one.address)
    }
}

/// Whether an address is known on its own network only.
const fn is_private(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_private() || ip.is_loopback() || ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_loopback() || ip.is_unique_local() || ip.is_unicast_link_local(),
    }
}

fn target(server: &IceServer) -> Option<IceServerTarget> {
    let url = match ServerUrl::parse(&server.url) {
        Ok(url) => url,
        Err(error) => {
            warn!("webrtcICEServers2: {}: {error}; this node does not use it", server.url);
            return None;
        }
    };
    match (url.kind, url.transport) {
        (ServerKind::Stun, ServerTransport::Udp) => Some(IceServerTarget { server: server.clone(), url }),
        (ServerKind::Stun, _) => {
            warn!(
                "webrtcICEServers2: {}: STUN can discover the media port only over UDP; this node does not use it",
                server.url
            );
            None
        }
        (ServerKind::Turn, _) if server.username.is_empty() => {
            warn!("webrtcICEServers2: {}: it has no username; this node does not use it", server.url);
            None
        }
        (ServerKind::Turn, _) => Some(IceServerTarget { server: server.clone(), url }),
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn server(url: &str) -> IceServer {
        IceServer { url: url.into(), username: String::new(), password: String::new(), client_only: false }
    }

    fn address(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    fn reflexive(seen: &str, base: &str) -> Candidate {
        Candidate::reflexive(address(seen), address(base))
    }

    /// Whether answers to clients would wait now.
    async fn waits(servers: &IceServers) -> bool {
        servers.gathered().now_or_never().is_none()
    }

    #[tokio::test]
    async fn answers_wait_for_servers_but_not_for_long() {
        let (servers, long) = (IceServers::default(), Duration::from_secs(3600));
        assert!(!waits(&servers).await, "there are none");
        servers.set(&[server("stun:a"), server("stun:b")], true, long);
        servers.settle(&server("stun:a"), Vec::new());
        assert!(waits(&servers).await);
        servers.settle(&server("stun:b"), Vec::new());
        assert!(!waits(&servers).await);
        servers.set(&[server("stun:b"), server("stun:c")], true, long);
        assert!(waits(&servers).await, "another one");
        servers.settle(&server("stun:c"), Vec::new());
        assert!(!waits(&servers).await, "the one of before has answered already");
        servers.set(&[server("stun:d")], true, Duration::ZERO);
        servers.gathered().await;
    }

    #[test]
    fn what_servers_have_said_stands_behind_the_hosts() {
        let servers = IceServers::default();
        let hosts = [Candidate::udp(address("10.0.0.1:8189")), Candidate::tcp(address("198.51.100.1:8189"))];
        servers.set(&[server("stun:a"), server("stun:b"), server("nonsense")], true, Duration::ZERO);
        servers.settle(&server("stun:a"), vec![reflexive("198.51.100.1:8189", "10.0.0.1:8189")]);
        servers.settle(&server("stun:b"), vec![reflexive("198.51.100.1:8189", "10.0.0.1:8189")]);
        servers.settle(&server("stun:c"), vec![reflexive("198.51.100.9:1", "10.0.0.1:8189")]);
        let told = servers.candidates(&hosts);
        assert_eq!(told.iter().map(Candidate::kind).collect::<Vec<_>>(), ["host", "host", "srflx"]);
        servers.settle(&server("stun:a"), Vec::new());
        servers.settle(&server("stun:b"), vec![reflexive("10.0.0.1:8189", "10.0.0.1:8189")]);
        assert_eq!(servers.candidates(&hosts), hosts, "no NAT");
        servers.set(&[server("stun:a")], false, Duration::ZERO);
        assert!(servers.subscribe().borrow().is_empty(), "there is no port that it could see");
    }

    #[test]
    fn operators_see_through_which_address_a_client_came() {
        let servers = IceServers::default();
        let hosts = [Candidate::udp(address("10.0.0.1:8189"))];
        servers.set(&[server("stun:a")], true, Duration::ZERO);
        servers.settle(&server("stun:a"), vec![reflexive("198.51.100.1:9000", "10.0.0.1:8189")]);
        let local = |to: &str, hosts: &[Candidate]| {
            servers.local_candidate(("10.0.0.1".parse().ok(), 8189), address(to).ip(), hosts)
        };
        assert_eq!(local("10.0.0.9:5000", &hosts), "host/udp/10.0.0.1/8189");
        assert_eq!(local("203.0.113.9:5000", &hosts), "srflx/udp/198.51.100.1/9000");
        assert_eq!(local("10.0.0.9:5000", &[]), "srflx/udp/198.51.100.1/9000", "it was told of nothing else");
    }

    #[test]
    fn peers_are_let_through_as_long_as_a_session_wants_them() {
        let servers = IceServers::default();
        let [one, two] = [[192, 0, 2, 1], [192, 0, 2, 2]].map(IpAddr::from);
        let mut nobody = servers.permits();
        nobody.add([one].iter());
        assert!(servers.peers().borrow().is_empty(), "there is no TURN server");
        let turn = IceServer { username: "joe".into(), ..server("turn:t") };
        servers.set(&[server("turn:nobody"), turn], false, Duration::ZERO);
        assert_eq!(servers.subscribe().borrow().len(), 1, "the other one has no user");
        let (mut first, mut second) = (servers.permits(), servers.permits());
        first.add([one, one, two, IpAddr::from([0; 4])].iter());
        second.add([one].iter());
        let all = || servers.peers().borrow().clone();
        assert_eq!(all(), HashMap::from([(one, 2), (two, 1)]));
        second.add((0..100).map(|last| IpAddr::from([198, 51, 100, last])).collect::<Vec<_>>().iter());
        assert_eq!(all().len(), 2 + PERMITS_MAX - 1);
        drop(second);
        assert_eq!(all(), HashMap::from([(one, 1), (two, 1)]));
        drop((first, nobody));
        assert!(all().is_empty());
    }
}
