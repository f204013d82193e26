//! Lets a node without a certificate join, with one request and one response over the `weft-join/1` protocol.
//!
//! The new node authenticates the cluster by the hash of its CA certificate, and the cluster authenticates the node by
//! the token's secret. A higher layer decides on admission; this module only provides the rate-limited endpoint.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use quinn::{ClientConfig, Connection, ConnectionError, Endpoint, TransportErrorCode};
use rustls::pki_types::CertificateDer;
use tokio::sync::oneshot;
use tokio::time::timeout;
use weft_proto::limits::{JOIN_ANSWER_BYTES_MAX, JOIN_REQUEST_BYTES_MAX};
use weft_proto::wire::entry::{MemberInfo, NodeId};
use weft_proto::wire::hello::ClusterId;
use weft_proto::wire::join::{JoinAccepted, JoinMessage, JoinRefusal, JoinRequest, JoinResponse, RenewalRequest};
use weft_proto::wire::token::Token;

use super::dial::{HELLO_DEADLINE, resolve};
use super::hello::{read_body, read_head};
use super::incoming::IncomingJoin;
use super::quic::transport;
use super::refusal::{CloseReason, ConnectionRefusal};
use super::{Shared, tls};
use crate::identity::{CaCertificate, IdentityError, Leaf, LeafKey, is_pinned};
use crate::limits::HANDSHAKE_DEADLINE;

/// The result of a successful join. It is written to disk before the node's mesh starts.
#[derive(Debug)]
pub struct JoinedCluster {
    /// The node's key and certificate.
    pub leaf: Leaf,
    /// The cluster's CA certificate.
    pub authority: CaCertificate,
    /// The cluster's id.
    pub cluster: ClusterId,
    /// The members and their addresses.
    pub members: Vec<(NodeId, String)>,
}

/// An error while joining a cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JoinError {
    /// The cluster refused the request.
    #[error("{0}")]
    Refused(JoinRefusal),
    /// No node could be reached. Holds the last failure.
    #[error("cannot reach any node of the cluster: the peer {0}{hint}", hint = .0.hint())]
    Unreachable(ConnectionRefusal),
    /// The responder's CA does not match the token. It belongs to another cluster or is a man in the middle.
    #[error("the node that responded does not belong to the join token's cluster")]
    OtherCluster,
    /// The responder's certificate is not valid by this node's clock.
    #[error("the cluster's certificate is not valid at this machine's date: correct its clock")]
    Clock,
    /// The response was malformed.
    #[error("malformed join response")]
    BadAnswer,
    /// This machine has run out of sockets or has no network.
    #[error("cannot open a socket: {0}")]
    Socket(String),
    /// The key or the issued certificate is invalid.
    #[error(transparent)]
    Identity(#[from] IdentityError),
}

/// Joins the cluster under a newly generated id, trying the token's addresses in order. If the response is lost, only a
/// retry with the same key gets it again.
pub async fn join(token: &Token, node: NodeId, key: &LeafKey, facts: MemberInfo) -> Result<JoinedCluster, JoinError> {
    let request = JoinRequest { secret: token.secret.0, node, csr: key.request()?, facts };
    let message = if token.is_pool { JoinMessage::JoinPool(request) } else { JoinMessage::Join(request) };
    let joined = ask(&token.addresses, token.authority, token.is_edge, &message).await?;
    validate_accepted(joined, token.authority, node, |certificate| key.certified(certificate))
}

/// Renews an expired certificate, trying the members at `addresses` in order.
pub async fn renew(addresses: &[String], leaf: &Leaf, authority: &CaCertificate) -> Result<JoinedCluster, JoinError> {
    renew_as(false, addresses, leaf, authority).await
}

/// Like [`renew`], for a node that may be an edge.
pub(crate) async fn renew_as(
    is_edge: bool,
    addresses: &[String],
    leaf: &Leaf,
    authority: &CaCertificate,
) -> Result<JoinedCluster, JoinError> {
    let renewal = RenewalRequest { certificate: leaf.certificate().to_vec(), csr: leaf.request()? };
    let joined = ask(addresses, authority.hash(), is_edge, &JoinMessage::Renew(renewal)).await?;
    validate_accepted(joined, authority.hash(), leaf.node(), |certificate| leaf.renewed(certificate))
}

