//! UDP ports that all sessions of a node share. A [`UdpPort`] sends and receives in batches (GSO, GRO); a [`UdpRouter`]
//! finds the session.

mod router;

use std::cell::RefCell;
use std::collections::HashSet;
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::Bytes;
use quinn_udp::{BATCH_SIZE, RecvMeta, Transmit, UdpSockRef, UdpSocketState};
use tokio::io::Interest;
use tokio::net::UdpSocket;
use weft_base::sys;
use weft_base::sys::ports::IpProtocol;
use weft_cluster::Clock;
use weft_cluster::mesh::faults::Faults;

use self::router::INBOX_MAX;
pub use self::router::{Datagram, UdpInbox, UdpRouter};
use super::faults::UdpFaults;
use super::send_errors::SendErrors;
use super::turns::SocketTurns;

/// Datagrams that are read before the worker's other tasks get a turn. A turn comes only after all readers had theirs, so
/// this must cover their feedback. It leaves space in the inbox of a session that gets all of them.
const DATAGRAMS_PER_TURN: usize = INBOX_MAX * 3 / 4;

thread_local! {
    /// The receive buffers that all ports of a thread share. Only the pages that datagrams have reached are resident.
    static RECEIVE_BUFFERS: RefCell<Vec<u8>> = RefCell::new(vec![0; BATCH_SIZE * RECEIVE_BYTES]);
}

/// One worker's socket of a port.
#[derive(Debug)]
pub struct UdpPort {
    own: Rc<RawUdpSocket>,
    /// Faults that experiments inject into its packets.
    faulty: Option<Rc<UdpFaults>>,
    turns: SocketTurns,
}

/// The socket itself.
#[derive(Debug)]
struct RawUdpSocket {
    socket: UdpSocket,
    state: UdpSocketState,
    /// Bound to an IPv6 address, so that IPv4 peers have mapped ones.
    is_ipv6: bool,
    /// Bound to the wildcard address. Otherwise the source address is fixed.
    is_wildcard: bool,
    /// Destinations whose path MTU is below our packet size. The kernel fragments single packets, but not GSO batches.
    small_mtu: RefCell<HashSet<IpAddr>>,
    failures: SendErrors,
}

/// Maximum number of small-MTU destinations to remember. The set is cleared when it is full.
const SMALL_MTU_MAX: usize = 1024;

impl RawUdpSocket {
    /// Sends a datagram, or several of `segment` bytes. Returns how many bytes were sent or dropped.
    fn try_send(
        &self,
        from: Option<IpAddr>,
        to: SocketAddr,
        contents: &[u8],
        segment: Option<usize>,
    ) -> io::Result<usize> {
        let size = segment.unwrap_or(contents.len()).max(1);
        if size < contents.len() && self.supports_gso(to) {
            match self.send(from, to, contents, segment) {
                Ok(()) => return Ok(contents.len()),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Err(error),
                // The NIC, driver or route cannot handle GSO: retry one packet at a time.
                Err(error) if sys::socket::exceeds_mtu(&error) => self.mark_small_mtu(to),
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

    /// Whether GSO can be used for this destination. `quinn-udp` detects hosts that do not support it.
    fn supports_gso(&self, to: SocketAddr) -> bool {
        sys::datagrams::may_segment()
            && self.state.max_gso_segments() > 1
            && !self.small_mtu.borrow().contains(&to.ip())
    }

    fn mark_small_mtu(&self, to: SocketAddr) {
        let mut small_mtu = self.small_mtu.borrow_mut();
        if small_mtu.len() >= SMALL_MTU_MAX {
            small_mtu.clear();
        }
        small_mtu.insert(to.ip());
    }

    fn send(&self, from: Option<IpAddr>, to: SocketAddr, contents: &[u8], segment: Option<usize>) -> io::Result<()> {
        let (destination, src_ip) = (self.destination(to), from.filter(|_| self.is_wildcard));
        let transmit = Transmit { destination, ecn: None, contents, segment_size: segment, src_ip };
        self.socket.try_io(Interest::WRITABLE, || self.state.try_send(UdpSockRef::from(&self.socket), &transmit))
    }

    /// The form of a peer's address that this socket takes.
    fn destination(&self, to: SocketAddr) -> SocketAddr {
        match to {
            SocketAddr::V4(to) if self.is_ipv6 => SocketAddr::new(to.ip().to_ipv6_mapped().into(), to.port()),
            to => to,
        }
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
        let own = RawUdpSocket { socket, state, is_ipv6, is_wildcard, small_mtu: RefCell::default(), failures };
        Ok(Self { own: Rc::new(own), faulty: None, turns: SocketTurns::of(local, IpProtocol::Udp) })
    }

    /// Like [`Self::new`], with fault injection.
    pub fn with_faults(socket: std::net::UdpSocket, faults: Faults, clock: Clock) -> io::Result<Self> {
        let faulty = Some(Rc::new(UdpFaults::new(faults, clock)));
        Ok(Self { faulty, ..Self::new(socket)? })
    }

    /// The bound address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.own.socket.local_addr()
    }

    /// Sends one datagram, or several of `segment` bytes (the last may be shorter), in one system call if possible.
    /// Returns the number of bytes consumed; send the rest once [`Self::poll_writable`] is ready. The only error is
    /// `WouldBlock`: others are counted and logged here.
    pub fn try_send(&self, to: SocketAddr, contents: &[u8], segment: Option<usize>) -> io::Result<usize> {
        self.try_send_from(None, to, contents, segment)
    }

    /// Like [`Self::try_send`], from a given local address. Clients ignore replies from an address they did not
    /// contact.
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

    /// Makes several sends like [`Self::try_send`] in one system call, and returns how many it completed. Pass the next
    /// one to `try_send`, which handles errors, injected faults, and systems without such a call.
    pub fn try_send_batch<'a>(&self, sends: impl Iterator<Item = (SocketAddr, &'a [u8], Option<usize>)>) -> usize {
        if self.faulty.as_ref().is_some_and(|faulty| faulty.is_any()) {
            return 0;
        }
        let own = &*self.own;
        let sends = sends.take_while(|(to, _, segment)| segment.is_none() || own.supports_gso(*to));
        let sends = sends.map(|(to, contents, segment)| (own.destination(to), contents, segment));
        own.socket.try_io(Interest::WRITABLE, || sys::datagrams::send_batch(&own.socket, sends)).unwrap_or(0)
    }

