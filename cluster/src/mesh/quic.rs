//! The QUIC settings of control connections.

use std::io;
use std::net::UdpSocket;
use std::sync::Arc;
use std::time::Duration;

use quinn::Runtime as _;
use quinn::{ClientConfig, Endpoint, EndpointConfig, IdleTimeout, ServerConfig, TokioRuntime, TransportConfig, VarInt};

use super::faults::{self, Faults};
use super::tls::{self, CONTROL_PROTOCOLS, ClientAuth, JOIN_PROTOCOL, ServerAuth};
use crate::congestion::LiveControllerFactory;
use crate::identity::TlsIdentity;

/// Builds the QUIC configuration for dialing other nodes.
pub(super) fn client(identity: &TlsIdentity, servers: ServerAuth) -> io::Result<ClientConfig> {
    let config = tls::client(identity, servers, CONTROL_PROTOCOLS).and_then(tls::quic_client);
    let mut config = ClientConfig::new(config.map_err(io::Error::other)?);
    config.transport_config(transport());
    Ok(config)
}

/// Like [`client`] for an edge on a metered line. Its heartbeats keep the connection alive.
pub(super) fn metered_client(identity: &TlsIdentity) -> io::Result<ClientConfig> {
    let mut config = client(identity, ServerAuth::Dialed)?;
    config.transport_config(transport_with(Some(METERED_KEEP_ALIVE), METERED_IDLE_MILLIS));
    Ok(config)
}

/// Creates the endpoint, which listens and dials on the same socket.
pub(super) fn endpoint(identity: &TlsIdentity, socket: UdpSocket, faults: Option<Faults>) -> io::Result<Endpoint> {
    let protocols = [CONTROL_PROTOCOLS, &[JOIN_PROTOCOL]].concat();
    let server = tls::server(identity, ClientAuth::Any, &protocols).and_then(tls::quic_server);
    let mut server = ServerConfig::with_crypto(server.map_err(io::Error::other)?);
    // The dialer sets the pace: it keeps the connection alive, and the shorter of the two timeouts applies.
    server.transport_config(transport_with(None, METERED_IDLE_MILLIS));
    // Nodes reconnect too rarely to gain from address tokens, and quinn warns about those that come back out of order.
    server.validation_token.sent(0);
    server.incoming_buffer_size(FIRST_WINDOW_BYTES.into()).incoming_buffer_size_total(UNACCEPTED_BYTES_MAX);
    let socket = TokioRuntime.wrap_udp_socket(socket)?;
    let socket = match faults {
        Some(faults) => faults::wrap(socket, faults),
        None => socket,
    };
    Endpoint::new_with_abstract_socket(EndpointConfig::default(), Some(server), socket, Arc::new(TokioRuntime))
}

/// Initial transport limits: one stream and little memory. They are raised once the peer is authenticated.
pub(super) fn transport() -> Arc<TransportConfig> {
    transport_with(Some(KEEP_ALIVE), IDLE_MILLIS)
}

fn transport_with(keep_alive: Option<Duration>, idle_millis: u32) -> Arc<TransportConfig> {
    let mut transport = TransportConfig::default();
    transport
        .congestion_controller_factory(Arc::new(LiveControllerFactory::CONTROL))
        .keep_alive_interval(keep_alive)
        .max_idle_timeout(Some(IdleTimeout::from(VarInt::from_u32(idle_millis))))
        .initial_rtt(INITIAL_RTT)
        .max_concurrent_uni_streams(VarInt::from_u32(0))
        .max_concurrent_bidi_streams(VarInt::from_u32(1))
        .stream_receive_window(VarInt::from_u32(STREAM_WINDOW_BYTES))
        .receive_window(VarInt::from_u32(FIRST_WINDOW_BYTES))
        .datagram_receive_buffer_size(Some(DATAGRAM_BUFFER_BYTES))
        .datagram_send_buffer_size(DATAGRAM_BUFFER_BYTES);
    Arc::new(transport)
}

/// A dead peer is detected after three intervals.
const KEEP_ALIVE: Duration = Duration::from_secs(1);
pub(crate) const IDLE_MILLIS: u32 = 3000;

/// Shorter than the 30 s for which some routers remember a UDP flow.
const METERED_KEEP_ALIVE: Duration = Duration::from_secs(10);
pub(crate) const METERED_IDLE_MILLIS: u32 = 20_000;
/// Nodes are rarely further apart. A lost first packet is retransmitted after three times this value.
const INITIAL_RTT: Duration = Duration::from_millis(50);
/// Half a second at 16 Mbit/s, or 100 ms at 80 Mbit/s.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// Receive window before authentication, large enough for a hello or a join request.
const FIRST_WINDOW_BYTES: u32 = 16 << 10;
/// Buffer for packets that arrive before their connection is accepted.
const UNACCEPTED_BYTES_MAX: u64 = 4 << 20;
/// Holds about 50 signals.
const DATAGRAM_BUFFER_BYTES: usize = 64 << 10;
