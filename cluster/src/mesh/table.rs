//! Tracks the connected peers and decides which of several connections to a peer is kept. Performs no I/O.
//!
//! Both nodes of a pair dial, because either may be unable to. Establishing a connection takes three messages: the
//! dialer's hello, the acceptor's hello, and the dialer's confirmation. The dialer starts using the connection when it
//! sends the confirmation, and the acceptor when it receives it. If both dial at once, the connection dialed by the
//! lower id wins: that node refuses a hello while its own is in flight, and the other node abandons its attempt when it
//! receives one. So a node never confirms one connection while accepting another, and no connection in use is closed.
//!
//! A node of the same cluster that this node does not know is admitted as a guest. It may have joined while this node
//! was away, and if it is now the leader, there may be no other way to learn about it. Guests are never dialed, and a
//! higher layer decides what they may request.
//!
//! A node only dials when it has no connection. If the same process dials again, it has lost the old connection, even
//! if this node has not noticed yet, so the new one replaces it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::Notify;
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::hello::Hello;

use super::refusal::ConnectionRefusal;
use super::transport::PeerAddress;
use crate::limits::MEMBERS_MAX;

/// All peers of a node.
#[derive(Debug)]
pub(crate) struct PeerTable<C> {
    me: Hello,
    slots: BTreeMap<NodeId, PeerSlot<C>>,
    /// Nodes that were removed from the cluster.
    removed: BTreeSet<NodeId>,
    /// Members that are never dialed, and may not forward calls.
    edges: BTreeSet<NodeId>,
    /// The last serial number given to an attempt, link or lifeline.
    serial: u64,
    /// Whether this node is shutting down and no longer admits guests.
    is_leaving: bool,
}

#[derive(Debug)]
struct PeerSlot<C> {
    peer: PeerAddress,
    /// Whether the peer has a valid certificate but is not known to be a member.
    guest: bool,
    /// The highest incarnation that is known to have existed.
    known: u64,
    link: Option<PeerLink<C>>,
    dial: DialState,
    /// The inbound attempt that we have responded to and that awaits the peer's confirmation.
    answered: Option<u64>,
    lifeline: Option<Lifeline>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DialState {
    Idle,
    /// The TLS handshake is in progress, and no hello has been sent.
    Handshake(u64),
    /// The hello has been sent.
    Greeting(u64),
}

/// An established connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PeerLink<C> {
    pub(crate) connection: C,
    pub(crate) serial: u64,
    pub(crate) incarnation: u64,
    pub(crate) process: u64,
    pub(crate) level: u32,
    /// Whether this node dialed the connection.
    pub(crate) dialed: bool,
}

#[derive(Debug)]
struct Lifeline {
    serial: u64,
    process: u64,
    close_signal: Arc<Notify>,
}

/// The next step for the task that dials a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DialAction {
    /// Dial the peer at this address.
    Dial { attempt: u64, address: String },
    /// Wait until the table changes.
    Wait,
    /// Stop, because the node is no longer a peer.
    Stop,
}

/// The connection and lifeline of a removed or superseded peer, which the caller must close.
#[derive(Debug)]
pub(crate) struct Displaced<C> {
    pub(crate) link: Option<PeerLink<C>>,
    pub(crate) close_signal: Option<Arc<Notify>>,
}

impl<C: Clone> PeerTable<C> {
    pub(crate) fn new(me: Hello) -> Self {
        Self {
            me,
            slots: BTreeMap::new(),
            removed: BTreeSet::new(),
            edges: BTreeSet::new(),
            serial: 0,
            is_leaving: false,
        }
    }

    /// Updates this node's hello.
    pub(crate) fn change(&mut self, change: impl Fn(&mut Hello)) {
        change(&mut self.me);
    }

    /// Sets the nodes that were permanently removed.
    pub(crate) fn set_removed(&mut self, removed: BTreeSet<NodeId>) {
        self.removed = removed;
    }

    /// Sets the members that are edges.
    pub(crate) fn set_edges(&mut self, edges: BTreeSet<NodeId>) {
        self.edges = edges;
    }

