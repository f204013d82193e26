//! The STUN and TURN servers that this node uses, and the candidates gathered from them for SDP answers. [`stun`] and
//! [`turn`] are the clients.

pub(crate) mod stun;
pub(crate) mod turn;

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tracing::warn;
use weft_config::protocols::webrtc::IceServer;
use weft_proto::webrtc::answer::{Candidate, CandidateKind};
use weft_proto::webrtc::server_url::{ServerKind, ServerTransport, ServerUrl};

/// A server to query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct IceServerTarget {
    /// The configured entry.
    pub(super) server: IceServer,
    /// Its parsed URL.
    pub(super) url: ServerUrl,
}

/// The candidates gathered from one server.
#[derive(Clone, Debug)]
struct ServerCandidates {
    server: IceServer,
    /// The server has responded or failed.
    is_settled: bool,
    candidates: Vec<Candidate>,
}

#[derive(Clone, Debug)]
struct CandidateGathering {
    servers: Vec<ServerCandidates>,
    /// SDP answers wait for the servers until this deadline.
    until: Instant,
}

/// All STUN and TURN servers that this node uses.
#[derive(Debug)]
pub(crate) struct IceServers {
    target: watch::Sender<Arc<[IceServerTarget]>>,
    gathering: watch::Sender<CandidateGathering>,
    /// Peers that need a TURN permission, with the number of sessions for each.
    peers: watch::Sender<PermittedPeers>,
}

type PermittedPeers = HashMap<IpAddr, u32>;

/// Limit on peer addresses per session. A browser has a few in each address family.
const PERMITS_MAX: usize = 16;

/// A session's TURN permissions, released on drop.
#[derive(Debug)]
pub(super) struct TurnPermissions {
    /// `None` if there is no TURN server.
    peers: Option<watch::Sender<PermittedPeers>>,
    own: Vec<IpAddr>,
}

impl TurnPermissions {
    /// Adds permissions for these peers.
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
    /// Replaces the set of servers. STUN servers are used only if there is a UDP media port (`has_udp`). SDP answers
    /// wait up to `timeout` for new servers.
    pub(crate) fn set(&self, servers: &[IceServer], has_udp: bool, timeout: Duration) {
        let is_usable = |target: &IceServerTarget| has_udp || target.url.kind == ServerKind::Turn;
        let target: Arc<[IceServerTarget]> = servers.iter().filter_map(target).filter(is_usable).collect();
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

    /// Watches the set of servers.
    pub(super) fn subscribe(&self) -> watch::Receiver<Arc<[IceServerTarget]>> {
        self.target.subscribe()
    }

    /// An empty set of TURN permissions for a new session.
    pub(super) fn permits(&self) -> TurnPermissions {
        let has_turn = self.target.borrow().iter().any(|target| target.url.kind == ServerKind::Turn);
        TurnPermissions { peers: has_turn.then(|| self.peers.clone()), own: Vec::new() }
    }

    /// Watches the peers that need a permission, across all sessions.
    pub(super) fn peers(&self) -> watch::Receiver<PermittedPeers> {
        self.peers.subscribe()
    }

    /// Stores a server's candidates; empty if it has failed.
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

    /// Waits until every server has responded or failed, up to the configured timeout.
    pub(super) async fn gathered(&self) {
        let mut gathering = self.gathering.subscribe();
        let until = gathering.borrow().until;
        let settled = gathering.wait_for(|gathering| gathering.servers.iter().all(|found| found.is_settled));
        let _ = timeout_at(until, settled).await;
    }

    /// All of this node's candidates: `hosts`, then the gathered ones.
    pub(super) fn candidates(&self, hosts: &[Candidate]) -> Vec<Candidate> {
        let mut all = hosts.to_vec();
        for found in self.gathering.borrow().servers.iter().flat_map(|found| &found.candidates) {
            // Skip duplicates: without NAT the reflexive address is a host address, and two servers may report the same
            // one.
            if !all.iter().any(|known| known.address == found.address && !known.is_tcp) {
                all.push(found.clone());
            }
        }
        all
    }

    /// Formats the local candidate (type, transport, address, port) through which a client at `from` reached the media
    /// port at `ip`.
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

    /// The NAT address through which a client at `from` reached `ip`, if it cannot have done so directly because `ip`
    /// was not advertised or is not routable from there.
    fn seen_from(&self, from: IpAddr, ip: IpAddr, hosts: &[Candidate]) -> Option<SocketAddr> {
        let is_advertised = hosts.iter().any(|host| host.address.ip() == ip && !host.is_tcp);
        if is_advertised && (!is_private(ip) || is_private(from)) {
            return None;
        }
        let gathering = self.gathering.borrow();
        let mut found = gathering.servers.iter().flat_map(|found| &found.candidates);
        found.find(|one| matches!(one.origin, CandidateKind::Reflexive(base) if base.ip() == ip)).map(|one| one.address)
    }
}

/// Whether an address is not globally routable.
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

