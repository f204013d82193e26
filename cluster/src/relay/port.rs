//! The UDP port on which all shards accept relay connections.
//!
//! On Linux each shard has its own socket and endpoint, and the kernel spreads the connections. Windows cannot do
//! that, so the shards share one endpoint and take turns accepting. A connection then runs, and encrypts, on the shard
//! that accepted it; only receiving is left to the shard that opened the endpoint.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;

use parking_lot::Mutex;
use quinn::{Endpoint, Incoming};

use crate::mesh::bind_udp;

/// One shard's access to the relay port.
#[derive(Debug)]
pub struct RelaySocket(Arc<RelayListener>);

#[derive(Debug)]
struct RelayListener {
    address: SocketAddr,
    /// The socket, until it moves into the endpoint.
    socket: Mutex<Option<UdpSocket>>,
    endpoint: Mutex<Option<Endpoint>>,
    /// Held while accepting. The lock is fair, which makes it a round robin.
    turn: tokio::sync::Mutex<()>,
}

impl RelaySocket {
    /// Binds the port for `shards` shards, with a socket each if `spread`. With port 0, the OS picks one for all.
    pub(super) fn bind(mut address: SocketAddr, shards: usize, spread: bool) -> io::Result<Vec<Self>> {
        let mut sockets: Vec<Self> = Vec::with_capacity(shards);
        for _ in 0..shards {
            let listener = match sockets.first() {
                Some(Self(first)) if !spread => first.clone(),
                _ => {
                    let socket = bind_udp(address, spread && shards > 1)?;
                    address = socket.local_addr()?;
                    let (endpoint, turn) = Default::default();
                    Arc::new(RelayListener { address, socket: Mutex::new(Some(socket)), endpoint, turn })
                }
            };
            sockets.push(Self(listener));
        }
        Ok(sockets)
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.0.address
    }

    /// Returns the socket's endpoint, which the first caller creates with `open`.
    pub(super) fn endpoint(&self, open: impl FnOnce(UdpSocket) -> io::Result<Endpoint>) -> io::Result<Endpoint> {
        let mut endpoint = self.0.endpoint.lock();
        if let Some(socket) = self.0.socket.lock().take() {
            *endpoint = Some(open(socket)?);
        }
        endpoint.clone().ok_or_else(|| io::Error::other("another shard failed to open the port"))
    }

    /// Waits for this shard's next connection. Returns `None` once the endpoint is closed.
    pub(super) async fn accept(&self, endpoint: &Endpoint) -> Option<Incoming> {
        let _turn = self.0.turn.lock().await;
        endpoint.accept().await
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::select_all;
    use weft_proto::wire::entry::NodeId;

    use super::*;
    use crate::clock::Clock;
    use crate::identity::server_name;
    use crate::relay::shard::{client_config, server_config};
    use crate::relay::tests::{authority, identity};

    #[tokio::test]
    async fn shards_of_one_socket_accept_in_turn() {
        let (authority, any) = (authority(), SocketAddr::from(([127, 0, 0, 1], 0)));
        let [parent, child] = [1, 2].map(|id| identity(&authority, NodeId(id), Clock::start()));
        let sockets = RelaySocket::bind(any, 3, false).unwrap();
        let open = |socket| {
            Endpoint::new(Default::default(), server_config(&parent).ok(), socket, Arc::new(quinn::TokioRuntime))
        };
        let accept = async |socket: &RelaySocket| socket.accept(&socket.endpoint(open).unwrap()).await.unwrap();
        let client = Endpoint::client(any).unwrap();
        let mut waiting: Vec<_> = sockets.iter().map(|socket| Box::pin(accept(socket))).collect();
        for expected in [0, 1, 2, 0, 1] {
            let (config, name) = (client_config(&child).unwrap(), server_name(NodeId(1)));
            let connecting = client.connect_with(config, sockets[0].address(), &name).unwrap();
            let (incoming, shard, _) = select_all(waiting.iter_mut()).await;
            assert_eq!(shard, expected);
            tokio::try_join!(incoming.accept().unwrap(), connecting).unwrap();
            waiting[shard] = Box::pin(accept(&sockets[shard]));
        }
    }
}
