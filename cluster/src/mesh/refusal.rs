//! Reasons for refusing a peer. Each refusal is sent to the peer, counted, and logged at most once a minute per address
//! and reason.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use quinn::{ApplicationClose, Connection, ConnectionError, VarInt};
use tokio::time::Instant;

use crate::limits::REFUSALS_LOGGED_MAX;
use crate::log_throttle::LogThrottle;

/// Why a connection was refused or closed. The numbers are the close codes on the wire and never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[non_exhaustive]
#[repr(u8)]
pub enum ConnectionRefusal {
    /// The peer took too long to identify itself.
    #[error("did not respond in time")]
    Deadline = 1,
    /// The peer's first message was not a valid hello.
    #[error("does not speak Weft's cluster protocol")]
    BadHello = 2,
    /// The peer opened a control connection without a certificate.
    #[error("presented no certificate")]
    NoCertificate = 3,
    /// The peer's certificate has expired, or belongs to another cluster or node.
    #[error(
        "has no valid certificate: it has a different secret, belongs to another cluster, is not the node expected \
         at that address, its certificate has expired, or one of the two clocks is wrong"
    )]
    Certificate = 4,
    /// The TLS or QUIC handshake failed for another reason.
    #[error("aborted the handshake")]
    Handshake = 5,
    /// The peer has the same CA but belongs to another cluster.
    #[error("belongs to another cluster")]
    Cluster = 6,
    /// The peer is not, or no longer, a member.
    #[error("is not a member of the cluster")]
    NotAMember = 7,
    /// A newer incarnation of the same node is known.
    #[error("is an old process of a node that has restarted")]
    OlderIncarnation = 8,
    /// The peer has this node's own id.
    #[error("has this node's own id")]
    OwnId = 9,
    /// Another process of the same node is connected, whose incarnation is not older.
    #[error("is a second process of a node that is already connected")]
    SecondProcess = 10,
    /// The two nodes have no protocol level in common.
    #[error(
        "runs an incompatible version (no common protocol level): upgrade the older of the two nodes, and to 0.5.0 \
         first if it is older than that"
    )]
    Level = 11,
    /// Both nodes dialed at the same time, and the other connection is kept.
    #[error("is already being dialed")]
    Simultaneous = 12,
    /// There are too many pending connections.
    #[error("exceeded the limit of pending connections")]
    TooMany = 13,
    /// A request could not be read or parsed.
    #[error("sent a malformed request")]
    BadRequest = 14,
    /// A process opened a lifeline without having a control connection.
    #[error("opened a lifeline without a control connection")]
    NoConnection = 15,
    /// The peer was permanently removed from the cluster.
    #[error("was removed from the cluster")]
    Removed = 16,
}

/// Reasons for closing a connection that are not refusals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum CloseReason {
    /// The node is shutting down gracefully.
    Leaving = 32,
    /// A newer connection to the same peer has replaced this one.
    Replaced = 33,
    /// The connection is no longer needed.
    Done = 34,
}

impl ConnectionRefusal {
    /// The end of a message about a connection that this node has dialed.
    pub(super) const fn hint(self) -> &'static str {
        if matches!(self, Self::Deadline) {
            "; check that it runs, and that no firewall blocks UDP to its port"
        } else {
            ""
        }
    }

    /// All variants, in order of their close codes.
    pub const ALL: [Self; 16] = [
        Self::Deadline,
        Self::BadHello,
        Self::NoCertificate,
        Self::Certificate,
        Self::Handshake,
        Self::Cluster,
        Self::NotAMember,
        Self::OlderIncarnation,
        Self::OwnId,
        Self::SecondProcess,
        Self::Level,
        Self::Simultaneous,
        Self::TooMany,
        Self::BadRequest,
        Self::NoConnection,
        Self::Removed,
    ];

    /// Whether it is a decision about the node, as opposed to a passing condition.
    pub(crate) const fn is_definite(self) -> bool {
        matches!(
            self,
            Self::Certificate
                | Self::Cluster
                | Self::OlderIncarnation
                | Self::SecondProcess
                | Self::Level
                | Self::Removed
        )
    }

    pub(super) fn close(self, connection: &Connection) {
        connection.close(VarInt::from_u32(self as u32), self.to_string().as_bytes());
    }

    /// Returns the refusal in the peer's close code, if any.
    pub(super) fn from_close(error: &ConnectionError) -> Option<Self> {
        let ConnectionError::ApplicationClosed(ApplicationClose { error_code, .. }) = error else { return None };
        Self::ALL.into_iter().find(|one| u64::from(*one as u8) == error_code.into_inner())
    }

    /// Classifies a handshake failure.
    pub(super) fn of_handshake(error: &ConnectionError) -> Self {
        let code = match error {
            ConnectionError::TransportError(error) => u64::from(error.code),
            ConnectionError::ConnectionClosed(close) => u64::from(close.error_code),
            ConnectionError::TimedOut => return Self::Deadline,
            _ => return Self::Handshake,
        };
        // The code is 0x100 plus the TLS alert (RFC 9001 section 4.8). Alerts 42 to 48 and 116 are certificate errors
        // (RFC 8446 section 6.2). So is 51 here: all cluster CAs have the same name, so a foreign certificate shows up
        // as a bad signature.
        let is_certificate = matches!(code.wrapping_sub(0x100), 42..=48 | 51 | 116);
        if is_certificate { Self::Certificate } else { Self::Handshake }
    }
}

