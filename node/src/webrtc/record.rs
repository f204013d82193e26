//! What requests and the API know of a WebRTC session, and how many sessions there may be.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tokio::sync::mpsc::UnboundedSender;
use uuid::Uuid;

use super::ice_servers::TurnPermissions;
use super::ice_session::IceSession;
use super::session::IceRestart;
use crate::limits::{WEBRTC_PENDING_MAX, WEBRTC_SESSIONS_MAX};
use crate::session::record::{Registration, SessionKind, SessionRecord, SessionTable};

pub(super) static KIND: SessionKind = SessionKind { name: "webRTCSession", protocol: "WebRTC" };

/// What only WebRTC knows of a session.
#[derive(Debug)]
pub(super) struct Details {
    /// What clients show to change or end it: another secret than the id that the API lists.
    pub(super) secret: Uuid,
    /// The selected candidate pair, once there is one: the local and the remote candidate.
    pub(super) selected_pair: Mutex<Option<(String, String)>>,
    /// The DTLS handshake is done.
    pub(super) established: Arc<AtomicBool>,
    /// What both ends have said of ICE.
    pub(super) ice: Mutex<IceSession>,
    /// Whom TURN servers let through for it.
    pub(super) permits: Mutex<TurnPermissions>,
    /// Takes ICE restarts to the session's task. Each belongs to an HTTP request that waits for it, which bounds the queue.
    pub(super) restarts: OnceLock<UnboundedSender<IceRestart>>,
}

impl Details {
    pub(super) fn new(ice: IceSession, permits: TurnPermissions) -> Self {
        Self {
            secret: Uuid::new_v4(),
            selected_pair: Mutex::default(),
            established: Arc::default(),
            ice: Mutex::new(ice),
            permits: Mutex::new(permits),
            restarts: OnceLock::new(),
        }
    }
}

/// Lists a session under its secret; `None` where it would be one too many.
pub(super) fn register(
    table: &Arc<SessionTable<Details>>,
    record: SessionRecord<Details>,
) -> Option<Registration<Details>> {
    // Counted after it is added, so that workers that add at once cannot pass the limits together.
    let registration = table.add_under(record.details.secret, record);
    fits(table, registration.peer.ip(), 0).then_some(registration)
}

/// Whether the limits hold with `more` further sessions from this address: in all, and of its sessions that are not established.
pub(super) fn fits(table: &SessionTable<Details>, from: IpAddr, more: usize) -> bool {
    table.scan(|all| {
        let count = all.len();
        let pending = all.filter(|one| one.peer.ip() == from && !one.details.established.load(Ordering::Relaxed));
        count + more <= WEBRTC_SESSIONS_MAX && pending.take(WEBRTC_PENDING_MAX + 1).count() + more <= WEBRTC_PENDING_MAX
    })
}

#[cfg(test)]
mod tests {
    use weft_proto::webrtc::description::IceCredentials;

    use super::super::ice_servers::IceServers;
    use super::*;

    fn record(address: [u8; 4]) -> SessionRecord<Details> {
        let credentials = IceCredentials { ufrag: "name".into(), password: "word".into() };
        let details = Details::new(IceSession::new(&credentials, credentials.clone()), IceServers::default().permits());
        SessionRecord::new(&KIND, (address, 5000).into(), details)
    }

    #[test]
    fn one_address_has_few_sessions_without_keys() {
        let sessions = Arc::default();
        let add = |address| register(&sessions, record(address));
        let mut held: Vec<_> = (0..WEBRTC_PENDING_MAX).map(|_| add([192, 0, 2, 1]).expect("room")).collect();
        assert!(add([192, 0, 2, 1]).is_none(), "however they were let in so far");
        held.push(add([192, 0, 2, 2]).expect("room for others"));
        held[0].details.established.store(true, Ordering::Relaxed);
        held.push(add([192, 0, 2, 1]).expect("room, now that one has keys"));
        held.clear();
        assert_eq!(sessions.scan(|all| all.len()), 0);
    }
}
