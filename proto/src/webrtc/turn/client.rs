//! Manages one TURN allocation: long-term authentication (RFC 8489 section 9.2), refreshes, permissions and channels.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use md5::{Digest as _, Md5};

use super::{CHANNEL_FIRST, CHANNEL_LAST};
use crate::time::Now;
use crate::webrtc::retransmission::{RetransmitAction, RetransmitTimer};
use crate::webrtc::stun::{Attribute, Class, StunMessage, StunMethod, StunWriter, TransactionId};

/// Maximum number of permissions, and of channels. Renewing each every four minutes takes 4 requests per second.
pub const PEERS_MAX: usize = 1024;

/// The requested allocation lifetime and the refresh interval. Frequent refreshes keep the NAT binding alive (RFC 8445
/// section 11) and detect a server that has lost the allocation.
const LIFETIME: Duration = Duration::from_secs(600);
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// A permission lasts for five minutes (RFC 8656 section 9), a channel for ten (section 12).
const RENEW_PERMISSION: Duration = Duration::from_secs(240);
const RENEW_CHANNEL: Duration = Duration::from_secs(300);

/// How long after its last binding a channel number can be reused (RFC 8656 section 12: ten minutes plus five).
const CHANNEL_REUSE_DELAY: Duration = Duration::from_secs(900);

/// How many times a request is retried with a new nonce.
const NONCES_MAX: u8 = 3;

/// Maximum size of a realm or nonce in bytes (RFC 8489 section 14.9: fewer than 128 characters).
const TEXT_BYTES_MAX: usize = 763;

/// A change in the state of the allocation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The allocation succeeded. Traffic that peers send to `relayed` is forwarded to this node.
    Allocated {
        /// The relayed address on the server.
        relayed: SocketAddr,
        /// This host's address as seen by the server.
        mapped: SocketAddr,
    },
    /// A channel is now bound to the peer and can carry data in both directions.
    Bound(SocketAddr, u16),
    /// The peer's channel is no longer bound.
    Unbound(SocketAddr),
    /// The server refused a permission for the peer with this error code.
    Refused(IpAddr, u16),
    /// The allocation failed or was lost. The client can no longer be used.
    Failed(AllocationError),
}

/// The reason an allocation failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AllocationError {
    /// The server did not respond.
    #[error("it does not answer")]
    Silent,
    /// The user name or password is wrong.
    #[error("wrong user or password")]
    Credentials,
    /// The server returned another error code (RFC 8656 section 18.4).
    #[error("request refused with error {0}")]
    Code(u16),
    /// The response is malformed.
    #[error("malformed response")]
    Malformed,
}

/// A request to the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TurnRequest {
    Allocate,
    Refresh(Duration),
    Permit(IpAddr),
    Bind(SocketAddr, u16),
}

#[derive(Debug)]
struct TurnTransaction {
    request: TurnRequest,
    transaction: TransactionId,
    bytes: Vec<u8>,
    timer: RetransmitTimer,
    is_signed: bool,
    nonces_left: u8,
}

/// The server's authentication challenge and the key derived from it.
#[derive(Debug)]
struct TurnChallenge {
    realm: Vec<u8>,
    nonce: Vec<u8>,
    key: [u8; 16],
}

#[derive(Clone, Copy, Debug)]
struct ChannelBinding {
    number: u16,
    is_wanted: bool,
    is_bound: bool,
    renew_at: Now,
    /// When the channel number can be reused for another peer.
    free_at: Now,
}

/// A TURN client that manages one allocation.
#[derive(Debug)]
pub struct TurnClient {
    user: String,
    password: String,
    is_reliable: bool,
    challenge: Option<TurnChallenge>,
    relayed: Option<SocketAddr>,
    renew_at: Now,
    has_failed: bool,
    pending: Vec<TurnTransaction>,
    /// Permitted peers and the time at which each permission is next renewed.
    permissions: BTreeMap<IpAddr, Now>,
    channels: BTreeMap<SocketAddr, ChannelBinding>,
    next_channel: u16,
    events: VecDeque<Event>,
}

/// Generates random transaction ids.
type TransactionIdSource<'a> = &'a mut dyn FnMut() -> TransactionId;

impl TurnClient {
    /// Creates a client that requests an allocation on its first timeout. Set `is_reliable` for TCP or TLS.
    pub fn new(user: String, password: String, is_reliable: bool) -> Self {
        Self {
            user,
            password,
            is_reliable,
            challenge: None,
            relayed: None,
            renew_at: Now::default(),
            has_failed: false,
            pending: Vec::new(),
            permissions: BTreeMap::new(),
            channels: BTreeMap::new(),
            next_channel: CHANNEL_FIRST,
            events: VecDeque::new(),
        }
    }