    /// Waits until sending may work again.
    pub fn poll_writable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.own.socket.poll_send_ready(cx)
    }

    /// Receives until the socket fails. Passes each datagram to `route`, with its sender and the local address that it
    /// was sent to.
    pub async fn receive(&self, mut route: impl FnMut(SocketAddr, Option<IpAddr>, &[u8])) {
        let _turn = self.turns.take().await;
        loop {
            let delayed = async {
                match &self.faulty {
                    Some(faulty) => faulty.clone().arrival().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                readable = self.own.socket.readable() => match readable {
                    Ok(()) => RECEIVE_BUFFERS.with_borrow_mut(|buffers| self.read_burst(buffers, &mut route)),
                    Err(_) => return,
                },
                (from, to, bytes) = delayed => {
                    route(from, to, &bytes);
                    continue;
                }
            }
            tokio::task::yield_now().await;
        }
    }

    fn read_burst(&self, buffers: &mut [u8], route: &mut impl FnMut(SocketAddr, Option<IpAddr>, &[u8])) {
        let faulty = self.faulty.as_ref().filter(|faulty| faulty.is_any());
        let mut buffers = buffers.chunks_mut(RECEIVE_BYTES);
        let mut buffers: [_; BATCH_SIZE] = std::array::from_fn(|_| IoSliceMut::new(buffers.next().unwrap_or_default()));
        let mut metas = [RecvMeta::default(); BATCH_SIZE];
        let mut handled = 0;
        while handled < DATAGRAMS_PER_TURN {
            let receive = || self.own.state.recv(UdpSockRef::from(&self.own.socket), &mut buffers, &mut metas);
            let count = match self.own.socket.try_io(Interest::READABLE, receive) {
                Ok(count) => count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                // An ICMP error for an earlier datagram says nothing about the next one.
                Err(_) => 0,
            };
            handled += usize::from(count == 0);
            for (RecvMeta { addr, len, stride, dst_ip, .. }, buffer) in metas.into_iter().zip(&buffers).take(count) {
                let (from, to) = (canonical(addr), dst_ip.map(|to| to.to_canonical()));
                // The kernel may have coalesced several datagrams of one sender (GRO).
                let datagrams = buffer[..len.min(RECEIVE_BYTES)].chunks(stride.max(1));
                handled += datagrams.len().max(1);
                for bytes in datagrams {
                    match faulty {
                        Some(faulty) => {
                            faulty.receive((from, to, Bytes::copy_from_slice(bytes)), &mut |from, to, bytes| {
                                route(from, to, &bytes);
                            });
                        }
                        None => route(from, to, bytes),
                    }
                }
            }
        }
    }
}

/// Segments per GSO send. The kernel accepts at most 64, and 64 KB in total.
const SEGMENTS_MAX: usize = 64;

/// Bytes of one GSO send.
const SEND_BYTES_MAX: usize = 64_000;

/// Groups packets into runs for one GSO send each: all of equal size except the last, which may be shorter.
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

/// Size of the receive buffer. The UDP length field limits coalesced datagrams to 64 KB.
const RECEIVE_BYTES: usize = 64 << 10;

