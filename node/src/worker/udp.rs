//! UDP ports that all sessions of a node share: packets in find their session by address, packets out go in GSO batches.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use futures_util::task::AtomicWaker;
use parking_lot::{Mutex, RwLock};
use quinn_udp::{RecvMeta, Transmit, UdpSockRef, UdpSocketState};
use tokio::io::Interest;
use tokio::net::UdpSocket;
use weft_cluster::Clock;
use weft_cluster::mesh::faults::Faults;

use super::faults::UdpFaults;
use super::send_errors::SendErrors;
use crate::sys;

/// Datagrams that wait for a session. A publisher of 50 Mbit/s sends 4,500 a second: 2,048 are half a second.
const INBOX_MAX: usize = 2048;

/// Largest datagram taken; RTP never exceeds the 1,500 of Ethernet, jumbo frames excepted.
const DATAGRAM_BYTES_MAX: usize = 9216;

/// Bytes allocated at once for the media of one sender, one datagram behind the other. Not of several: one that is kept for long would
/// keep what the others have sent as well.
const CHUNK_BYTES: usize = 64 << 10;

/// Datagrams read before other tasks of the worker get their turn.
const READS_PER_TURN: usize = 64;

/// Which of the two ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PortKind {
    /// RTP.
    Rtp,
    /// RTCP.
    Rtcp,
}

/// Datagrams for one session, from whichever worker's socket they came.
#[derive(Debug, Default)]
pub struct UdpInbox {
    queue: Mutex<DatagramQueue>,
    waker: AtomicWaker,
    /// Datagrams dropped because the session did not keep up.
    pub dropped: AtomicU64,
}

#[derive(Debug, Default)]
struct DatagramQueue {
    datagrams: Vec<Datagram>,
    /// Where the next ones are copied to.
    room: BytesMut,
}

/// A datagram for a session.
#[derive(Debug)]
pub struct Datagram {
    /// What the session registered the sender's address under.
    pub tag: u16,
    /// RTP or RTCP.
    pub port: PortKind,
    /// The payload.
    pub bytes: Bytes,
}

impl UdpInbox {
    /// Takes all that waits, or arranges to be woken.
    pub fn poll(&self, cx: &Context<'_>, out: &mut Vec<Datagram>) -> Poll<()> {
        self.waker.register(cx.waker());
        let mut queue = self.queue.lock();
        if queue.datagrams.is_empty() {
            return Poll::Pending;
        }
        out.append(&mut queue.datagrams);
        Poll::Ready(())
    }