    /// Replaces the set of permitted peers. Permissions for removed peers expire on the server. At most [`PEERS_MAX`]
    /// peers are kept, and only those in the relayed address's family are sent to the server.
    pub fn permit(&mut self, peers: impl IntoIterator<Item = IpAddr>, now: Now) {
        let wanted: BTreeSet<IpAddr> = peers.into_iter().map(|ip| ip.to_canonical()).collect();
        self.permissions.retain(|ip, _| wanted.contains(ip));
        for ip in wanted {
            if self.permissions.len() < PEERS_MAX {
                self.permissions.entry(ip).or_insert(now);
            }
        }
    }

    /// Requests a channel for a peer.
    pub fn bind(&mut self, peer: SocketAddr, now: Now) {
        if let Some(channel) = self.channels.get_mut(&peer) {
            channel.is_wanted = true;
            return;
        }
        self.channels.retain(|_, channel| channel.is_wanted || channel.free_at > now);
        let is_full = self.channels.values().filter(|channel| channel.is_wanted).count() >= PEERS_MAX;
        if is_full || !self.is_reachable(peer.ip()) {
            return;
        }
        if let Some(number) = self.free_number() {
            let channel = ChannelBinding { number, is_wanted: true, is_bound: false, renew_at: now, free_at: now };
            self.channels.insert(peer, channel);
        }
    }

    /// Stops renewing a peer's channel. Data can still arrive on it until it expires.
    pub fn unbind(&mut self, peer: SocketAddr) {
        if let Some(channel) = self.channels.get_mut(&peer) {
            channel.is_wanted = false;
        }
    }

    fn free_number(&mut self) -> Option<u16> {
        let count = CHANNEL_LAST - CHANNEL_FIRST + 1;
        let all = (0..count).map(|at| CHANNEL_FIRST + (self.next_channel - CHANNEL_FIRST + at) % count);
        let is_free = |number: &u16| !self.channels.values().any(|channel| channel.number == *number);
        let number = all.into_iter().find(is_free)?;
        self.next_channel = if number == CHANNEL_LAST { CHANNEL_FIRST } else { number + 1 };
        Some(number)
    }

    fn is_reachable(&self, peer: IpAddr) -> bool {
        self.relayed.is_some_and(|relayed| relayed.is_ipv4() == peer.is_ipv4())
    }

    /// Returns the next pending event.
    pub fn poll_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    /// Returns the latest time at which to call [`Self::handle_timeout`], or `None` if the client has failed.
    pub fn next_timeout(&self) -> Option<Now> {
        if self.has_failed {
            return None;
        }
        let deadlines = self.pending.iter().map(|pending| pending.timer.at());
        if self.relayed.is_none() {
            return Some(deadlines.min().unwrap_or_default());
        }
        let is_pending = |request: &TurnRequest| self.is_pending(request);
        let refresh = (!is_pending(&TurnRequest::Refresh(LIFETIME))).then_some(self.renew_at);
        let permissions = self
            .permissions
            .iter()
            .filter(|(ip, _)| self.is_reachable(**ip) && !is_pending(&TurnRequest::Permit(**ip)));
        let channels = self
            .channels
            .iter()
            .filter(|(peer, channel)| channel.is_wanted && !is_pending(&TurnRequest::Bind(**peer, channel.number)));
        let renewals = permissions.map(|(_, at)| *at).chain(channels.map(|(_, channel)| channel.renew_at));
        deadlines.chain(refresh).chain(renewals).min()
    }

    fn is_pending(&self, request: &TurnRequest) -> bool {
        self.pending.iter().any(|pending| pending.request == *request)
    }

    /// Starts and retransmits the requests that are due, and pushes the messages to send into `out`.
    pub fn handle_timeout(&mut self, now: Now, ids: TransactionIdSource<'_>, out: &mut Vec<Vec<u8>>) {
        if self.has_failed {
            return;
        }
        for request in self.due(now) {
            if !self.is_pending(&request) {
                self.start_request(request, now, ids, NONCES_MAX);
            }
        }
        let mut timed_out = Vec::new();
        self.pending.retain_mut(|pending| match pending.timer.due(now) {
            RetransmitAction::Wait => true,
            RetransmitAction::Send => {
                out.push(pending.bytes.clone());
                true
            }
            RetransmitAction::GiveUp => {
                timed_out.push(pending.request);
                false
            }
        });
        timed_out.into_iter().for_each(|request| self.refused(request, AllocationError::Silent, now));
    }