/// An IPv4 client of an IPv6 socket has a mapped address; sessions know it by its plain one.
pub fn canonical(address: SocketAddr) -> SocketAddr {
    match address.ip().to_canonical() {
        // Keep the scope id of a link-local address.
        IpAddr::V6(_) => address,
        v4 => SocketAddr::new(v4, address.port()),
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    /// Receives up to `count` datagrams, waiting at most a second for each.
    fn arrived(socket: &std::net::UdpSocket, count: usize) -> Vec<Vec<u8>> {
        socket.set_read_timeout(Some(std::time::Duration::from_secs(1))).unwrap();
        let mut buffer = [0; 2000];
        let next = |_| socket.recv(&mut buffer).ok().map(|length| buffer[..length].to_vec());
        (0..count).map_while(next).collect()
    }

    #[tokio::test]
    async fn falls_back_when_gso_is_unsupported() {
        let reader = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let own = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        own.set_nonblocking(true).unwrap();
        // Linux refuses GSO without checksums, as it does when the NIC cannot compute them.
        sys::socket::send_no_checksums(&own).unwrap();
        let port = UdpPort::new(own).unwrap();
        port.own.socket.writable().await.unwrap();
        let packets = [[1; 100].as_slice(), &[2; 100], &[3; 40]];
        for _ in 0..2 {
            let sent = port.try_send(reader.local_addr().unwrap(), &packets.concat(), Some(100)).unwrap();
            assert_eq!((sent, arrived(&reader, 3)), (240, packets.map(<[u8]>::to_vec).to_vec()));
        }
        assert_eq!(port.own.state.max_gso_segments(), 1, "the kernel refused GSO");
    }

    #[tokio::test]
    async fn batch_reaches_each_destination_and_stops_at_an_error() {
        let readers = [(); 2].map(|()| std::net::UdpSocket::bind("127.0.0.1:0").unwrap());
        let [audio, video] = readers.each_ref().map(|reader| reader.local_addr().unwrap());
        let port = UdpPort::new(std::net::UdpSocket::bind("127.0.0.1:0").unwrap()).unwrap();
        port.own.socket.writable().await.unwrap();
        let (frame, oversized) = ([[2; 100].as_slice(), &[3; 100], &[4; 40]], vec![0; 70_000]);
        let joined = frame.concat();
        let sends =
            [(audio, &[1; 9][..], None), (video, &joined, Some(100)), (video, &oversized, None), (audio, &[5], None)];
        assert_eq!(port.try_send_batch(sends.into_iter()), 2);
        assert_eq!(arrived(&readers[0], 1), [[1; 9]]);
        assert_eq!(arrived(&readers[1], 3), frame);
        assert_eq!(port.try_send_batch(sends[2..].iter().copied()), 0);
        port.own.mark_small_mtu(video);
        assert_eq!(port.try_send_batch(sends.into_iter()), 1, "GSO cannot fragment");
    }

    #[tokio::test]
    async fn coalesced_datagrams_are_split() {
        let [sender, receiver] =
            [(); 2].map(|()| UdpPort::new(std::net::UdpSocket::bind("127.0.0.1:0").unwrap()).unwrap());
        sender.own.socket.writable().await.unwrap();
        sender.try_send(receiver.local_addr().unwrap(), &[7; 240], Some(100)).unwrap();
        let (sizes, mut received) = tokio::sync::mpsc::unbounded_channel();
        tokio::select! {
            () = receiver.receive(|_, _, bytes| sizes.send(bytes.len()).unwrap()) => panic!("the socket failed"),
            () = async { for size in [100, 100, 40] { assert_eq!(received.recv().await, Some(size)) } } => {}
        }
    }

    #[tokio::test]
    async fn one_turn_reads_the_feedback_of_many_readers() {
        let port = UdpPort::new(std::net::UdpSocket::bind("127.0.0.1:0").unwrap()).unwrap();
        let sender = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        (0..200).for_each(|number| drop(sender.send_to(&[number], port.local_addr().unwrap())));
        port.own.socket.readable().await.unwrap();
        let mut received = Vec::new();
        port.receive(|_, _, bytes| received.push(bytes[0])).now_or_never();
        assert!(received.into_iter().eq(0..200));
    }

    #[test]
    fn gso_run_ends_at_shorter_packet() {
        let runs: Vec<_> = gso_runs([30, 1400, 1400, 600, 1400, 1400].into_iter()).collect();
        assert_eq!(runs, [(0..30, None), (30..3430, Some(1400)), (3430..6230, Some(1400))]);
    }

    #[test]
    fn gso_run_respects_kernel_limits() {
        let runs = gso_runs(std::iter::repeat_n(100, 130));
        assert_eq!(runs.map(|(range, _)| range.len()).collect::<Vec<_>>(), [6400, 6400, 200]);
        assert!(gso_runs(std::iter::repeat_n(1400, 100)).all(|(range, _)| range.len() <= SEND_BYTES_MAX));
    }
}