    /// Whether a node is a known member, and neither an edge nor a pool node.
    pub(crate) fn is_core_peer(&self, node: NodeId) -> bool {
        self.slots.get(&node).is_some_and(|slot| !slot.guest) && !self.edges.contains(&node) && !node.is_pool()
    }

    fn number(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    /// Replaces the set of peers. Returns the new peers, and the connections to close because their peer was dropped or
    /// their process is known to be gone.
    pub(crate) fn set_peers(&mut self, peers: BTreeMap<NodeId, PeerAddress>) -> (Vec<NodeId>, Vec<Displaced<C>>) {
        let mut left = Vec::new();
        let gone = self.slots.extract_if(.., |node, _| !peers.contains_key(node));
        left.extend(gone.map(|(_, slot)| Displaced {
            link: slot.link,
            close_signal: slot.lifeline.map(|lifeline| lifeline.close_signal),
        }));
        let mut added = Vec::new();
        for (node, peer) in peers {
            if node == self.me.node {
                continue;
            }
            let slot = self.slots.entry(node).or_insert_with(|| {
                added.push(node);
                PeerSlot::new(peer.clone())
            });
            if core::mem::take(&mut slot.guest) {
                added.push(node);
            }
            slot.known = slot.known.max(peer.incarnation);
            slot.peer = peer;
            if slot.link.as_ref().is_some_and(|link| link.incarnation < slot.known) {
                let close_signal = slot.lifeline.take().map(|lifeline| lifeline.close_signal);
                left.push(Displaced { link: slot.link.take(), close_signal });
            }
        }
        (added, left)
    }

    /// Returns the next step for dialing a peer.
    pub(crate) fn next(&mut self, node: NodeId) -> DialAction {
        let attempt = self.number();
        let Some(slot) = self.slots.get_mut(&node).filter(|slot| !slot.guest) else { return DialAction::Stop };
        if slot.link.is_some() || slot.answered.is_some() || slot.dial != DialState::Idle || self.edges.contains(&node)
        {
            return DialAction::Wait;
        }
        slot.dial = DialState::Handshake(attempt);
        DialAction::Dial { attempt, address: slot.peer.address.clone() }
    }

    /// Called after the TLS handshake. Returns whether to send the hello: not if the peer's own attempt has been
    /// accepted in the meantime.
    pub(crate) fn may_send_hello(&mut self, node: NodeId, attempt: u64) -> bool {
        let Some(slot) = self.slots.get_mut(&node) else { return false };
        let is_current = slot.dial == DialState::Handshake(attempt);
        if is_current {
            slot.dial = DialState::Greeting(attempt);
        }
        is_current
    }

    /// Handles the peer's response to our hello. Returns the link to confirm and use, or else the refusal, which is
    /// `None` if the attempt was abandoned.
    pub(crate) fn greeted(
        &mut self,
        node: NodeId,
        attempt: u64,
        hello: &Hello,
        connection: C,
    ) -> Result<PeerLink<C>, Option<ConnectionRefusal>> {
        let level = self.check(node, hello).map_err(Some)?;
        let Some(slot) = self.slots.get_mut(&node) else { return Err(None) };
        if slot.dial != DialState::Greeting(attempt) {
            return Err(None);
        }
        slot.dial = DialState::Idle;
        Ok(slot.install(PeerLink::of(hello, connection, attempt, level, true)).0)
    }

    /// Records that an outbound attempt has failed.
    pub(crate) fn gave_up(&mut self, node: NodeId, attempt: u64) {
        if let Some(slot) = self.slots.get_mut(&node)
            && [DialState::Handshake(attempt), DialState::Greeting(attempt)].contains(&slot.dial)
        {
            slot.dial = DialState::Idle;
        }
    }

    /// Handles a hello from the node that a certificate identifies. Returns the attempt's number if it is accepted.
    pub(crate) fn on_hello(&mut self, certified: NodeId, hello: &Hello) -> Result<u64, ConnectionRefusal> {
        self.check(certified, hello)?;
        let attempt = self.number();
        if !self.slots.contains_key(&certified) && !self.has_room_for_guest() {
            return Err(ConnectionRefusal::NotAMember);
        }
        let slot = self.slots.entry(certified).or_insert_with(PeerSlot::guest);
        if matches!(slot.dial, DialState::Greeting(_)) && self.me.node < certified {
            return Err(ConnectionRefusal::Simultaneous);
        }
        slot.dial = DialState::Idle;
        slot.answered = Some(attempt);
        Ok(attempt)
    }

    /// Whether this node is stopping, and so refuses members too.
    pub(crate) fn is_leaving(&self) -> bool {
        self.is_leaving
    }

    fn has_room_for_guest(&self) -> bool {
        let guests = self.slots.values().filter(|slot| slot.guest).count();
        !self.is_leaving && guests < MEMBERS_MAX && !crate::failpoints::NO_GUESTS.is_on()
    }

    /// Handles the peer's confirmation. Returns the new link and the one it replaces, or `None` if a later attempt has
    /// been accepted.
    pub(crate) fn confirmed(
        &mut self,
        node: NodeId,
        attempt: u64,
        hello: &Hello,
        connection: C,
    ) -> Option<(PeerLink<C>, Option<PeerLink<C>>)> {
        let level = self.check(node, hello).ok()?;
        let slot = self.slots.get_mut(&node)?;
        if slot.answered != Some(attempt) {
            return None;
        }
        slot.answered = None;
        Some(slot.install(PeerLink::of(hello, connection, attempt, level, false)))
    }

    /// Records that the peer did not confirm an attempt.
    pub(crate) fn unconfirmed(&mut self, node: NodeId, attempt: u64) {
        if let Some(slot) = self.slots.get_mut(&node)
            && slot.answered == Some(attempt)
        {
            slot.answered = None;
        }
    }

    /// Records that a connection has closed. Returns whether it was in use.
    pub(crate) fn lost(&mut self, node: NodeId, serial: u64) -> bool {
        let Some(slot) = self.slots.get_mut(&node) else { return false };
        slot.link.take_if(|link| link.serial == serial).is_some()
    }

    /// Validates a hello against the peer's certificate and the table. Returns the protocol level to use.
    fn check(&self, certified: NodeId, hello: &Hello) -> Result<u32, ConnectionRefusal> {
        if hello.node != certified {
            return Err(ConnectionRefusal::Certificate);
        }
        if hello.node == self.me.node {
            return Err(ConnectionRefusal::OwnId);
        }
        if hello.cluster != self.me.cluster {
            return Err(ConnectionRefusal::Cluster);
        }
        if self.removed.contains(&certified) {
            return Err(ConnectionRefusal::Removed);
        }
        let level = self.me.common_level(hello).ok_or(ConnectionRefusal::Level)?;
        let Some(slot) = self.slots.get(&certified) else { return Ok(level) };
        let is_rival = |link: &PeerLink<C>| link.incarnation >= hello.incarnation && link.process != hello.process;
        if slot.link.as_ref().is_some_and(is_rival) {
            return Err(ConnectionRefusal::SecondProcess);
        }
        if hello.incarnation < slot.known { Err(ConnectionRefusal::OlderIncarnation) } else { Ok(level) }
    }

    /// Whether a node was admitted without being a known member.
    #[cfg(test)]
    pub(crate) fn is_guest(&self, node: NodeId) -> bool {
        self.slots.get(&node).is_some_and(|slot| slot.guest)
    }

    /// Returns all established connections, including those of guests.
    pub(crate) fn links(&self) -> impl Iterator<Item = (NodeId, &PeerLink<C>)> {
        self.slots.iter().filter_map(|(node, slot)| Some((*node, slot.link.as_ref()?)))
    }

    /// Returns the core nodes that are not connected.
    pub(crate) fn missing(&self) -> BTreeSet<NodeId> {
        let missing = self.slots.iter().filter(|(node, slot)| self.is_core_peer(**node) && slot.link.is_none());
        missing.map(|(node, _)| *node).collect()
    }

    /// The connection to a peer.
    pub(crate) fn link(&self, node: NodeId) -> Option<&PeerLink<C>> {
        self.slots.get(&node)?.link.as_ref()
    }

    /// Returns all peers with their connection and whether they have a lifeline.
    pub(crate) fn peers(&self) -> impl Iterator<Item = (NodeId, &PeerAddress, Option<&PeerLink<C>>, bool)> {
        let peers = self.slots.iter().filter(|(_, slot)| !slot.guest);
        peers.map(|(node, slot)| (*node, &slot.peer, slot.link.as_ref(), slot.lifeline.is_some()))
    }

    /// Returns the link if this node should dial a lifeline for it. The node that dialed the control connection also
    /// dials the lifeline. Returns `Err` if `node` is no longer a peer.
    pub(crate) fn wants_lifeline(&self, node: NodeId) -> Result<Option<PeerLink<C>>, ()> {
        let slot = self.slots.get(&node).ok_or(())?;
        let Some(link) = slot.link.as_ref().filter(|link| link.dialed) else { return Ok(None) };
        let is_there = slot.lifeline.as_ref().is_some_and(|lifeline| lifeline.process == link.process);
        Ok((!is_there).then(|| link.clone()))
    }

    /// Checks whether a lifeline with this hello is acceptable.
    pub(crate) fn may_hold(&self, certified: NodeId, hello: &Hello) -> Result<(), ConnectionRefusal> {
        self.check(certified, hello)?;
        let is_connected = self.link(certified).is_some_and(|link| link.process == hello.process);
        if is_connected { Ok(()) } else { Err(ConnectionRefusal::NoConnection) }
    }

    /// Registers a lifeline. Returns its serial number, its close signal, and the close signal of the lifeline it
    /// replaces. Returns `None` if the peer has gone or restarted in the meantime.
    pub(crate) fn hold(&mut self, node: NodeId, hello: &Hello) -> Option<(u64, Arc<Notify>, Option<Arc<Notify>>)> {
        self.may_hold(node, hello).ok()?;
        let (serial, close_signal) = (self.number(), Arc::new(Notify::new()));
        let lifeline = Lifeline { serial, process: hello.process, close_signal: close_signal.clone() };
        let before = self.slots.get_mut(&node)?.lifeline.replace(lifeline);
        Some((serial, close_signal, before.map(|lifeline| lifeline.close_signal)))
    }

    /// Records that a lifeline has ended.
    pub(crate) fn let_go(&mut self, node: NodeId, serial: u64) {
        if let Some(slot) = self.slots.get_mut(&node) {
            slot.lifeline.take_if(|lifeline| lifeline.serial == serial);
        }
    }

    /// Removes all guests. Returns their connections and those of the edges.
    pub(crate) fn dismiss_guests(&mut self) -> Vec<Displaced<C>> {
        let take = |slot: &mut PeerSlot<C>| Displaced {
            link: slot.link.take(),
            close_signal: slot.lifeline.take().map(|lifeline| lifeline.close_signal),
        };
        let dismissed = self.slots.iter_mut().filter(|(node, slot)| slot.guest || self.edges.contains(node));
        let displaced = dismissed.map(|(_, slot)| take(slot)).collect();
        self.slots.retain(|_, slot| !slot.guest);
        displaced
    }

    /// Removes all peers and returns their connections.
    pub(crate) fn clear(&mut self) -> Vec<Displaced<C>> {
        self.is_leaving = true;
        self.set_peers(BTreeMap::new()).1
    }
}

impl<C> PeerSlot<C> {
    fn guest() -> Self {
        Self { guest: true, ..Self::new(PeerAddress { address: String::new(), incarnation: 0 }) }
    }

    fn new(peer: PeerAddress) -> Self {
        Self {
            known: peer.incarnation,
            peer,
            guest: false,
            link: None,
            dial: DialState::Idle,
            answered: None,
            lifeline: None,
        }
    }

    fn install(&mut self, link: PeerLink<C>) -> (PeerLink<C>, Option<PeerLink<C>>)
    where
        C: Clone,
    {
        self.known = self.known.max(link.incarnation);
        let before = self.link.replace(link.clone());
        (link, before)
    }
}

impl<C> PeerLink<C> {
    fn of(hello: &Hello, connection: C, serial: u64, level: u32, dialed: bool) -> Self {
        let Hello { incarnation, process, .. } = *hello;
        Self { connection, serial, incarnation, process, level, dialed }
    }
}
