//! One allocation at one server: asked for with the user's password (RFC 8489 section 9.2), kept, and let peers through.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use md5::{Digest as _, Md5};

use super::{CHANNEL_FIRST, CHANNEL_LAST};
use crate::time::Now;
use crate::webrtc::retransmission::{RetransmitAction, RetransmitTimer};
use crate::webrtc::stun::{Attribute, Class, StunMessage, StunMethod, StunWriter, TransactionId};

/// Addresses of peers that are let through, and channels that are bound: a request every four minutes each, 4 a second together.
pub const PEERS_MAX: usize = 1024;

/// How long an allocation is asked for. It is renewed much sooner: so a NAT in between keeps its binding (RFC 8445 section 11), and
/// a server that has forgotten it is noticed.
const LIFETIME: Duration = Duration::from_secs(600);
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// A permission lasts for five minutes (RFC 8656 section 9), a channel for ten (section 12).
const RENEW_PERMISSION: Duration = Duration::from_secs(240);
const RENEW_CHANNEL: Duration = Duration::from_secs(300);

/// A channel's number is another peer's only so long after its last binding (RFC 8656 section 12: ten minutes and five).
const CHANNEL_REST: Duration = Duration::from_secs(900);

/// How often a request is said again because the server wants another nonce.
const NONCES_MAX: u8 = 3;

/// Bytes of realms and nonces (RFC 8489 section 14.9: fewer than 128 letters).
const TEXT_BYTES_MAX: usize = 763;

/// What has come of the server's answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// What peers send to `relayed` comes here.
    Allocated {
        /// The address at the server.
        relayed: SocketAddr,
        /// Where the server sees this machine.
        mapped: SocketAddr,
    },
    /// The peer's data may go over this channel, and comes over it.
    Bound(SocketAddr, u16),
    /// It may no more.
    Unbound(SocketAddr),
    /// The server does not let this peer through; the error's code.
    Refused(IpAddr, u16),
    /// There is no allocation, or no longer: the client is of no use any more.
    Failed(AllocationError),
}

/// Why there is no allocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AllocationError {
    /// The server answers no more.
    #[error("it does not answer")]
    Silent,
    /// The user or the password is wrong.
    #[error("wrong user or password")]
    Credentials,
    /// Another error (RFC 8656 section 18.4).
    #[error("request refused with error {0}")]
    Code(u16),
    /// An answer that makes no sense.
    #[error("malformed response")]
    Nonsense,
}

/// What is asked.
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
    times: RetransmitTimer,
    is_signed: bool,
    nonces_left: u8,
}

/// What the server wants to see of the user.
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
    /// When its number may be another peer's.
    free_at: Now,
}

/// A client with one allocation.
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
    /// Peers that are to be let through, and when they are to be said next.
    permissions: BTreeMap<IpAddr, Now>,
    channels: BTreeMap<SocketAddr, ChannelBinding>,
    next_channel: u16,
    events: VecDeque<Event>,
}

/// Gives names for requests, each of them random.
type TransactionIdSource<'a> = &'a mut dyn FnMut() -> TransactionId;

impl TurnClient {
    /// Asks for an allocation when it is first looked at. `is_reliable`: over TCP or TLS.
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

    /// Lets these peers through, and others no more: they are forgotten by the server when their time is over. The first
    /// [`PEERS_MAX`] that have come count, of the family that the relayed address has.
    pub fn permit(&mut self, peers: impl IntoIterator<Item = IpAddr>, now: Now) {
        let wanted: BTreeSet<IpAddr> = peers.into_iter().map(|ip| ip.to_canonical()).collect();
        self.permissions.retain(|ip, _| wanted.contains(ip));
        for ip in wanted {
            if self.permissions.len() < PEERS_MAX {
                self.permissions.entry(ip).or_insert(now);
            }
        }
    }

    /// Gives a peer a channel.
    pub fn bind(&mut self, peer: SocketAddr, now: Now) {
        if let Some(channel) = self.channels.get_mut(&peer) {
            channel.is_wanted = true;
            return;
        }
        self.channels.retain(|_, channel| channel.is_wanted || channel.free_at > now);
        let is_full = self.channels.values().filter(|channel| channel.is_wanted).count() >= PEERS_MAX;
        if is_full || !self.is_reached(peer.ip()) {
            return;
        }
        if let Some(number) = self.free_number() {
            let channel = ChannelBinding { number, is_wanted: true, is_bound: false, renew_at: now, free_at: now };
            self.channels.insert(peer, channel);
        }
    }

    /// Lets a peer's channel go. What was sent over it still comes.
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

    fn is_reached(&self, peer: IpAddr) -> bool {
        self.relayed.is_some_and(|relayed| relayed.is_ipv4() == peer.is_ipv4())
    }

    /// What has happened since it was last asked.
    pub fn poll_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    /// When [`Self::handle_timeout`] is to be called at the latest; none where it is of no use any more.
    pub fn next_timeout(&self) -> Option<Now> {
        if self.has_failed {
            return None;
        }
        let asked = self.pending.iter().map(|pending| pending.times.at());
        if self.relayed.is_none() {
            return Some(asked.min().unwrap_or_default());
        }
        let is_asked = |request: &TurnRequest| self.is_pending(request);
        let refresh = Some(self.renew_at).filter(|_| !is_asked(&TurnRequest::Refresh(LIFETIME)));
        let permissions =
            self.permissions.iter().filter(|(ip, _)| self.is_reached(**ip) && !is_asked(&TurnRequest::Permit(**ip)));
        let channels = self
            .channels
            .iter()
            .filter(|(peer, channel)| channel.is_wanted && !is_asked(&TurnRequest::Bind(**peer, channel.number)));
        let renewals = permissions.map(|(_, at)| *at).chain(channels.map(|(_, channel)| channel.renew_at));
        asked.chain(refresh).chain(renewals).min()
    }

