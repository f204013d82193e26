//! Collects a reader's datagrams, so that audio and video leave in one system call, and holds them while a socket is full.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use weft_serve::io::worker::udp::UdpPort;

use super::server::UdpPair;
use super::udp::PortKind;

/// Queue capacity that is kept after a burst.
const CAPACITY_KEPT: usize = 8;

pub(super) struct UdpOutbox {
    sockets: Rc<UdpPair>,
    pending: VecDeque<UdpSend>,
}

struct UdpSend {
    port: PortKind,
    to: SocketAddr,
    bytes: Bytes,
    segment: Option<usize>,
}

impl UdpOutbox {
    pub(super) const fn new(sockets: Rc<UdpPair>) -> Self {
        Self { sockets, pending: VecDeque::new() }
    }

    /// Queues one datagram, or several of `segment` bytes.
    pub(super) fn push(&mut self, port: PortKind, to: SocketAddr, bytes: Bytes, segment: Option<usize>) {
        self.pending.push_back(UdpSend { port, to, bytes, segment });
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// Sends as much as the sockets take.
    pub(super) fn flush(&mut self) {
        while let Some(kind) = self.pending.front().map(|send| send.port) {
            let port = port_of(&self.sockets, kind);
            let sends = self.pending.iter().take_while(|send| send.port == kind);
            let completed = port.try_send_batch(sends.map(|send| (send.to, &send.bytes[..], send.segment)));
            if completed > 0 {
                self.pending.drain(..completed);
                continue;
            }
            let send = &mut self.pending[0];
            let Ok(sent) = port.try_send(send.to, &send.bytes, send.segment) else { return };
            send.bytes.advance(sent);
            if send.bytes.is_empty() {
                self.pending.pop_front();
            }
        }
        self.pending.shrink_to(CAPACITY_KEPT);
    }

    /// Ready when everything is sent.
    pub(super) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Some(send) = self.pending.front() {
            ready!(port_of(&self.sockets, send.port).poll_writable(cx))?;
            self.flush();
        }
        Poll::Ready(Ok(()))
    }
}

fn port_of(sockets: &UdpPair, kind: PortKind) -> &UdpPort {
    match kind {
        PortKind::Rtp => &sockets.rtp,
        PortKind::Rtcp => &sockets.rtcp,
    }
}