    fn deliver(&self, tag: u16, port: PortKind, bytes: &[u8]) {
        let mut queue = self.queue.lock();
        if queue.datagrams.len() < INBOX_MAX {
            let bytes = match port {
                PortKind::Rtp => queue.copy(bytes),
                // Reports are few and soon forgotten; readers send nothing else.
                PortKind::Rtcp => Bytes::copy_from_slice(bytes),
            };
            queue.datagrams.push(Datagram { tag, port, bytes });
            drop(queue);
            self.waker.wake();
        } else {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl DatagramQueue {
    fn copy(&mut self, bytes: &[u8]) -> Bytes {
        if self.room.capacity() < bytes.len() {
            self.room = BytesMut::with_capacity(CHUNK_BYTES);
        }
        self.room.extend_from_slice(bytes);
        self.room.split().freeze()
    }
}

/// Who gets the datagrams of which sender.
#[derive(Debug, Default)]
pub struct UdpRoutes {
    routes: RwLock<HashMap<(PortKind, SocketAddr), UdpRoute>>,
}

/// A session's inbox and the tag it wants on what comes from this sender.
type UdpRoute = (Arc<UdpInbox>, u16);

impl UdpRoutes {
    /// Routes a sender to a session; `false` when the address is taken by another one.
    pub fn add(&self, port: PortKind, sender: SocketAddr, inbox: &Arc<UdpInbox>, tag: u16) -> bool {
        let mut routes = self.routes.write();
        let key = (port, canonical(sender));
        if routes.get(&key).is_some_and(|(taken, _)| !Arc::ptr_eq(taken, inbox)) {
            return false;
        }
        routes.insert(key, (inbox.clone(), tag));
        true
    }

    /// Forgets a sender.
    pub fn remove(&self, port: PortKind, sender: SocketAddr) {
        self.routes.write().remove(&(port, canonical(sender)));
    }

    fn find(&self, port: PortKind, sender: SocketAddr) -> Option<UdpRoute> {
        self.routes.read().get(&(port, canonical(sender))).cloned()
    }
}

/// One worker's socket of a port.
#[derive(Debug)]
pub struct UdpPort {
    own: Rc<RawUdpSocket>,
    /// What experiments do to its packets.
    faulty: Option<Rc<UdpFaults>>,
}

/// The socket itself.
#[derive(Debug)]
struct RawUdpSocket {
    socket: UdpSocket,
    state: UdpSocketState,
    /// Bound to an IPv6 address, so that IPv4 peers have mapped ones.
    is_ipv6: bool,
    /// Bound to all of the machine's addresses; otherwise there is nothing to say of which one it sends from.
    is_wildcard: bool,
    /// Where the way is narrower than packets are: the kernel cuts single ones, and none of several that it is given at once.
    narrow: RefCell<HashSet<IpAddr>>,
    failures: SendErrors,
}

/// Destinations behind narrow ways that are remembered; beyond that it is found out anew.
const NARROW_MAX: usize = 1024;

impl RawUdpSocket {
    /// Sends a datagram, or several of `segment` bytes; says how many bytes have left or never will.
    fn try_send(
        &self,
        from: Option<IpAddr>,
        to: SocketAddr,
        contents: &[u8],
        segment: Option<usize>,
    ) -> io::Result<usize> {
        let size = segment.unwrap_or(contents.len()).max(1);
        if size < contents.len() && self.takes_several(to) {
            match self.send(from, to, contents, segment) {
                Ok(()) => return Ok(contents.len()),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Err(error),
                // The card, the driver or the way takes no several at once: the same again, one by one.
                Err(error) if sys::socket::exceeds_mtu(&error) => self.is_narrow(to),
                Err(error) if sys::socket::lacks_segmentation(&error) => {}
                Err(error) => {
                    self.failures.add(to, contents.len().div_ceil(size), &error);
                    return Ok(contents.len());
                }
            }
        }
        let mut sent = 0;
        for packet in contents.chunks(size) {
            match self.send(from, to, packet, None) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock && sent == 0 => return Err(error),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) => self.failures.add(to, 1, &error),
            }
            sent += packet.len();
        }
        Ok(sent)
    }

    /// Whether datagrams can be given to the kernel several at once (GSO). `quinn-udp` notes where the machine refuses that.
    fn takes_several(&self, to: SocketAddr) -> bool {
        self.state.max_gso_segments() > 1 && !self.narrow.borrow().contains(&to.ip())
    }

    fn is_narrow(&self, to: SocketAddr) {
        let mut narrow = self.narrow.borrow_mut();
        if narrow.len() >= NARROW_MAX {
            narrow.clear();
        }
        narrow.insert(to.ip());
    }

    fn send(&self, from: Option<IpAddr>, to: SocketAddr, contents: &[u8], segment: Option<usize>) -> io::Result<()> {
        let destination = match to {
            SocketAddr::V4(to) if self.is_ipv6 => SocketAddr::new(to.ip().to_ipv6_mapped().into(), to.port()),
            to => to,
        };
        let src_ip = from.filter(|_| self.is_wildcard);
        let transmit = Transmit { destination, ecn: None, contents, segment_size: segment, src_ip };
        self.socket.try_io(Interest::WRITABLE, || self.state.try_send(UdpSockRef::from(&self.socket), &transmit))
    }
}

impl UdpPort {
    /// Takes a bound socket. Must be called on the worker's runtime.
    pub fn new(socket: std::net::UdpSocket) -> io::Result<Self> {
        let state = UdpSocketState::new(UdpSockRef::from(&socket))?;
        let local = socket.local_addr()?;
        let (is_ipv6, is_wildcard) = (local.is_ipv6(), local.ip().is_unspecified());
        sys::socket::allow_fragments(&socket, is_ipv6)?;
        let (socket, failures) = (UdpSocket::from_std(socket)?, SendErrors::of(local));
        let own = RawUdpSocket { socket, state, is_ipv6, is_wildcard, narrow: RefCell::default(), failures };
        Ok(Self { own: Rc::new(own), faulty: None })
    }