    fn due(&self, now: Now) -> Vec<TurnRequest> {
        if self.relayed.is_none() {
            return vec![TurnRequest::Allocate];
        }
        let refresh = (self.renew_at <= now).then_some(TurnRequest::Refresh(LIFETIME));
        let permissions = self.permissions.iter().filter(|(ip, at)| **at <= now && self.is_reachable(**ip));
        let channels = self.channels.iter().filter(|(_, channel)| channel.is_wanted && channel.renew_at <= now);
        let permissions = permissions.map(|(ip, _)| TurnRequest::Permit(*ip));
        let channels = channels.map(|(peer, channel)| TurnRequest::Bind(*peer, channel.number));
        refresh.into_iter().chain(permissions).chain(channels).collect()
    }

    fn start_request(&mut self, request: TurnRequest, now: Now, ids: TransactionIdSource<'_>, nonces_left: u8) {
        let transaction = ids();
        let timer = RetransmitTimer::new(now, self.is_reliable);
        let (bytes, is_signed) = (self.encode(request, &transaction), self.challenge.is_some());
        self.pending.push(TurnTransaction { request, transaction, bytes, timer, is_signed, nonces_left });
    }

    fn encode(&self, request: TurnRequest, transaction: &TransactionId) -> Vec<u8> {
        let of = |method| StunWriter::new(method, Class::Request, transaction);
        let mut writer = match request {
            TurnRequest::Allocate => {
                let mut writer = of(StunMethod::Allocate);
                // UDP (RFC 8656 section 18.8).
                writer.attribute(Attribute::REQUESTED_TRANSPORT, &[17, 0, 0, 0]);
                writer
            }
            TurnRequest::Refresh(lifetime) => {
                let mut writer = of(StunMethod::Refresh);
                writer.attribute(Attribute::LIFETIME, &(lifetime.as_secs() as u32).to_be_bytes());
                writer
            }
            TurnRequest::Permit(ip) => {
                let mut writer = of(StunMethod::CreatePermission);
                writer.address(Attribute::XOR_PEER_ADDRESS, SocketAddr::new(ip, 0));
                writer
            }
            TurnRequest::Bind(peer, number) => {
                let mut writer = of(StunMethod::ChannelBind);
                let [high, low] = number.to_be_bytes();
                writer.attribute(Attribute::CHANNEL_NUMBER, &[high, low, 0, 0]);
                writer.address(Attribute::XOR_PEER_ADDRESS, peer);
                writer
            }
        };
        let Some(TurnChallenge { realm, nonce, key }) = &self.challenge else { return writer.unsigned() };
        writer.username(&self.user);
        writer.attribute(Attribute::REALM, realm);
        writer.attribute(Attribute::NONCE, nonce);
        writer.keyed(key)
    }

    /// Handles a STUN message from the server.
    pub fn handle_input(&mut self, message: &StunMessage<'_>, now: Now, ids: TransactionIdSource<'_>) {
        let transaction = message.transaction();
        let Some(index) = self.pending.iter().position(|pending| pending.transaction == transaction) else { return };
        if message.method() != self.pending[index].request.method() {
            return;
        }
        match message.class() {
            // Without the integrity check, an on-path attacker could forge a success (RFC 8489 section 9.2.5).
            Class::Success if self.is_authentic(message, &self.pending[index]) => {
                let pending = self.pending.swap_remove(index);
                self.granted(pending.request, message, now);
            }
            Class::Error => {
                let pending = self.pending.swap_remove(index);
                self.denied(&pending, message, now, ids);
            }
            _ => {}
        }
    }

    fn is_authentic(&self, message: &StunMessage<'_>, pending: &TurnTransaction) -> bool {
        !pending.is_signed || self.challenge.as_ref().is_some_and(|challenge| message.is_keyed(&challenge.key))
    }