    fn is_pending(&self, request: &TurnRequest) -> bool {
        self.pending.iter().any(|pending| pending.request == *request)
    }

    /// Asks for what is due. What is to be sent is pushed into `out`.
    pub fn handle_timeout(&mut self, now: Now, names: TransactionIdSource<'_>, out: &mut Vec<Vec<u8>>) {
        if self.has_failed {
            return;
        }
        for request in self.due(now) {
            if !self.is_pending(&request) {
                self.ask(request, now, names, NONCES_MAX);
            }
        }
        let mut silent = Vec::new();
        self.pending.retain_mut(|pending| match pending.times.due(now) {
            RetransmitAction::Wait => true,
            RetransmitAction::Send => {
                out.push(pending.bytes.clone());
                true
            }
            RetransmitAction::GiveUp => {
                silent.push(pending.request);
                false
            }
        });
        silent.into_iter().for_each(|request| self.refused(request, AllocationError::Silent, now));
    }

    fn due(&self, now: Now) -> Vec<TurnRequest> {
        if self.relayed.is_none() {
            return vec![TurnRequest::Allocate];
        }
        let refresh = (self.renew_at <= now).then_some(TurnRequest::Refresh(LIFETIME));
        let permissions = self.permissions.iter().filter(|(ip, at)| **at <= now && self.is_reached(**ip));
        let channels = self.channels.iter().filter(|(_, channel)| channel.is_wanted && channel.renew_at <= now);
        let permissions = permissions.map(|(ip, _)| TurnRequest::Permit(*ip));
        let channels = channels.map(|(peer, channel)| TurnRequest::Bind(*peer, channel.number));
        refresh.into_iter().chain(permissions).chain(channels).collect()
    }

    fn ask(&mut self, request: TurnRequest, now: Now, names: TransactionIdSource<'_>, nonces_left: u8) {
        let transaction = names();
        let times = RetransmitTimer::new(now, self.is_reliable);
        let (bytes, is_signed) = (self.written(request, &transaction), self.challenge.is_some());
        self.pending.push(TurnTransaction { request, transaction, bytes, times, is_signed, nonces_left });
    }

    fn written(&self, request: TurnRequest, transaction: &TransactionId) -> Vec<u8> {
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

    /// The server has sent this.
    pub fn handle_input(&mut self, message: &StunMessage<'_>, now: Now, names: TransactionIdSource<'_>) {
        let transaction = message.transaction();
        let Some(place) = self.pending.iter().position(|pending| pending.transaction == transaction) else { return };
        if message.method() != self.pending[place].request.method() {
            return;
        }
        match message.class() {
            // Who is on the way could write it, but for the key (RFC 8489 section 9.2.5).
            Class::Success if self.is_authentic(message, &self.pending[place]) => {
                let pending = self.pending.swap_remove(place);
                self.granted(pending.request, message, now);
            }
            Class::Error => {
                let pending = self.pending.swap_remove(place);
                self.denied(&pending, message, now, names);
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
                    return self.fail(AllocationError::Nonsense);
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
                (channel.renew_at, channel.free_at) = (now.after(RENEW_CHANNEL), now.after(CHANNEL_REST));
                if !core::mem::replace(&mut channel.is_bound, true) {
                    self.events.push_back(Event::Bound(peer, number));
                }
            }
        }
    }

    fn denied(
        &mut self,
        pending: &TurnTransaction,
        message: &StunMessage<'_>,
        now: Now,
        names: TransactionIdSource<'_>,
    ) {
        let code = message.error().unwrap_or_default();
        let is_challenge = (code == 401 && !pending.is_signed) || code == 438;
        if is_challenge && pending.nonces_left > 0 && self.challenge(message) {
            return self.ask(pending.request, now, names, pending.nonces_left - 1);
        }
        let failed = if matches!(code, 401 | 403 | 441) && pending.request == TurnRequest::Allocate {
            AllocationError::Credentials
        } else {
            AllocationError::Code(code)
        };
        self.refused(pending.request, failed, now);
    }

    /// Takes a realm and a nonce; says whether there are any.
    fn challenge(&mut self, message: &StunMessage<'_>) -> bool {
        let text = |kind| message.value(kind).filter(|value| (1..=TEXT_BYTES_MAX).contains(&value.len()));
        let (Some(realm), Some(nonce)) = (text(Attribute::REALM), text(Attribute::NONCE)) else { return false };
        // RFC 8489 section 9.2.2.
        let key = Md5::new().chain_update(&self.user).chain_update(":").chain_update(realm);
        let key = key.chain_update(":").chain_update(&self.password).finalize().into();
        self.challenge = Some(TurnChallenge { realm: realm.to_owned(), nonce: nonce.to_owned(), key });
        true
    }

    /// A request came to nothing.
    fn refused(&mut self, request: TurnRequest, failed: AllocationError, now: Now) {
        match (request, failed) {
            (TurnRequest::Allocate | TurnRequest::Refresh(_), failed) => self.fail(failed),
            // It is not asked for again before others would be.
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

    /// The word that ends the allocation, where there is one (RFC 8656 section 7.1).
    pub fn release(&self, transaction: &TransactionId) -> Option<Vec<u8>> {
        self.relayed.map(|_| self.written(TurnRequest::Refresh(Duration::ZERO), transaction))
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

/// When an allocation is renewed that lasts so long.
fn renewal(lifetime: Duration) -> Duration {
    (lifetime / 2).clamp(Duration::from_secs(1), KEEP_ALIVE)
}
