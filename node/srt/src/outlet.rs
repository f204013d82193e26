//! Sends a connection's datagrams in batches, from a buffer that all connections of a worker share.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use weft_proto::srt::SrtConnection;
use weft_proto::time::Now;
use weft_serve::io::worker::udp::{UdpPort, gso_runs};

/// Datagrams written before they are sent: one GSO send.
const BATCH_MAX: usize = 48;

thread_local! {
    /// The bytes of a batch, and the size of each datagram.
    static BATCH: RefCell<(Vec<u8>, Vec<usize>)> = RefCell::default();
}

/// The route to one peer.
pub(super) struct Outlet {
    port: Rc<UdpPort>,
    /// The local address that the peer contacted.
    local: Option<IpAddr>,
    pub(super) peer: SocketAddr,
    /// The rest of a batch for which the socket had no space.
    unsent: VecDeque<Vec<u8>>,
    /// Bytes produced since the caller last reset this.
    pub(super) sent_bytes: usize,
}

impl Outlet {
    pub(super) const fn new(port: Rc<UdpPort>, local: Option<IpAddr>, peer: SocketAddr) -> Self {
        Self { port, local, peer, unsent: VecDeque::new(), sent_bytes: 0 }
    }

    /// Sends a handshake, or drops it if the socket is full: the peer repeats its own.
    pub(super) fn send(&self, datagram: &[u8]) {
        let _ = self.port.try_send_from(self.local, self.peer, datagram, None);
    }

    /// Sends everything that is due. Ready when the socket has taken it.
    pub(super) fn poll_send(
        &mut self,
        link: &mut SrtConnection,
        now: Now,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            while let Some(datagram) = self.unsent.front() {
                match self.port.try_send_from(self.local, self.peer, datagram, None) {
                    Ok(_) => drop(self.unsent.pop_front()),
                    Err(_) => ready!(self.port.poll_writable(cx))?,
                }
            }
            if self.send_batch(link, now) < BATCH_MAX && self.unsent.is_empty() {
                return Poll::Ready(Ok(()));
            }
        }
    }

    /// Tells the peer that the connection has ended, without waiting for the socket.
    pub(super) fn close(&mut self, link: &mut SrtConnection, now: Now) {
        link.close();
        self.unsent.clear();
        self.send_batch(link, now);
    }

    /// Returns the number of datagrams.
    fn send_batch(&mut self, link: &mut SrtConnection, now: Now) -> usize {
        BATCH.with_borrow_mut(|(bytes, sizes)| {
            bytes.clear();
            sizes.clear();
            let mut end = 0;
            while sizes.len() < BATCH_MAX && link.poll_transmit(now, bytes) {
                sizes.push(bytes.len() - std::mem::replace(&mut end, bytes.len()));
            }
            self.sent_bytes += bytes.len();
            for (run, segment) in gso_runs(sizes.iter().copied()) {
                let run = &bytes[run];
                let send = || self.port.try_send_from(self.local, self.peer, run, segment).unwrap_or(0);
                let sent = if self.unsent.is_empty() { send() } else { 0 };
                self.unsent.extend(run[sent..].chunks(segment.unwrap_or(run.len())).map(<[u8]>::to_vec));
            }
            sizes.len()
        })
    }
}