    fn granted(&mut self, request: TurnRequest, message: &StunMessage<'_>, now: Now) {
        let lifetime =
            message.value(Attribute::LIFETIME).and_then(|value| value.try_into().ok()).map(u32::from_be_bytes);
        let lifetime = lifetime.map_or(LIFETIME, |seconds| Duration::from_secs(seconds.into()));
        match request {
            TurnRequest::Allocate => {
                let relayed = message.address(Attribute::XOR_RELAYED_ADDRESS).filter(|address| address.port() != 0);
                let (Some(relayed), Some(mapped)) = (relayed, message.mapped_address()) else {
                    return self.fail(AllocationError::Malformed);
                };
                self.relayed = Some(relayed);
                self.renew_at = now.after(renewal(lifetime));
                self.events.push_back(Event::Allocated { relayed, mapped });
            }
            TurnRequest::Refresh(_) => self.renew_at = now.after(renewal(lifetime)),
            TurnRequest::Permit(ip) => {
                self.permissions.entry(ip).and_modify(|at| *at = now.after(RENEW_PERMISSION));
            }
            TurnRequest::Bind(peer, number) => {
                let Some(channel) = self.channels.get_mut(&peer).filter(|channel| channel.number == number) else {
                    return;
                };
                (channel.renew_at, channel.free_at) = (now.after(RENEW_CHANNEL), now.after(CHANNEL_REUSE_DELAY));
                if !core::mem::replace(&mut channel.is_bound, true) {
                    self.events.push_back(Event::Bound(peer, number));
                }
            }
        }
    }

    fn denied(&mut self, pending: &TurnTransaction, message: &StunMessage<'_>, now: Now, ids: TransactionIdSource<'_>) {
        let code = message.error().unwrap_or_default();
        let is_challenge = (code == 401 && !pending.is_signed) || code == 438;
        if is_challenge && pending.nonces_left > 0 && self.challenge(message) {
            return self.start_request(pending.request, now, ids, pending.nonces_left - 1);
        }
        let failed = if matches!(code, 401 | 403 | 441) && pending.request == TurnRequest::Allocate {
            AllocationError::Credentials
        } else {
            AllocationError::Code(code)
        };
        self.refused(pending.request, failed, now);
    }

    /// Stores the realm and nonce of a challenge. Returns `false` if either is missing or invalid.
    fn challenge(&mut self, message: &StunMessage<'_>) -> bool {
        let text = |kind| message.value(kind).filter(|value| (1..=TEXT_BYTES_MAX).contains(&value.len()));
        let (Some(realm), Some(nonce)) = (text(Attribute::REALM), text(Attribute::NONCE)) else { return false };
        // RFC 8489 section 9.2.2.
        let key = Md5::new().chain_update(&self.user).chain_update(":").chain_update(realm);
        let key = key.chain_update(":").chain_update(&self.password).finalize().into();
        self.challenge = Some(TurnChallenge { realm: realm.to_owned(), nonce: nonce.to_owned(), key });
        true
    }

    /// Handles a request that failed or timed out.
    fn refused(&mut self, request: TurnRequest, failed: AllocationError, now: Now) {
        match (request, failed) {
            (TurnRequest::Allocate | TurnRequest::Refresh(_), failed) => self.fail(failed),
            // Retry only at the normal renewal interval.
            (TurnRequest::Permit(ip), failed) => {
                self.permissions.entry(ip).and_modify(|at| *at = now.after(RENEW_PERMISSION));
                if let AllocationError::Code(code) = failed {
                    self.events.push_back(Event::Refused(ip, code));
                }
            }
            (TurnRequest::Bind(peer, _), _) => {
                let Some(channel) = self.channels.get_mut(&peer) else { return };
                channel.renew_at = now.after(RENEW_CHANNEL);
                if core::mem::take(&mut channel.is_bound) {
                    self.events.push_back(Event::Unbound(peer));
                }
            }
        }
    }

    fn fail(&mut self, failed: AllocationError) {
        (self.has_failed, self.relayed) = (true, None);
        self.pending.clear();
        self.events.push_back(Event::Failed(failed));
    }

    /// Builds the request that releases the allocation, if there is one (RFC 8656 section 7.1).
    pub fn release(&self, transaction: &TransactionId) -> Option<Vec<u8>> {
        self.relayed.map(|_| self.encode(TurnRequest::Refresh(Duration::ZERO), transaction))
    }
}

impl TurnRequest {
    const fn method(self) -> StunMethod {
        match self {
            Self::Allocate => StunMethod::Allocate,
            Self::Refresh(_) => StunMethod::Refresh,
            Self::Permit(_) => StunMethod::CreatePermission,
            Self::Bind(..) => StunMethod::ChannelBind,
        }
    }
}

/// Returns the refresh interval for an allocation with this lifetime.
fn renewal(lifetime: Duration) -> Duration {
    (lifetime / 2).clamp(Duration::from_secs(1), KEEP_ALIVE)
}