/// Validates the certificates in a join response.
fn validate_accepted(
    joined: JoinAccepted,
    authority: [u8; 32],
    node: NodeId,
    certified: impl FnOnce(CertificateDer<'static>) -> Result<Leaf, IdentityError>,
) -> Result<JoinedCluster, JoinError> {
    if !is_pinned(&joined.authority, &authority) {
        return Err(JoinError::OtherCluster);
    }
    let leaf = certified(joined.certificate.into())?;
    if leaf.node() != node {
        return Err(IdentityError::BadCertificate.into());
    }
    let authority = CaCertificate::from_der(joined.authority.into())?;
    Ok(JoinedCluster { leaf, authority, cluster: joined.cluster, members: joined.members })
}

async fn ask(
    addresses: &[String],
    authority: [u8; 32],
    is_edge: bool,
    ask: &JoinMessage,
) -> Result<JoinAccepted, JoinError> {
    let ask = ask.encode();
    let config = tls::pinned(authority, is_edge).and_then(tls::quic_client);
    let mut config = ClientConfig::new(config.map_err(|error| JoinError::Socket(error.to_string()))?);
    config.transport_config(transport());
    let mut last = JoinError::Unreachable(ConnectionRefusal::Deadline);
    for address in addresses {
        for found in resolve(address, HELLO_DEADLINE).await {
            match ask_one(&config, found, &ask).await {
                Ok(JoinResponse::Joined(joined)) => return Ok(joined),
                // Another node may be able to decide.
                Ok(JoinResponse::Refused(refusal @ JoinRefusal::NotNow)) => last = JoinError::Refused(refusal),
                Ok(JoinResponse::Refused(refusal)) => return Err(JoinError::Refused(refusal)),
                Err(error) => last = error,
            }
        }
    }
    Err(last)
}

async fn ask_one(config: &ClientConfig, address: SocketAddr, ask: &[u8]) -> Result<JoinResponse, JoinError> {
    let any = if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { IpAddr::from(Ipv6Addr::UNSPECIFIED) };
    let socket = |error: io::Error| JoinError::Socket(error.to_string());
    let endpoint = Endpoint::client(SocketAddr::new(any, 0)).map_err(socket)?;
    // TLS requires a server name, but the verifier uses the name in the certificate instead.
    let connecting = endpoint.connect_with(config.clone(), address, "node");
    let connecting = connecting.map_err(|_| JoinError::Unreachable(ConnectionRefusal::Handshake))?;
    let connection = match timeout(CONNECT_DEADLINE, connecting).await {
        Ok(Ok(connection)) => connection,
        Ok(Err(ConnectionError::TransportError(error)))
            if error.code == TransportErrorCode::crypto(CERTIFICATE_EXPIRED) =>
        {
            return Err(JoinError::Clock);
        }
        Ok(Err(error)) if ConnectionRefusal::of_handshake(&error) == ConnectionRefusal::Certificate => {
            return Err(JoinError::OtherCluster);
        }
        Ok(Err(error)) => return Err(JoinError::Unreachable(ConnectionRefusal::of_handshake(&error))),
        Err(_) => return Err(JoinError::Unreachable(ConnectionRefusal::Deadline)),
    };
    let answer = timeout(ANSWER_DEADLINE, exchange(&connection, ask)).await;
    CloseReason::Done.close(&connection);
    // Give the close frame a moment to go out, or the peer would keep waiting for it.
    let _ = timeout(CLOSE_DEADLINE, endpoint.wait_idle()).await;
    match answer {
        Ok(answer) => answer,
        Err(_) => Err(JoinError::Unreachable(ConnectionRefusal::Deadline)),
    }
}

async fn exchange(connection: &Connection, ask: &[u8]) -> Result<JoinResponse, JoinError> {
    let why = || {
        let error = connection.close_reason();
        error
            .and_then(|error| ConnectionRefusal::from_close(&error))
            .map_or(JoinError::BadAnswer, JoinError::Unreachable)
    };
    let (mut send, mut receive) = connection.open_bi().await.map_err(|_| why())?;
    send.write_all(ask).await.map_err(|_| why())?;
    send.finish().map_err(|_| why())?;
    let head = read_head(&mut receive, |_| JOIN_ANSWER_BYTES_MAX).await.ok_or_else(why)?;
    let frame = read_body(&mut receive, head).await.ok_or_else(why)?;
    JoinResponse::decode(&frame).ok().flatten().ok_or(JoinError::BadAnswer)
}

/// Handles one join request. Only the connection's first stream is read.
pub(super) async fn handle_request(
    shared: &Arc<Shared>,
    connection: &Connection,
    from: SocketAddr,
) -> Result<(), ConnectionRefusal> {
    if !shared.join_limiter.admits(from.ip(), Instant::now()) {
        return Err(ConnectionRefusal::TooMany);
    }
    let ask = async {
        let (answer, mut ask) = connection.accept_bi().await.map_err(|_| ConnectionRefusal::BadRequest)?;
        let head = read_head(&mut ask, |_| JOIN_REQUEST_BYTES_MAX).await.ok_or(ConnectionRefusal::BadRequest)?;
        let frame = read_body(&mut ask, head).await.ok_or(ConnectionRefusal::BadRequest)?;
        match JoinMessage::decode(&frame) {
            Ok(Some(ask)) => Ok((answer, ask)),
            Ok(None) | Err(_) => Err(ConnectionRefusal::BadRequest),
        }
    };
    let (mut to, ask) = timeout(HANDSHAKE_DEADLINE, ask).await.unwrap_or(Err(ConnectionRefusal::Deadline))?;
    if let JoinMessage::Join(request) = &ask {
        tracing::info!(node = %request.node, name = request.facts.name, %from, "join request received");
    }
    let (reply, decided) = oneshot::channel();
    let answer = match shared.joins.try_send(IncomingJoin { ask, from, reply }) {
        Ok(()) => timeout(HANDSHAKE_DEADLINE, decided).await.ok().and_then(Result::ok),
        Err(_) => None,
    };
    let answer = answer.unwrap_or(JoinResponse::Refused(JoinRefusal::NotNow)).encode();
    let told = async {
        to.write_all(&answer).await.ok()?;
        to.finish().ok()?;
        Some(connection.closed().await)
    };
    // A client that does not read the response has to retry.
    let _ = timeout(HANDSHAKE_DEADLINE, told).await;
    Ok(())
}

/// The TLS alert for a certificate outside its dates (RFC 8446 section 6.2).
const CERTIFICATE_EXPIRED: u8 = 45;
/// How long to wait for an unresponsive node before trying the next.
const CONNECT_DEADLINE: Duration = Duration::from_secs(2);
/// The cluster may take five seconds to read the request and five to decide.
const ANSWER_DEADLINE: Duration = Duration::from_secs(12);
const CLOSE_DEADLINE: Duration = Duration::from_millis(100);
