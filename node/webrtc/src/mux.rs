//! Finds the session of a datagram on any of WebRTC's transports: by the username fragment in a connectivity check, or
//! else by an address that a check has validated.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::RwLock;
use tokio::sync::mpsc::Sender;
use weft_proto::webrtc::ice::{CandidatePair, LocalEndpoint};
use weft_proto::webrtc::stun::{self, Class};
use weft_serve::io::worker::udp::{UdpInbox, UdpPort, UdpRouter};

use super::tcp::IceTcpWrite;
use super::turn_relay::{TurnCommand, TurnRelay};

/// A session's datagrams, tagged with the candidate pair on which they came.
pub(super) type SessionInbox = UdpInbox<CandidatePair>;

/// The transports' handle to a session.
#[derive(Clone, Debug, Default)]
pub(super) struct IceTarget {
    pub(super) inbox: Arc<SessionInbox>,
    /// The DTLS handshake is done.
    pub(super) is_established: Arc<AtomicBool>,
}

/// The sessions and transports of the node.
#[derive(Debug, Default)]
pub(crate) struct Mux {
    /// Sessions by local username fragment.
    names: RwLock<HashMap<Box<str>, IceTarget>>,
    /// Sessions by validated address.
    router: UdpRouter<CandidatePair>,
    /// Write queues of TCP connections, by connection id.
    connections: RwLock<HashMap<u64, Sender<IceTcpWrite>>>,
    connected: AtomicU64,
    /// Allocations at TURN servers, by their numbers.
    relays: RwLock<HashMap<u32, Arc<TurnRelay>>>,
    allocated: AtomicU32,
    /// Subscribers to the responses of each STUN server.
    servers: RwLock<HashMap<SocketAddr, Vec<Sender<StunResponse>>>>,
}

/// A response from a STUN server.
#[derive(Clone, Debug)]
pub(super) struct StunResponse {
    /// The server.
    pub(super) from: SocketAddr,
    /// The local address that received it, if known.
    pub(super) to: Option<IpAddr>,
    /// The STUN message.
    pub(super) bytes: Bytes,
}

/// Receives a STUN server's responses until dropped.
pub(super) struct StunSubscription<'a> {
    mux: &'a Mux,
    server: SocketAddr,
    answers: Sender<StunResponse>,
}

impl Drop for StunSubscription<'_> {
    fn drop(&mut self) {
        let mut servers = self.mux.servers.write();
        if let Some(asking) = servers.get_mut(&self.server) {
            asking.retain(|known| !known.same_channel(&self.answers));
            if asking.is_empty() {
                servers.remove(&self.server);
            }
        }
    }
}

