//! Checks whether a node accepts inbound connections.
//!
//! The check uses a socket of its own, because a NAT router lets packets from the control socket in once the node
//! behind it has dialed that socket.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use quinn::{Endpoint, EndpointConfig, Runtime as _, TokioRuntime};
use weft_proto::wire::entry::NodeId;

use super::control::identify;
use super::dial::{HELLO_DEADLINE, reach};
use super::{Shared, bind_udp, faults};
use crate::identity::server_name;

/// Whether the node responds at any of its known addresses.
pub(super) async fn can_dial(shared: &Shared, node: NodeId) -> bool {
    let Ok(endpoint) = open(shared) else { return false };
    let (addresses, name) = (shared.address_book.nearest_first(node), server_name(node));
    match reach(&endpoint, &shared.clients.member, &addresses, &name, HELLO_DEADLINE).await {
        Ok(connection) => identify(shared, &connection).await.is_ok(),
        Err(_) => false,
    }
}

fn open(shared: &Shared) -> io::Result<Endpoint> {
    let socket = TokioRuntime.wrap_udp_socket(bind_udp(SocketAddr::new(shared.address.ip(), 0), false)?)?;
    let socket = match shared.faults.clone() {
        Some(faults) => faults::wrap(socket, faults),
        None => socket,
    };
    Endpoint::new_with_abstract_socket(EndpointConfig::default(), None, socket, Arc::new(TokioRuntime))
}
