//! The state of a WebRTC session that requests and the API can access, and the session limits.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tokio::sync::mpsc::UnboundedSender;
use uuid::Uuid;
use weft_proto::id::PathName;
use weft_proto::webrtc::screen::ScreenSize;
use weft_serve::session::registry::{Registration, SessionKind, SessionRecord, SessionTable};

use super::ice_servers::TurnPermissions;
use super::ice_session::IceSession;
use super::session::IceRestart;
use crate::limits::{WEBRTC_PENDING_MAX, WEBRTC_SESSIONS_MAX};

pub(super) static KIND: SessionKind = SessionKind { name: "webRTCSession", protocol: "WebRTC" };

/// The WebRTC-specific part of a session record.
#[derive(Debug)]
pub(super) struct Details {
    /// Authorizes the client to change or end the session. Distinct from the id that the API lists.
    pub(super) secret: Uuid,
    /// The selected candidate pair, once there is one: the local and the remote candidate.
    pub(super) selected_pair: Mutex<Option<(String, String)>>,
    /// The size at which the reader shows the video, if it has said so.
    pub(super) screen: Mutex<Option<ScreenSize>>,
    /// The path whose audio the reader gets, if it gets any.
    pub(super) audio_path: OnceLock<PathName>,
    /// The DTLS handshake is done.
    pub(super) established: Arc<AtomicBool>,
    /// The current ICE session.
    pub(super) ice: Mutex<IceSession>,
    /// The session's TURN permissions.
    pub(super) permits: Mutex<TurnPermissions>,
    /// Takes ICE restarts to the session's task. Each belongs to an HTTP request that waits for it, which bounds the
    /// queue.
    pub(super) restarts: OnceLock<UnboundedSender<IceRestart>>,
}

impl Details {
    pub(super) fn new(secret: Uuid, ice: IceSession, permits: TurnPermissions) -> Self {
        Self {
            secret,
            selected_pair: Mutex::default(),
            screen: Mutex::default(),
            audio_path: OnceLock::new(),
            established: Arc::default(),
            ice: Mutex::new(ice),
            permits: Mutex::new(permits),
            restarts: OnceLock::new(),
        }
    }
}

/// Registers a session under its secret; `None` if that would exceed the limits.
pub(super) fn register(
    table: &Arc<SessionTable<Details>>,
    record: SessionRecord<Details>,
) -> Option<Registration<Details>> {
    // Counted after it is added, so that workers that add at once cannot pass the limits together.
    let registration = table.add_under(record.details.secret, record);
    fits(table, registration.peer.ip(), 0).then_some(registration)
}

/// Whether `more` sessions from this address fit within the total limit and the per-address limit on pending ones.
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
        let details = Details::new(
            Uuid::new_v4(),
            IceSession::new(&credentials, credentials.clone()),
            IceServers::default().permits(),
        );
        SessionRecord::new(&KIND, (address, 5000).into(), details)
    }

    #[test]
    fn pending_sessions_are_limited_per_address() {
        let sessions = Arc::default();
        let add = |address| register(&sessions, record(address));
        let mut held: Vec<_> = (0..WEBRTC_PENDING_MAX).map(|_| add([192, 0, 2, 1]).expect("below the limit")).collect();
        assert!(add([192, 0, 2, 1]).is_none(), "the limit is reached");
        held.push(add([192, 0, 2, 2]).expect("other addresses are unaffected"));
        held[0].details.established.store(true, Ordering::Relaxed);
        held.push(add([192, 0, 2, 1]).expect("established sessions do not count"));
        held.clear();
        assert_eq!(sessions.scan(|all| all.len()), 0);
    }
}