    /// The same, with whatever these faults do to its packets.
    pub fn with_faults(socket: std::net::UdpSocket, faults: Faults, clock: Clock) -> io::Result<Self> {
        let faulty = Some(Rc::new(UdpFaults::new(faults, clock)));
        Ok(Self { faulty, ..Self::new(socket)? })
    }

    /// Where it is bound.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.own.socket.local_addr()
    }

    /// Sends one datagram, or several of `segment` bytes (the last may be shorter), in one call where that can be. Says how many of the
    /// bytes are done with; the rest is to be sent when [`Self::poll_writable`] says so. The only error is that nothing can be sent now:
    /// others are counted, and logged here.
    pub fn try_send(&self, to: SocketAddr, contents: &[u8], segment: Option<usize>) -> io::Result<usize> {
        self.try_send_from(None, to, contents, segment)
    }

    /// The same from one of the machine's addresses: a client that has asked another one does not take the answer.
    pub fn try_send_from(
        &self,
        from: Option<IpAddr>,
        to: SocketAddr,
        contents: &[u8],
        segment: Option<usize>,
    ) -> io::Result<usize> {
        let Some(faulty) = self.faulty.as_ref().filter(|faulty| faulty.is_any()) else {
            return self.own.try_send(from, to, contents, segment);
        };
        for packet in contents.chunks(segment.unwrap_or(contents.len()).max(1)) {
            let own = self.own.clone();
            faulty.send(to, packet, move |packet| drop(own.try_send(from, to, packet, None)));
        }
        Ok(contents.len())
    }

    /// Waits until sending may work again.
    pub fn poll_writable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.own.socket.poll_send_ready(cx)
    }

    /// Reads datagrams for ever and gives each to its session. Those of unknown senders are dropped: nobody is answered
    /// who has not set up a session.
    pub async fn receive(&self, port: PortKind, routes: &UdpRoutes) {
        let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
        loop {
            if self.own.socket.readable().await.is_err() {
                return;
            }
            for _ in 0..READS_PER_TURN {
                match self.own.socket.try_recv_from(&mut buffer) {
                    Ok((length, sender)) => {
                        if let Some((inbox, tag)) = routes.find(port, sender) {
                            inbox.deliver(tag, port, &buffer[..length]);
                        }
                    }
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                    // An earlier datagram could not be delivered (ICMP): says nothing about the next.
                    Err(_) => {}
                }
            }
            tokio::task::yield_now().await;
        }
    }

    /// Reads datagrams for ever, as many at once as the kernel has put together (GRO), and gives each to `take` with its
    /// sender and the address of this machine that it was sent to. `turn` ends each turn.
    pub async fn receive_all(&self, mut take: impl FnMut(SocketAddr, Option<IpAddr>, Bytes), mut turn: impl FnMut()) {
        let mut buffer = vec![0; RECEIVE_BYTES];
        loop {
            let arrival = async {
                match &self.faulty {
                    Some(faulty) => faulty.clone().arrival().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                readable = self.own.socket.readable() => if readable.is_err() {
                    return;
                },
                (from, to, bytes) = arrival => {
                    take(from, to, bytes);
                    turn();
                    continue;
                }
            }
            let faulty = self.faulty.as_ref().filter(|faulty| faulty.is_any());
            for _ in 0..READS_PER_TURN {
                let mut meta = [RecvMeta::default()];
                let received = self.own.socket.try_io(Interest::READABLE, || {
                    let mut slices = [IoSliceMut::new(&mut buffer)];
                    self.own.state.recv(UdpSockRef::from(&self.own.socket), &mut slices, &mut meta)
                });
                match received {
                    Ok(_) => {
                        let [RecvMeta { addr, len, stride, dst_ip, .. }] = meta;
                        let whole = Bytes::copy_from_slice(&buffer[..len.min(RECEIVE_BYTES)]);
                        let to = dst_ip.map(|to| to.to_canonical());
                        (0..len).step_by(stride.max(1)).for_each(|at| {
                            let bytes = whole.slice(at..(at + stride).min(whole.len()));
                            match faulty {
                                Some(faulty) => faulty.receive((canonical(addr), to, bytes), &mut take),
                                None => take(canonical(addr), to, bytes),
                            }
                        });
                    }
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                    // An earlier datagram could not be delivered (ICMP): says nothing about the next.
                    Err(_) => {}
                }
            }
            turn();
            tokio::task::yield_now().await;
        }
    }
}

