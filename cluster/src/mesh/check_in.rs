//! Carries an edge's check-in, on a connection of its own that never becomes a link.

use std::net::SocketAddr;
use std::time::Duration;

use quinn::{Connection, RecvStream, SendStream};
use tokio::sync::oneshot;
use tokio::time::timeout;
use weft_proto::wire::check_in::{CheckIn, CheckInMessage, CheckInResponse};
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::hello::ConnectionPurpose;

use super::dial::{HELLO_DEADLINE, greet, reach, resolve};
use super::hello::{read_body, read_head};
use super::refusal::{CloseReason, ConnectionRefusal};
use super::sockets::canonical;
use super::transport::Incoming;
use super::{Shared, tls};
use crate::limits::{HANDSHAKE_DEADLINE, SMALL_CALL_BYTES_MAX};

/// A request has a few names and addresses.
const REQUEST_BYTES_MAX: usize = 2048;

/// Checks in at the core node with this address.
pub(super) async fn ask(
    shared: &Shared,
    address: &str,
    request: CheckIn,
    patience: Duration,
) -> Result<CheckInResponse, ConnectionRefusal> {
    let found = resolve(address, HELLO_DEADLINE).await;
    // TLS requires a server name, but the verifier uses the name in the certificate instead.
    let connection = reach(&shared.endpoint, &shared.clients.anyone, &found, "node", patience).await?;
    let answer = timeout(HELLO_DEADLINE + HANDSHAKE_DEADLINE, exchange(shared, &connection, request)).await;
    CloseReason::Done.close(&connection);
    answer.unwrap_or(Err(ConnectionRefusal::Deadline))
}

async fn exchange(
    shared: &Shared,
    connection: &Connection,
    request: CheckIn,
) -> Result<CheckInResponse, ConnectionRefusal> {
    let own = shared.hello(ConnectionPurpose::Acquaintance);
    let (hello, mut send, mut receive) = greet(connection, &own).await?;
    if tls::peer_of(connection) != Some(hello.node) {
        return Err(ConnectionRefusal::Certificate);
    }
    own.common_level(&hello).ok_or(ConnectionRefusal::Level)?;
    send.write_all(&CheckInMessage::Request(request).encode()).await.map_err(|_| ConnectionRefusal::Handshake)?;
    let Some(CheckInMessage::Response(response)) = read(&mut receive, SMALL_CALL_BYTES_MAX).await else {
        return Err(ConnectionRefusal::Handshake);
    };
    if let CheckInResponse::Granted(grant) = &response {
        shared.change(|me| me.cluster = grant.cluster);
        shared.met(hello.node, canonical(connection.remote_address()));
    }
    Ok(response)
}

/// Responds to a check-in, if one follows the hellos of an acquaintance.
pub(super) async fn serve(
    shared: &Shared,
    (from, address): (NodeId, SocketAddr),
    send: &mut SendStream,
    receive: &mut RecvStream,
) {
    let Some(CheckInMessage::Request(request)) = read(receive, REQUEST_BYTES_MAX).await else { return };
    let (reply, decided) = oneshot::channel();
    // If the queue is full, the reply is dropped.
    let _ = shared.incoming.try_send(Incoming::CheckIn { from, address, request, reply });
    let mut response = decided.await.unwrap_or(CheckInResponse::NotNow);
    if let CheckInResponse::Granted(grant) = &mut response {
        grant.cluster = shared.me.read().cluster;
    }
    // An edge that does not get the response checks in again.
    let _ = send.write_all(&CheckInMessage::Response(response).encode()).await;
}

async fn read(from: &mut RecvStream, bytes_max: usize) -> Option<CheckInMessage> {
    let head = read_head(from, |_| bytes_max).await?;
    CheckInMessage::decode(&read_body(from, head).await?).ok()?
}
