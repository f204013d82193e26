//! Safe wrappers for the few system calls that std and socket2 do not provide.

use std::io;
use std::net::UdpSocket;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};

/// An epoll instance.
pub(crate) struct Epoll(OwnedFd);

impl Epoll {
    pub(crate) fn new() -> io::Result<Self> {
        // SAFETY: takes no pointers; the result is checked before it is owned.
        let fd = check(unsafe { libc::epoll_create1(libc::EPOLL_CLOEXEC) })?;
        // SAFETY: the kernel just gave us this descriptor and nobody else has it.
        Ok(Self(unsafe { OwnedFd::from_raw_fd(fd) }))
    }

    /// Watches `fd` for input, level-triggered. Closing the descriptor removes it from the set.
    pub(crate) fn add(&self, fd: &impl AsRawFd, token: u64) -> io::Result<()> {
        let mut event = libc::epoll_event { events: libc::EPOLLIN as u32, u64: token };
        // SAFETY: both descriptors are open and `event` outlives the call, which copies it.
        check(unsafe { libc::epoll_ctl(self.0.as_raw_fd(), libc::EPOLL_CTL_ADD, fd.as_raw_fd(), &raw mut event) })?;
        Ok(())
    }

    /// Waits for events and fills `tokens` with the tokens of the ready descriptors.
    pub(crate) fn wait(&self, tokens: &mut Vec<u64>, timeout_ms: i32) -> io::Result<()> {
        const EVENTS: usize = 256;
        let mut events = [libc::epoll_event { events: 0, u64: 0 }; EVENTS];
        // SAFETY: `events` holds EVENTS entries and outlives the call.
        let got = unsafe { libc::epoll_wait(self.0.as_raw_fd(), events.as_mut_ptr(), EVENTS as i32, timeout_ms) };
        tokens.clear();
        match check(got) {
            Ok(count) => tokens.extend(events[..count as usize].iter().map(|event| event.u64)),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

/// An eventfd, used to wake a thread that is blocked in [`Epoll::wait`].
pub(crate) type EventFd = OwnedFd;

/// Creates a non-blocking eventfd that is initially not ready.
pub(crate) fn event_fd() -> io::Result<EventFd> {
    // SAFETY: takes no pointers; the result is checked before it is owned.
    let fd = check(unsafe { libc::eventfd(0, libc::EFD_NONBLOCK | libc::EFD_CLOEXEC) })?;
    // SAFETY: the kernel just gave us this descriptor and nobody else has it.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

/// Makes an [`event_fd`] ready.
pub(crate) fn wake(fd: &EventFd) {
    let one = 1u64;
    // SAFETY: an eventfd write reads eight bytes from a valid u64. If the counter is full, it is already ready.
    unsafe { libc::write(fd.as_raw_fd(), (&raw const one).cast(), 8) };
}

/// Resets an [`event_fd`] so that it is no longer ready.
pub(crate) fn clear_event(fd: &EventFd) {
    let mut count = 0u64;
    // SAFETY: an eventfd read writes eight bytes into a valid u64.
    unsafe { libc::read(fd.as_raw_fd(), (&raw mut count).cast(), 8) };
}

/// Reads without blocking.
pub(crate) fn recv(fd: &impl AsRawFd, into: &mut [u8]) -> io::Result<usize> {
    // SAFETY: `into` is valid for writes of its length.
    let got = unsafe { libc::recv(fd.as_raw_fd(), into.as_mut_ptr().cast(), into.len(), libc::MSG_DONTWAIT) };
    if got < 0 { Err(io::Error::last_os_error()) } else { Ok(got as usize) }
}

/// Writes without blocking or raising SIGPIPE.
pub(crate) fn send(fd: &impl AsRawFd, bytes: &[u8]) -> io::Result<usize> {
    let flags = libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL;
    // SAFETY: `bytes` is valid for reads of its length.
    let sent = unsafe { libc::send(fd.as_raw_fd(), bytes.as_ptr().cast(), bytes.len(), flags) };
    if sent < 0 { Err(io::Error::last_os_error()) } else { Ok(sent as usize) }
}

/// Receives many datagrams per call, truncating each so that the kernel does not copy bytes that are never read.
pub(crate) struct RecvBatch {
    buffer: Vec<u8>,
    stride: usize,
    iovecs: Vec<libc::iovec>,
    headers: Vec<libc::mmsghdr>,
}

impl RecvBatch {
    /// Allocates space for the first `stride` bytes of `count` datagrams.
    pub(crate) fn new(count: usize, stride: usize) -> Self {
        let mut buffer = vec![0u8; count * stride];
        let mut iovecs: Vec<libc::iovec> = buffer
            .chunks_mut(stride)
            .map(|chunk| libc::iovec { iov_base: chunk.as_mut_ptr().cast(), iov_len: stride })
            .collect();
        let headers = iovecs
            .iter_mut()
            .map(|iovec| {
                // SAFETY: all zeros is a valid msghdr: no name, no control data.
                let mut header: libc::msghdr = unsafe { std::mem::zeroed() };
                header.msg_iov = iovec;
                header.msg_iovlen = 1;
                libc::mmsghdr { msg_hdr: header, msg_len: 0 }
            })
            .collect();
        Self { buffer, stride, iovecs, headers }
    }

    /// Receives the queued datagrams and returns their number.
    pub(crate) fn recv(&mut self, fd: &impl AsRawFd) -> io::Result<usize> {
        debug_assert_eq!(self.iovecs.len(), self.headers.len());
        let flags = libc::MSG_DONTWAIT | libc::MSG_TRUNC;
        // SAFETY: the headers point to the iovecs, which point into the buffer. All are heap allocations that stay in
        // place for as long as `self` lives, and nothing else borrows the buffer during the call.
        let got = unsafe {
            let headers = self.headers.as_mut_ptr();
            libc::recvmmsg(fd.as_raw_fd(), headers, self.headers.len() as u32, flags, std::ptr::null_mut())
        };
        check(got).map(|count| count as usize)
    }

    /// Returns the retained prefix and the original length of datagram `index` from the last call.
    pub(crate) fn datagram(&self, index: usize) -> (&[u8], usize) {
        let len = self.headers[index].msg_len as usize;
        let start = index * self.stride;
        (&self.buffer[start..start + len.min(self.stride)], len)
    }

    /// Returns the maximum number of datagrams per call.
    pub(crate) fn capacity(&self) -> usize {
        self.headers.len()
    }
}

/// Makes the kernel split each send into datagrams of `size` bytes (udp(7), UDP_SEGMENT).
pub(crate) fn set_udp_segment_size(socket: &UdpSocket, size: usize) -> io::Result<()> {
    let size = size as libc::c_int;
    // SAFETY: the option takes an int, which outlives the call.
    let failed = unsafe {
        let value = (&raw const size).cast();
        libc::setsockopt(socket.as_raw_fd(), libc::SOL_UDP, libc::UDP_SEGMENT, value, size_of_val(&size) as u32)
    };
    if failed == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Raises the soft limit on open descriptors to the hard limit.
pub(crate) fn raise_descriptor_limit() {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: `limit` is valid for both calls; failure leaves the limit as it was.
    unsafe {
        if libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) == 0 {
            limit.rlim_cur = limit.rlim_max;
            libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit);
        }
    }
}

fn check(result: libc::c_int) -> io::Result<libc::c_int> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_datagrams_report_full_length() {
        let receiver = UdpSocket::bind("127.0.0.1:0").unwrap();
        let sender = UdpSocket::bind("127.0.0.1:0").unwrap();
        sender.connect(receiver.local_addr().unwrap()).unwrap();
        let (epoll, mut tokens) = (Epoll::new().unwrap(), Vec::new());
        epoll.add(&receiver, 7).unwrap();
        sender.send(&[9; 1_000]).unwrap();
        sender.send(&[8; 3]).unwrap();
        epoll.wait(&mut tokens, 1_000).unwrap();
        assert_eq!(tokens, [7]);
        let mut batch = RecvBatch::new(4, 16);
        assert_eq!(batch.recv(&receiver).unwrap(), 2);
        assert_eq!(batch.datagram(0), (&[9u8; 16][..], 1_000));
        assert_eq!(batch.datagram(1), (&[8u8; 3][..], 3));
    }

    #[test]
    fn eventfd_wakes_epoll() {
        let (epoll, event, mut tokens) = (Epoll::new().unwrap(), event_fd().unwrap(), Vec::new());
        epoll.add(&event, 1).unwrap();
        wake(&event);
        epoll.wait(&mut tokens, 1_000).unwrap();
        assert_eq!(tokens, [1]);
        clear_event(&event);
        epoll.wait(&mut tokens, 0).unwrap();
        assert!(tokens.is_empty());
    }
}
