//! The first steps of every connection that this node dials: resolving, connecting and exchanging hellos.

use std::net::SocketAddr;
use std::time::Duration;

use quinn::{ClientConfig, Connection, Endpoint, RecvStream, SendStream};
use tokio::time::timeout;
use weft_proto::wire::hello::{Hello, HelloMessage};

use super::address_book::ADDRESSES_MAX;
use super::hello::read_hello;
use super::refusal::ConnectionRefusal;

/// Time limit for the TLS handshake with one address, and for the hello exchange.
pub(crate) const HELLO_DEADLINE: Duration = Duration::from_secs(2);

/// Resolves an address. Returns an empty list if the lookup fails or takes longer than `patience`.
pub(crate) async fn resolve(address: &str, patience: Duration) -> Vec<SocketAddr> {
    match timeout(patience, tokio::net::lookup_host(address)).await {
        Ok(Ok(found)) => found.take(ADDRESSES_MAX).collect(),
        Ok(Err(_)) | Err(_) => Vec::new(),
    }
}

/// Connects to the first address that responds, waiting up to `patience` for each one's first packets.
pub(super) async fn reach(
    endpoint: &Endpoint,
    config: &ClientConfig,
    addresses: &[SocketAddr],
    name: &str,
    patience: Duration,
) -> Result<Connection, ConnectionRefusal> {
    let mut last = ConnectionRefusal::Deadline;
    for address in addresses {
        let Ok(mut connecting) = endpoint.connect_with(config.clone(), *address, name) else { continue };
        let handshake = async {
            let heard = timeout(patience, connecting.handshake_data()).await.map(|data| data.map(drop));
            match heard {
                Ok(Ok(())) => Some(connecting.await),
                Ok(Err(error)) => Some(Err(error)),
                Err(_) => None,
            }
        };
        match timeout(HELLO_DEADLINE, handshake).await {
            Ok(Some(Ok(connection))) => return Ok(connection),
            Ok(Some(Err(error))) => last = ConnectionRefusal::of_handshake(&error),
            Ok(None) | Err(_) => {}
        }
    }
    Err(last)
}

/// Sends our hello and reads the peer's.
pub(super) async fn greet(
    connection: &Connection,
    mine: &Hello,
) -> Result<(Hello, SendStream, RecvStream), ConnectionRefusal> {
    // If the peer closed the connection, its close code explains the failure.
    let why = |refusal| match connection.close_reason() {
        Some(error) => ConnectionRefusal::from_close(&error).unwrap_or_else(|| ConnectionRefusal::of_handshake(&error)),
        None => refusal,
    };
    let (mut first, mut answers) = connection.open_bi().await.map_err(|_| why(ConnectionRefusal::Handshake))?;
    send_hello(&mut first, mine).await.map_err(why)?;
    let hello = read_hello(&mut answers).await.map_err(why)?;
    Ok((hello, first, answers))
}

pub(super) async fn send_hello(to: &mut SendStream, hello: &Hello) -> Result<(), ConnectionRefusal> {
    to.write_all(&HelloMessage::Hello(hello.clone()).encode()).await.map_err(|_| ConnectionRefusal::Handshake)
}