    /// Whether an SDP answer would have to wait now.
    async fn waits(servers: &IceServers) -> bool {
        servers.gathered().now_or_never().is_none()
    }

    #[tokio::test]
    async fn gathering_waits_until_timeout() {
        let (servers, long) = (IceServers::default(), Duration::from_secs(3600));
        assert!(!waits(&servers).await, "no servers");
        servers.set(&[server("stun:a"), server("stun:b")], true, long);
        servers.settle(&server("stun:a"), Vec::new());
        assert!(waits(&servers).await);
        servers.settle(&server("stun:b"), Vec::new());
        assert!(!waits(&servers).await);
        servers.set(&[server("stun:b"), server("stun:c")], true, long);
        assert!(waits(&servers).await, "a new server");
        servers.settle(&server("stun:c"), Vec::new());
        assert!(!waits(&servers).await, "the old server has already responded");
        servers.set(&[server("stun:d")], true, Duration::ZERO);
        servers.gathered().await;
    }

    #[test]
    fn gathered_candidates_follow_hosts() {
        let servers = IceServers::default();
        let hosts = [Candidate::udp(address("10.0.0.1:8189")), Candidate::tcp(address("198.51.100.1:8189"))];
        servers.set(&[server("stun:a"), server("stun:b"), server("nonsense")], true, Duration::ZERO);
        servers.settle(&server("stun:a"), vec![reflexive("198.51.100.1:8189", "10.0.0.1:8189")]);
        servers.settle(&server("stun:b"), vec![reflexive("198.51.100.1:8189", "10.0.0.1:8189")]);
        servers.settle(&server("stun:c"), vec![reflexive("198.51.100.9:1", "10.0.0.1:8189")]);
        let advertised = servers.candidates(&hosts);
        assert_eq!(advertised.iter().map(Candidate::kind).collect::<Vec<_>>(), ["host", "host", "srflx"]);
        servers.settle(&server("stun:a"), Vec::new());
        servers.settle(&server("stun:b"), vec![reflexive("10.0.0.1:8189", "10.0.0.1:8189")]);
        assert_eq!(servers.candidates(&hosts), hosts, "no NAT");
        servers.set(&[server("stun:a")], false, Duration::ZERO);
        assert!(servers.subscribe().borrow().is_empty(), "STUN needs a UDP port");
    }

    #[test]
    fn local_candidate_accounts_for_nat() {
        let servers = IceServers::default();
        let hosts = [Candidate::udp(address("10.0.0.1:8189"))];
        servers.set(&[server("stun:a")], true, Duration::ZERO);
        servers.settle(&server("stun:a"), vec![reflexive("198.51.100.1:9000", "10.0.0.1:8189")]);
        let local = |to: &str, hosts: &[Candidate]| {
            servers.local_candidate(("10.0.0.1".parse().ok(), 8189), address(to).ip(), hosts)
        };
        assert_eq!(local("10.0.0.9:5000", &hosts), "host/udp/10.0.0.1/8189");
        assert_eq!(local("203.0.113.9:5000", &hosts), "srflx/udp/198.51.100.1/9000");
        assert_eq!(local("10.0.0.9:5000", &[]), "srflx/udp/198.51.100.1/9000", "no host candidate was advertised");
    }

    #[test]
    fn permissions_are_reference_counted() {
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