/// Segments of one GSO send; the kernel takes 64 at most, and 64 KB together.
const SEGMENTS_MAX: usize = 64;

/// Bytes of one GSO send.
const SEND_BYTES_MAX: usize = 64_000;

/// Runs of packets that can leave in one GSO send: all of one size but the last, which may be shorter.
pub fn gso_runs(sizes: impl Iterator<Item = usize>) -> impl Iterator<Item = (Range<usize>, Option<usize>)> {
    let (mut sizes, mut end) = (sizes.peekable(), 0);
    std::iter::from_fn(move || {
        let segment = sizes.next()?;
        let (start, mut count, mut last) = (end, 1, segment);
        end += segment;
        while let Some(size) = sizes.next_if(|size| {
            last == segment && *size <= segment && count < SEGMENTS_MAX && end - start + size <= SEND_BYTES_MAX
        }) {
            (end, count, last) = (end + size, count + 1, size);
        }
        Some((start..end, (count > 1).then_some(segment)))
    })
}

/// Bytes of datagrams that the kernel may put together: what a length of UDP can say.
const RECEIVE_BYTES: usize = 64 << 10;

/// An IPv4 client of an IPv6 socket has a mapped address; sessions know it by its plain one.
pub fn canonical(address: SocketAddr) -> SocketAddr {
    match address.ip().to_canonical() {
        // An address of one link keeps the link that it is of.
        IpAddr::V6(_) => address,
        v4 => SocketAddr::new(v4, address.port()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What comes to a socket within a second.
    fn arrived(socket: &std::net::UdpSocket, count: usize) -> Vec<Vec<u8>> {
        socket.set_read_timeout(Some(std::time::Duration::from_secs(1))).unwrap();
        let mut buffer = [0; 2000];
        let next = |_| socket.recv(&mut buffer).ok().map(|length| buffer[..length].to_vec());
        (0..count).map_while(next).collect()
    }

    #[tokio::test]
    async fn packets_leave_one_by_one_where_the_system_takes_no_several() {
        let reader = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let own = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        own.set_nonblocking(true).unwrap();
        // Linux refuses segmentation offload without checksums, as it does where a card cannot make them.
        sys::socket::send_no_checksums(&own).unwrap();
        let port = UdpPort::new(own).unwrap();
        port.own.socket.writable().await.unwrap();
        let packets = [[1; 100].as_slice(), &[2; 100], &[3; 40]];
        for _ in 0..2 {
            let sent = port.try_send(reader.local_addr().unwrap(), &packets.concat(), Some(100)).unwrap();
            assert_eq!((sent, arrived(&reader, 3)), (240, packets.map(<[u8]>::to_vec).to_vec()));
        }
        assert_eq!(port.own.state.max_gso_segments(), 1, "the system has refused it");
    }

    #[test]
    fn what_one_sender_sends_does_not_lie_between_that_of_another() {
        let (kept, other) = (UdpInbox::default(), UdpInbox::default());
        for _ in 0..100 {
            kept.deliver(0, PortKind::Rtp, &[1; 1000]);
            other.deliver(0, PortKind::Rtp, &[2; 1000]);
        }
        let kept = kept.queue.lock();
        let (first, last) = (&kept.datagrams[0].bytes, &kept.datagrams[50].bytes);
        assert_eq!(last.as_ptr() as usize - first.as_ptr() as usize, 50 * 1000);
    }

    #[test]
    fn equal_packets_and_one_shorter_leave_together() {
        let runs: Vec<_> = gso_runs([30, 1400, 1400, 600, 1400, 1400].into_iter()).collect();
        assert_eq!(runs, [(0..30, None), (30..3430, Some(1400)), (3430..6230, Some(1400))]);
    }

    #[test]
    fn a_run_ends_at_what_the_kernel_takes() {
        let runs = gso_runs(std::iter::repeat_n(100, 130));
        assert_eq!(runs.map(|(range, _)| range.len()).collect::<Vec<_>>(), [6400, 6400, 200]);
        assert!(gso_runs(std::iter::repeat_n(1400, 100)).all(|(range, _)| range.len() <= SEND_BYTES_MAX));
    }
}