impl CloseReason {
    pub(super) fn close(self, connection: &Connection) {
        connection.close(VarInt::from_u32(self as u32), b"");
    }

    pub(super) fn is(self, error: &ConnectionError) -> bool {
        matches!(error, ConnectionError::ApplicationClosed(close) if close.error_code == VarInt::from_u32(self as u32))
    }
}

/// Counts refusals and logs them with a rate limit, so that a peer cannot flood the log.
#[derive(Debug)]
pub(super) struct RefusalLog {
    counts: [AtomicU64; ConnectionRefusal::ALL.len()],
    logged: Mutex<LogThrottle<(IpAddr, ConnectionRefusal)>>,
}

impl Default for RefusalLog {
    fn default() -> Self {
        Self {
            counts: std::array::from_fn(|_| AtomicU64::new(0)),
            logged: Mutex::new(LogThrottle::keyed(LOG_EVERY, REFUSALS_LOGGED_MAX)),
        }
    }
}

impl RefusalLog {
    pub(super) fn note(&self, refusal: ConnectionRefusal, from: SocketAddr, about: &str) {
        if let Some(count) = self.counts.get(usize::from(refusal as u8 - 1)) {
            count.fetch_add(1, Ordering::Relaxed);
        }
        // Simultaneous dials are normal when two nodes start together.
        if refusal != ConnectionRefusal::Simultaneous
            && self.may_log((from.ip().to_canonical(), refusal), Instant::now())
        {
            tracing::warn!(%from, about, "cluster connection refused: the peer {refusal}");
        }
    }

    pub(super) fn counts(&self) -> BTreeMap<ConnectionRefusal, u64> {
        ConnectionRefusal::ALL.into_iter().zip(self.counts.iter().map(|count| count.load(Ordering::Relaxed))).collect()
    }

    fn may_log(&self, from: (IpAddr, ConnectionRefusal), now: Instant) -> bool {
        self.logged.lock().record(from, now).is_some()
    }
}

const LOG_EVERY: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logging_is_rate_limited_and_bounded() {
        let refusal_log = RefusalLog::default();
        let start = Instant::now();
        let address = |n: u32| (IpAddr::from(n.to_be_bytes()), ConnectionRefusal::Certificate);
        assert!(refusal_log.may_log(address(1), start));
        assert!(!refusal_log.may_log(address(1), start + Duration::from_secs(59)));
        assert!(refusal_log.may_log(address(1), start + Duration::from_secs(61)));
        let logged = (0..10_000).filter(|n| refusal_log.may_log(address(1000 + n), start + LOG_EVERY)).count();
        assert_eq!(logged, REFUSALS_LOGGED_MAX - 1);
    }

    #[test]
    fn refusals_are_counted_by_reason() {
        let refusal_log = RefusalLog::default();
        for (times, refusal) in ConnectionRefusal::ALL.into_iter().enumerate() {
            for _ in 0..times {
                refusal_log.note(refusal, SocketAddr::from(([127, 0, 0, 1], 1)), "a test");
            }
        }
        let expected: Vec<u64> = (0..ConnectionRefusal::ALL.len() as u64).collect();
        assert_eq!(refusal_log.counts().into_values().collect::<Vec<_>>(), expected);
    }
}
