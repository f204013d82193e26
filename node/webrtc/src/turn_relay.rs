//! Relays media between one TURN allocation and the sessions that use it.
//!
//! All workers share a relay, as they share the media port. [`super::ice_servers::turn`] creates and refreshes the
//! allocation.

use std::cell::RefCell;
use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::RwLock;
use tokio::net::UdpSocket;
use tokio::sync::mpsc::{Sender, UnboundedSender};
use weft_proto::webrtc::ice::{CandidatePair, LocalEndpoint};
use weft_proto::webrtc::stun::TransactionId;
use weft_proto::webrtc::turn::{self, TurnMessage};
use weft_serve::io::worker::udp::UdpRouter;

use super::mux::{Mux, SessionInbox};

/// The transport to the TURN server.
#[derive(Clone, Debug)]
pub(super) enum TurnTransport {
    /// A connected UDP socket.
    Udp(Arc<UdpSocket>),
    /// The write queue of a TCP or TLS connection.
    Stream(Sender<Bytes>),
}

impl TurnTransport {
    /// Sends a message, or drops it if the buffer is full. Returns false if the server's port is closed; the OS reports
    /// that once, to the next user of the socket.
    pub(super) fn send(&self, bytes: &[u8]) -> bool {
        match self {
            Self::Udp(socket) => {
                !socket.try_send(bytes).is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
            }
            Self::Stream(queue) => {
                drop(queue.try_send(Bytes::copy_from_slice(bytes)));
                true
            }
        }
    }

    const fn is_stream(&self) -> bool {
        matches!(self, Self::Stream(_))
    }
}

/// A request from a session to the allocation's task.
#[derive(Clone, Copy, Debug)]
pub(super) enum TurnCommand {
    /// Binds a channel to this peer, which has less overhead than indications.
    Bind(SocketAddr),
    /// Releases the peer's channel.
    Unbind(SocketAddr),
    /// The server's port is closed.
    Ended,
}

/// Channels that are bound.
#[derive(Debug, Default)]
struct ChannelBindings {
    numbers: HashMap<SocketAddr, u16>,
    peers: HashMap<u16, SocketAddr>,
}

/// The data path of one allocation.
#[derive(Debug)]
pub(super) struct TurnRelay {
    number: u32,
    /// The relayed address that peers send to.
    pub(super) relayed: SocketAddr,
    transport: TurnTransport,
    channels: RwLock<ChannelBindings>,
    /// Sessions by validated peer address.
    pub(super) router: UdpRouter<CandidatePair>,
    commands: UnboundedSender<TurnCommand>,
    /// Counter for the transaction ids of indications. These get no response, so the ids need not be random.
    names: AtomicU64,
}

thread_local! {
    /// Scratch buffer for framing packets.
    static FRAME: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

impl TurnRelay {
    pub(super) fn new(
        number: u32,
        relayed: SocketAddr,
        transport: TurnTransport,
        commands: UnboundedSender<TurnCommand>,
    ) -> Self {
        let (channels, router, names) = Default::default();
        Self { number, relayed, transport, channels, router, commands, names }
    }

    /// Identifies the allocation within this node.
    pub(super) const fn number(&self) -> u32 {
        self.number
    }

    /// Sends a packet to a peer.
    pub(super) fn send(&self, to: SocketAddr, packet: &[u8]) {
        let channel = self.channels.read().numbers.get(&to).copied();
        let Some(channel) = channel else {
            let mut name = TransactionId::default();
            name[..8].copy_from_slice(&self.names.fetch_add(1, Ordering::Relaxed).to_be_bytes());
            return self.to_server(&turn::send_indication(&name, to, packet));
        };
        FRAME.with_borrow_mut(|frame| {
            frame.clear();
            turn::write_channel(frame, channel, packet, self.transport.is_stream());
            self.to_server(frame);
        });
    }

    fn to_server(&self, bytes: &[u8]) {
        if !self.transport.send(bytes) {
            self.command(TurnCommand::Ended);
        }
    }

    /// Forgets a peer, unless another session has it now.
    pub(super) fn remove_address(&self, peer: SocketAddr, inbox: &Arc<SessionInbox>) {
        if self.router.remove(peer, inbox) {
            self.command(TurnCommand::Unbind(peer));
        }
    }

    /// Sends a command to the allocation's task.
    pub(super) fn command(&self, command: TurnCommand) {
        // If the task has ended, the command no longer matters.
        let _ = self.commands.send(command);
    }

    /// Records a channel binding.
    pub(super) fn bound(&self, peer: SocketAddr, channel: u16) {
        let mut channels = self.channels.write();
        channels.numbers.insert(peer, channel);
        if let Some(before) = channels.peers.insert(channel, peer).filter(|before| *before != peer) {
            channels.numbers.remove(&before);
        }
    }

    /// Stops sending on the peer's channel. Incoming data on it is still attributed to the peer.
    pub(super) fn unbound(&self, peer: SocketAddr) {
        self.channels.write().numbers.remove(&peer);
    }

    /// Delivers relayed data to its session. Returns control messages, which are for the allocation.
    pub(super) fn take(&self, mux: &Mux, bytes: Bytes) -> Option<Bytes> {
        let (peer, data) = match turn::read(&bytes)? {
            TurnMessage::Message(_) => return Some(bytes),
            TurnMessage::Data(peer, data) => (peer, data),
            TurnMessage::Channel(channel, data) => (*self.channels.read().peers.get(&channel)?, data),
        };
        let inbox = mux.find(data, || self.router.find(peer).map(|(inbox, _)| inbox))?;
        inbox.deliver(CandidatePair { from: LocalEndpoint::Relay(self.number), to: peer }, data);
        None
    }
}
