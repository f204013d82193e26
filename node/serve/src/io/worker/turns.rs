//! Lets workers take turns at a socket that they share, on systems whose kernel does not spread a port's peers.
//!
//! A TCP listener changes hands after each connection, which spreads the sessions evenly. A UDP socket stays with one
//! worker, because two readers would reorder a peer's datagrams.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock, Weak};

use tokio::sync::{Mutex, MutexGuard};
use weft_base::sys::ports::IpProtocol;
use weft_base::sys::socket::spreads_peers;

/// The queue of each bound address.
type TurnQueues = HashMap<(SocketAddr, IpProtocol), Weak<Mutex<()>>>;

static QUEUES: LazyLock<parking_lot::Mutex<TurnQueues>> = LazyLock::new(Default::default);

/// The workers' queue for one socket. It is absent where each worker has its own socket.
#[derive(Debug)]
pub(super) struct SocketTurns(Option<Arc<Mutex<()>>>);

impl SocketTurns {
    /// Joins the queue of the socket that is bound to `address`.
    pub(super) fn of(address: SocketAddr, protocol: IpProtocol) -> Self {
        if spreads_peers() { Self(None) } else { Self::shared(address, protocol) }
    }

    /// Gives a newly bound socket its own queue. An earlier one on that address may still be read for its sessions.
    pub(super) fn reset(address: SocketAddr, protocol: IpProtocol) {
        QUEUES.lock().remove(&(address, protocol));
    }

    fn shared(address: SocketAddr, protocol: IpProtocol) -> Self {
        let mut queues = QUEUES.lock();
        queues.retain(|_, queue| queue.strong_count() > 0);
        let queue = queues.get(&(address, protocol)).and_then(Weak::upgrade).unwrap_or_default();
        queues.insert((address, protocol), Arc::downgrade(&queue));
        Self(Some(queue))
    }

    /// Waits for this worker's turn, which lasts until the result is dropped. Workers are served in order.
    pub(super) async fn take(&self) -> Option<MutexGuard<'_, ()>> {
        Some(self.0.as_ref()?.lock().await)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn only_the_same_socket_waits() {
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        let [first, second, other] =
            [IpProtocol::Tcp, IpProtocol::Tcp, IpProtocol::Udp].map(|protocol| SocketTurns::shared(address, protocol));
        let turn = first.take().now_or_never().unwrap();
        assert!(second.take().now_or_never().is_none() && other.take().now_or_never().is_some());
        drop(turn);
        assert!(second.take().now_or_never().is_some());
    }
}
