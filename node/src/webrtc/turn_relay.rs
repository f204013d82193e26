//! Media through a TURN server: the data of one allocation, from and to the sessions whose candidate pairs it is an end
//! of.
//!
//! It is shared by all workers, as the sockets of the port of media are. [`super::ice_servers::turn`] has got the allocation and
//! keeps it.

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

use super::mux::{Mux, SessionInbox};
use crate::worker::udp::UdpRouter;

/// What carries bytes to the server.
#[derive(Clone, Debug)]
pub(super) enum TurnTransport {
    /// A socket that is connected to it.
    Udp(Arc<UdpSocket>),
    /// What waits to be written to a connection.
    Stream(Sender<Bytes>),
}

impl TurnTransport {
    /// Sends a message. What does not leave now is lost, as on any network. False where nobody listens at the server's port any more:
    /// whoever uses the socket next is told, once.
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

/// What sessions want of an allocation.
#[derive(Clone, Copy, Debug)]
pub(super) enum TurnCommand {
    /// Media goes to this peer: a channel costs less.
    Bind(SocketAddr),
    /// It does no more.
    Unbind(SocketAddr),
    /// Nobody listens at the server's port any more.
    Ended,
}

/// Channels that are bound.
#[derive(Debug, Default)]
struct ChannelBindings {
    numbers: HashMap<SocketAddr, u16>,
    peers: HashMap<u16, SocketAddr>,
}

/// One allocation's data.
#[derive(Debug)]
pub(super) struct TurnRelay {
    number: u32,
    /// Where peers send to.
    pub(super) relayed: SocketAddr,
    transport: TurnTransport,
    channels: RwLock<ChannelBindings>,
    /// By addresses of peers that are proven.
    pub(super) router: UdpRouter<CandidatePair>,
    commands: UnboundedSender<TurnCommand>,
    /// Names of indications, which nobody answers: they need not be random.
    names: AtomicU64,
}

thread_local! {
    /// What packets are wrapped in, one after the other.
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

    /// Which of the node's it is.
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

    /// Tells the keeper of the allocation.
    pub(super) fn command(&self, command: TurnCommand) {
        // Where it has gone nothing is left to be asked for.
        let _ = self.commands.send(command);
    }

    /// The peer has this channel.
    pub(super) fn bound(&self, peer: SocketAddr, channel: u16) {
        let mut channels = self.channels.write();
        channels.numbers.insert(peer, channel);
        if let Some(before) = channels.peers.insert(channel, peer).filter(|before| *before != peer) {
            channels.numbers.remove(&before);
        }
    }

    /// Nothing is sent over the peer's channel any more. What the server still sends over it is the peer's.
    pub(super) fn unbound(&self, peer: SocketAddr) {
        self.channels.write().numbers.remove(&peer);
    }

    /// Gives what the server has sent to its session; gives back what is not a session's but the allocation's own.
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
