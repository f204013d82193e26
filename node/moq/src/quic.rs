//! The settings of QUIC connections, their traffic and their end.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quinn::congestion::CubicConfig;
use quinn::{Connection, ConnectionError, TransportConfig};
use tokio::sync::watch;
use web_transport_quinn::{Session, SessionError, WebTransportError};
use weft_cluster::task::spawn_local;
use weft_serve::session::registry::SessionCounters;

use crate::limits::{
    PUBLISHER_RECEIVE_WINDOW_BYTES, PUBLISHER_STREAMS_MAX, RECEIVE_WINDOW_BYTES, SEND_WINDOW_BYTES, STREAMS_MAX,
};

/// A new reader gets a keyframe and its group at once, for which the default of ten packets takes many round trips.
const INITIAL_WINDOW_BYTES: u64 = 64 << 10;

/// How a session is carried.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum MoqTransport {
    Quic,
    WebTransport,
}

/// Why a connection has ended.
#[derive(Clone, Debug)]
pub(crate) enum Disconnect {
    /// The peer has closed it, with this reason.
    Closed(String),
    TimedOut,
    Failed(String),
}

/// Runs a session's protocol, and reports its end.
pub(crate) struct SessionTask(watch::Receiver<Option<Disconnect>>);

impl MoqTransport {
    /// Reads `moqTransport`.
    pub(crate) fn named(name: &str) -> Self {
        if name == Self::WebTransport.name() { Self::WebTransport } else { Self::Quic }
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Quic => "quic",
            Self::WebTransport => "webtransport",
        }
    }

    /// WebTransport negotiates the version of MoQ in its request instead.
    pub(crate) fn alpn_protocols(self) -> Vec<Vec<u8>> {
        let names = match self {
            Self::Quic => moq_net::ALPNS,
            Self::WebTransport => &[web_transport_quinn::ALPN],
        };
        names.iter().map(|name| name.as_bytes().to_vec()).collect()
    }
}

impl SessionTask {
    pub(crate) fn spawn(transport: Session, driver: moq_net::Driver<Session>) -> Self {
        let (ended, end) = watch::channel(None);
        spawn_local(async move {
            // The driver closes a connection that has ended, which overwrites the reason. So that is read first.
            let (cause, error) = tokio::join!(biased; transport.closed(), moq_net::time::run(driver));
            ended.send_replace(Some(match cause {
                SessionError::WebTransportError(WebTransportError::Closed(_, reason)) => Disconnect::Closed(reason),
                SessionError::ConnectionError(ConnectionError::ApplicationClosed(close)) => {
                    Disconnect::Closed(String::from_utf8_lossy(&close.reason).into_owned())
                }
                SessionError::ConnectionError(ConnectionError::TimedOut) => Disconnect::TimedOut,
                SessionError::ConnectionError(ConnectionError::LocallyClosed) => Disconnect::Failed(error.to_string()),
                cause => Disconnect::Failed(cause.to_string()),
            }));
        });
        Self(end)
    }

    pub(crate) async fn ended(&self) -> Disconnect {
        let end = self.0.clone().wait_for(Option::is_some).await.map(|end| end.clone());
        end.ok().flatten().unwrap_or_else(|| Disconnect::Failed("its task has panicked".into()))
    }
}

pub(crate) fn transport_config(idle_timeout: Duration) -> Arc<TransportConfig> {
    let mut congestion = CubicConfig::default();
    congestion.initial_window(INITIAL_WINDOW_BYTES);
    let mut config = TransportConfig::default();
    config
        .congestion_controller_factory(Arc::new(congestion))
        .max_idle_timeout(idle_timeout.try_into().ok())
        .keep_alive_interval(Some(idle_timeout / 3))
        .max_concurrent_bidi_streams(STREAMS_MAX.into())
        .max_concurrent_uni_streams(STREAMS_MAX.into())
        .receive_window(RECEIVE_WINDOW_BYTES.into())
        .datagram_receive_buffer_size(Some(RECEIVE_WINDOW_BYTES as usize))
        .send_window(SEND_WINDOW_BYTES);
    Arc::new(config)
}

/// Raises a connection's limits for a peer whose media is wanted.
pub(crate) fn allow_media(connection: &Connection) {
    connection.set_receive_window(PUBLISHER_RECEIVE_WINDOW_BYTES.into());
    connection.set_max_concurrent_uni_streams(PUBLISHER_STREAMS_MAX.into());
}

/// Copies a connection's totals into its counters. Returns the bytes that it has sent since the last call.
pub(crate) fn count_traffic(connection: &Connection, counters: &SessionCounters) -> usize {
    let stats = connection.stats();
    counters.inbound_bytes.store(stats.udp_rx.bytes, Relaxed);
    (stats.udp_tx.bytes - counters.outbound_bytes.swap(stats.udp_tx.bytes, Relaxed)) as usize
}