impl Mux {
    /// Subscribes `answers` to this STUN server's responses. Every subscriber gets a copy, unless its channel is full.
    pub(super) fn ask(&self, server: SocketAddr, answers: Sender<StunResponse>) -> StunSubscription<'_> {
        self.servers.write().entry(server).or_default().push(answers.clone());
        StunSubscription { mux: self, server, answers }
    }

    /// Routes checks with this username fragment to `session`.
    pub(super) fn add_name(&self, ufrag: &str, session: &IceTarget) {
        self.names.write().insert(ufrag.into(), session.clone());
    }

    /// Removes a username fragment.
    pub(super) fn remove_name(&self, ufrag: &str) {
        self.names.write().remove(ufrag);
    }

    /// Registers a TCP connection and returns its id.
    pub(super) fn connect(&self, queue: Sender<IceTcpWrite>) -> u64 {
        let id = self.connected.fetch_add(1, Ordering::Relaxed);
        self.connections.write().insert(id, queue);
        id
    }

    /// Unregisters a TCP connection.
    pub(super) fn disconnect(&self, id: u64) {
        self.connections.write().remove(&id);
    }

    /// Queues a packet on a connection, or drops it if the queue is full.
    pub(super) fn write(&self, id: u64, write: IceTcpWrite) {
        let queue = self.connections.read().get(&id).cloned();
        let _ = queue.map(|queue| queue.try_send(write));
    }

    /// Registers a TURN allocation under a new number.
    pub(super) fn add_relay(&self, make: impl FnOnce(u32) -> TurnRelay) -> Arc<TurnRelay> {
        let relay = Arc::new(make(self.allocated.fetch_add(1, Ordering::Relaxed)));
        self.relays.write().insert(relay.number(), relay.clone());
        relay
    }

    /// Unregisters a TURN allocation.
    pub(super) fn remove_relay(&self, number: u32) {
        self.relays.write().remove(&number);
    }

    /// The allocation with this number, if it is still there.
    pub(super) fn relay(&self, number: u32) -> Option<Arc<TurnRelay>> {
        self.relays.read().get(&number).cloned()
    }

    /// Routes a candidate pair to `inbox`. An authenticated check must have just arrived on it.
    pub(super) fn add_pair(&self, pair: CandidatePair, inbox: &Arc<SessionInbox>) {
        match pair.from {
            LocalEndpoint::Udp(_) => self.router.insert(pair.to, inbox, pair),
            // A TCP connection belongs to a single session.
            LocalEndpoint::Tcp(_) => {}
            LocalEndpoint::Relay(number) => {
                self.relay(number).iter().for_each(|relay| relay.router.insert(pair.to, inbox, pair));
            }
        }
    }

    /// Forgets a candidate pair, unless another session has it now.
    pub(super) fn remove_pair(&self, pair: CandidatePair, inbox: &Arc<SessionInbox>) {
        match pair.from {
            LocalEndpoint::Udp(_) => drop(self.router.remove(pair.to, inbox)),
            LocalEndpoint::Tcp(_) => {}
            LocalEndpoint::Relay(number) => {
                self.relay(number).iter().for_each(|relay| relay.remove_address(pair.to, inbox));
            }
        }
    }

    /// Binds a TURN channel if the newly selected pair is relayed.
    pub(super) fn select_pair(&self, pair: CandidatePair) {
        if let LocalEndpoint::Relay(number) = pair.from {
            self.relay(number).iter().for_each(|relay| relay.command(TurnCommand::Bind(pair.to)));
        }
    }

    /// The session that a connectivity check names.
    pub(super) fn named(&self, check: &[u8]) -> Option<IceTarget> {
        self.named_in(&stun::StunMessage::parse(check)?)
    }

    fn named_in(&self, check: &stun::StunMessage<'_>) -> Option<IceTarget> {
        let (receiver, _) = check.username()?;
        self.names.read().get(receiver).cloned()
    }

    /// Finds a datagram's session: by username for a check, otherwise by source address. Responses (RFC 8489 section
    /// 9.1.3) and keep-alives (RFC 8445 section 11) carry no username.
    pub(super) fn find(
        &self,
        bytes: &[u8],
        by_address: impl FnOnce() -> Option<Arc<SessionInbox>>,
    ) -> Option<Arc<SessionInbox>> {
        if !stun::is_stun(bytes) {
            return by_address();
        }
        let message = stun::StunMessage::parse(bytes)?;
        if message.class() != Class::Request {
            return by_address();
        }
        self.named_in(&message).map(|session| session.inbox)
    }

    /// Finds the session of a datagram on the UDP port. Responses from STUN servers go to their subscribers instead.
    pub(super) fn find_at_port(&self, from: SocketAddr, to: Option<IpAddr>, bytes: &[u8]) -> Option<Arc<SessionInbox>> {
        self.find(bytes, || {
            if stun::is_stun(bytes)
                && let Some(answers) = self.servers.read().get(&from)
            {
                for asking in answers {
                    let _ = asking.try_send(StunResponse { from, to, bytes: Bytes::copy_from_slice(bytes) });
                }
                return None;
            }
            self.router.find(from).map(|(inbox, _)| inbox)
        })
    }

    /// Delivers a socket's datagrams to their sessions, forever. Datagrams from unknown senders are dropped unanswered.
    pub(crate) async fn receive(&self, port: &UdpPort) {
        let route = |from, to, bytes: &[u8]| {
            if let Some(inbox) = self.find_at_port(from, to, bytes) {
                inbox.deliver(CandidatePair { from: LocalEndpoint::Udp(to), to: from }, bytes);
            }
        };
        port.receive(route).await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;
    use weft_proto::webrtc::stun::{IceRole, StunWriter};

    use super::*;

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([192, 0, 2, 1], port))
    }

    #[test]
    fn stun_responses_route_by_address() {
        let (mux, session) = (Mux::default(), IceTarget::default());
        mux.add_name("here", &session);
        let found = |port, bytes: Vec<u8>| mux.find_at_port(address(port), None, &bytes).is_some();
        let check = |name| StunWriter::request(&[1; 12], (name, "there"), 7, IceRole::Controlling(1)).signed("x");
        assert!(found(1, check("here")) && !found(1, check("elsewhere")));
        let answer = || StunWriter::success(&[1; 12], address(9)).signed("x");
        assert!(!found(1, answer()), "the address is not validated yet");
        mux.add_pair(CandidatePair { from: LocalEndpoint::Udp(None), to: address(1) }, &session.inbox);
        assert!(found(1, answer()) && !found(2, answer()));
        let keep_alive = [&[0, 0x11, 0, 0, 0x21, 0x12, 0xa4, 0x42][..], &[1; 12]].concat();
        assert!(stun::is_indication(&keep_alive));
        assert!(found(1, keep_alive.clone()) && !found(2, keep_alive));
    }

    #[test]
    fn server_responses_go_to_subscribers() {
        let (mux, (sender, mut answers)) = (Mux::default(), mpsc::channel(1));
        let answer = || Bytes::from(StunWriter::success(&[1; 12], address(9)).unsigned());
        let asked = mux.ask(address(1), sender);
        for _ in 0..3 {
            assert!(mux.find_at_port(address(1), None, &answer()).is_none(), "excess responses are dropped");
        }
        assert_eq!(answers.try_recv().map(|answered| answered.from), Ok(address(1)));
        // A new subscription may overlap with the previous one.
        let (sender, mut next) = mpsc::channel(1);
        let other = mux.ask(address(1), sender);
        drop(asked);
        assert!(mux.find_at_port(address(1), None, &answer()).is_none());
        assert!(next.try_recv().is_ok() && answers.try_recv().is_err());
        drop(other);
        mux.find_at_port(address(1), None, &answer());
        assert!(answers.try_recv().is_err());
    }
}
