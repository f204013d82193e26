//! Opens a relay connection to a node, whichever end has to dial.
//!
//! The child dials the parent. If that takes long, or the parent is known to be behind NAT, it also asks the parent over
//! the mesh to dial back. Such a connection has its own ALPN name, and is then used like any other.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::select_ok;
use parking_lot::Mutex;
use quinn::crypto::rustls::HandshakeData;
use quinn::{Connection, VarInt};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tracing::debug;
use weft_proto::wire::control::{ControlRequest, ControlResponse};
use weft_proto::wire::entry::NodeId;

use super::shard::Shard;
use crate::identity::server_name;
use crate::limits::RELAY_DEADLINE;
use crate::mesh::{Mesh, Transport as _};

/// The ALPN name of a connection that the parent dials.
pub(super) const DIALED_BACK_PROTOCOL: &str = "weft-relay-back/1";

/// Delay before trying the next address. A live node responds within this time unless it is very far away.
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(250);

/// Delay before the parent is asked to dial back, in addition to one round trip.
const DIAL_BACK_AFTER: Duration = Duration::from_millis(250);

/// The time limit for both attempts, in addition to some round trips. It leaves a waiting reader time for a detour.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The code with which a connection is closed that was never used.
pub(super) const UNUSED: u32 = 6;

/// Which end of a relay dials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialer {
    Child,
    Parent,
}

impl Dialer {
    pub(super) fn of(connection: &Connection) -> Self {
        let data = connection.handshake_data().and_then(|data| data.downcast::<HandshakeData>().ok());
        let protocol = data.and_then(|data| data.protocol);
        if protocol.as_deref() == Some(DIALED_BACK_PROTOCOL.as_bytes()) { Self::Parent } else { Self::Child }
    }
}

/// The shards that wait for a parent to dial back. The connection may arrive at any shard, since they share a port.
#[derive(Default)]
pub(super) struct AwaitedParents(Mutex<HashMap<NodeId, Vec<oneshot::Sender<Connection>>>>);

impl AwaitedParents {
    fn wait(&self, parent: NodeId) -> oneshot::Receiver<Connection> {
        let (sender, receiver) = oneshot::channel();
        let mut all = self.0.lock();
        let waiting = all.entry(parent).or_default();
        waiting.retain(|sender| !sender.is_closed());
        waiting.insert(0, sender);
        receiver
    }

    /// Hands a connection to the shard that has waited longest, or closes it if none does.
    pub(super) fn arrived(&self, parent: NodeId, mut connection: Connection) {
        let mut all = self.0.lock();
        while let Some(sender) = all.get_mut(&parent).and_then(Vec::pop) {
            match sender.send(connection) {
                Ok(()) => return,
                Err(returned) => connection = returned,
            }
        }
        connection.close(VarInt::from_u32(UNUSED), b"unused");
    }
}

/// Connects to a parent, and records the result for routing.
pub(super) async fn to_parent(shard: &Shard, node: NodeId) -> Option<Connection> {
    let relays = &shard.relays.0;
    let (round_trip, is_dialable, was_linked) = {
        let map = relays.topology.read();
        (map.round_trip(relays.me, node), map.is_dialable(node) != Some(false), map.is_linked(relays.me, node))
    };
    let incarnation = shard.relays.incarnation(node);
    let back = async {
        if is_dialable {
            sleep(DIAL_BACK_AFTER + round_trip).await;
        }
        ask_to_dial_back(shard, node).await
    };
    let either = async {
        tokio::select! {
            biased;
            Some(connection) = dial(shard, node, Dialer::Child) => Some(connection),
            Some(connection) = back => Some(connection),
            else => None,
        }
    };
    let within =
        if relays.mesh.is_some() { CONNECT_TIMEOUT + shard.relays.allowance(node) * 2 } else { RELAY_DEADLINE };
    let connection = timeout(within, either).await.ok().flatten();
    if connection.is_some() {
        relays.unreachable_nodes.over(node);
        relays.topology.write().set_media(node, true);
        return connection;
    }
    relays.names.forget(node);
    // Otherwise the failure says nothing about the relay ports.
    let is_same = incarnation == shard.relays.incarnation(node) && !relays.unseen.lock().0.contains(&node);
    if was_linked && is_same && relays.topology.read().is_linked(relays.me, node) {
        relays.unreachable_nodes.failed(node, &shard.relays.address(node).unwrap_or_default(), relays.clock.now());
        relays.topology.write().set_media(node, false);
    }
    None
}

async fn ask_to_dial_back(shard: &Shard, node: NodeId) -> Option<Connection> {
    let relays = &shard.relays.0;
    let mesh = relays.mesh.as_ref().filter(|_| !relays.topology.read().is_edge(relays.me))?;
    let mut arrival = relays.awaited_parents.wait(node);
    tokio::select! {
        biased;
        connection = &mut arrival => return connection.ok(),
        response = mesh.call(node, ControlRequest::DialBack(()), CONNECT_TIMEOUT) => {
            response.ok().filter(|response| *response == ControlResponse::Accepted(()))?;
        }
    }
    arrival.await.ok()
}

/// Dials all addresses of a node with staggered starts, because the first one may be stale.
pub(super) async fn dial(shard: &Shard, node: NodeId, dialer: Dialer) -> Option<Connection> {
    let relays = &shard.relays.0;
    if relays.mesh.as_ref().is_some_and(Mesh::is_shut_out) {
        return None;
    }
    // An edge's address is private to its site.
    let address = shard.relays.address(node).filter(|_| !relays.topology.read().is_edge(node))?;
    let name = server_name(node);
    let attempt = |(address, turn): (SocketAddr, u32)| {
        let name = &name;
        Box::pin(async move {
            sleep(NEXT_ADDRESS_AFTER * turn).await;
            if let Some(faults) = &relays.faults {
                faults.found(node, [address]);
            }
            let connecting = shard.dial(address, name, dialer).ok_or(())?;
            connecting.await.map_err(|error| debug!(%node, %address, %error, "cannot open a relay connection"))
        })
    };
    let mut attempts = relays.names.find(node, &address).await.into_iter().zip(0..).map(attempt).peekable();
    attempts.peek()?;
    select_ok(attempts).await.ok().map(|(connection, _)| connection)
}
