//! Finds the session of a datagram. One address may have several connections, so routes include a socket id.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use weft_proto::srt::{IncomingCall, ListenerInput, Rejection};
use weft_proto::time::Now;
use weft_serve::auth::RecentMap;
use weft_serve::io::worker::udp::UdpInbox;

use super::crypto::random_socket_id;

/// How long the repeats of a call that has ended get its rejection instead of a new session.
const REPEAT_WINDOW: Duration = Duration::from_secs(5);

/// The lifetime of a cookie, in microseconds. The previous one is accepted too.
const COOKIE_MICROS: u64 = 60_000_000;

/// The kind of a session's datagram.
#[derive(Clone, Copy, Debug)]
pub(super) enum SrtArrival {
    /// The caller repeats its conclusion.
    Conclusion,
    Packet,
}

/// Proves that a caller receives at its address, without keeping state for it.
#[derive(Debug, Default)]
pub(super) struct CookieSecret(RandomState);

/// The sessions of all SRT ports.
#[derive(Debug, Default)]
pub(super) struct CallTable {
    sessions: RwLock<HashMap<PeerCall, Arc<UdpInbox<SrtArrival>>>>,
    ended: Mutex<RecentMap<PeerCall, (Rejection, Now)>>,
}

type PeerCall = (SocketAddr, CallKey);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum CallKey {
    /// This side's socket id.
    Socket(u32),
    /// See [`IncomingCall::identity`].
    Caller((u32, u32)),
}

/// Routes a caller's datagrams to `inbox` until dropped.
pub(super) struct CallRoute {
    table: Arc<CallTable>,
    peer: SocketAddr,
    caller: CallKey,
    pub(super) socket_id: u32,
    pub(super) inbox: Arc<UdpInbox<SrtArrival>>,
}

/// The result of looking up a conclusion handshake.
pub(super) enum CallLookup {
    New(CallRoute),
    /// Its session has been notified.
    Repeated,
    Ended(Rejection),
}

impl CookieSecret {
    /// Classifies a datagram at a listening port.
    pub(super) fn parse(&self, datagram: &[u8], peer: SocketAddr, now: Now) -> Option<ListenerInput> {
        let period = now.micros() / COOKIE_MICROS;
        let cookie = |period: u64| self.0.hash_one((peer, period)) as u32 | 1;
        ListenerInput::parse(datagram, peer.ip(), now, || [period, period.wrapping_sub(1)].map(cookie))
    }
}

impl CallTable {
    /// Drops the datagram if it belongs to no session.
    pub(super) fn deliver(&self, peer: SocketAddr, socket_id: u32, datagram: &[u8]) {
        if let Some(inbox) = self.sessions.read().get(&(peer, CallKey::Socket(socket_id))) {
            inbox.deliver(SrtArrival::Packet, datagram);
        }
    }

    pub(super) fn look_up(self: &Arc<Self>, peer: SocketAddr, call: &IncomingCall, now: Now) -> CallLookup {
        let caller = CallKey::Caller(call.identity());
        let mut sessions = self.sessions.write();
        if let Some(inbox) = sessions.get(&(peer, caller)) {
            inbox.deliver(SrtArrival::Conclusion, &[]);
            return CallLookup::Repeated;
        }
        if let Some((rejection, _)) =
            self.ended.lock().get(&(peer, caller)).filter(|(_, at)| now.since(*at) < REPEAT_WINDOW)
        {
            return CallLookup::Ended(*rejection);
        }
        let socket_id = loop {
            let id = random_socket_id();
            if !sessions.contains_key(&(peer, CallKey::Socket(id))) {
                break id;
            }
        };
        let inbox = Arc::<UdpInbox<_>>::default();
        sessions.extend([caller, CallKey::Socket(socket_id)].map(|key| ((peer, key), inbox.clone())));
        CallLookup::New(CallRoute { table: self.clone(), peer, caller, socket_id, inbox })
    }
}

impl CallRoute {
    /// Sets the response to conclusions that arrive after the session.
    pub(super) fn end(&self, rejection: Rejection, now: Now) {
        self.table.ended.lock().insert((self.peer, self.caller), (rejection, now));
    }
}

impl Drop for CallRoute {
    fn drop(&mut self) {
        let mut sessions = self.table.sessions.write();
        sessions.remove(&(self.peer, self.caller));
        sessions.remove(&(self.peer, CallKey::Socket(self.socket_id)));
    }
}
