//! Sends to several UDP destinations in one system call.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;

use socket2::SockAddr;

/// The most sends that one call takes.
const BATCH_MAX: usize = 8;

/// The control message that makes the kernel split a send into datagrams (GSO). The header's size is a multiple of its
/// alignment, so this is the layout of `CMSG_DATA` and `CMSG_SPACE`.
#[repr(C)]
struct SegmentSize {
    header: libc::cmsghdr,
    bytes: u16,
}

/// The destination, contents and segment size that a message header points to.
struct Message {
    address: SockAddr,
    contents: libc::iovec,
    segment: Option<SegmentSize>,
}

/// Makes the first few of these sends, in order: each has a destination, its contents, and the size of its datagrams if it
/// has several. Returns how many succeeded. Only an error of the first is reported.
pub fn send_batch<'a>(
    socket: &impl AsRawFd,
    sends: impl Iterator<Item = (SocketAddr, &'a [u8], Option<usize>)>,
) -> io::Result<usize> {
    let mut sends = sends.fuse();
    let mut messages: [_; BATCH_MAX] = std::array::from_fn(|_| sends.next().map(Message::new));
    // SAFETY: the struct consists of integers and raw pointers.
    let mut headers: [libc::mmsghdr; BATCH_MAX] = unsafe { std::mem::zeroed() };
    let mut count = 0;
    for (header, message) in headers.iter_mut().zip(messages.iter_mut().flatten()) {
        message.describe(&mut header.msg_hdr);
        count += 1;
    }
    // SAFETY: the descriptor is open, and the first `count` headers point into `messages` and the borrowed contents,
    // which outlive the call. The kernel writes only to `headers`.
    let sent = unsafe { libc::sendmmsg(socket.as_raw_fd(), headers.as_mut_ptr(), count, 0) };
    usize::try_from(sent).map_err(|_| io::Error::last_os_error())
}

impl Message {
    fn new((to, contents, segment): (SocketAddr, &[u8], Option<usize>)) -> Self {
        let contents = libc::iovec { iov_base: contents.as_ptr().cast_mut().cast(), iov_len: contents.len() };
        Self { address: to.into(), contents, segment: segment.map(SegmentSize::new) }
    }

    fn describe(&mut self, header: &mut libc::msghdr) {
        (header.msg_name, header.msg_namelen) = (self.address.as_ptr().cast_mut().cast(), self.address.len());
        (header.msg_iov, header.msg_iovlen) = (&raw mut self.contents, 1);
        if let Some(segment) = &mut self.segment {
            header.msg_control = std::ptr::from_mut(segment).cast();
            header.msg_controllen = size_of::<SegmentSize>() as _;
        }
    }
}

impl SegmentSize {
    fn new(bytes: usize) -> Self {
        // SAFETY: the struct consists of integers.
        let mut header: libc::cmsghdr = unsafe { std::mem::zeroed() };
        (header.cmsg_level, header.cmsg_type) = (libc::SOL_UDP, libc::UDP_SEGMENT);
        header.cmsg_len = (size_of::<libc::cmsghdr>() + size_of::<u16>()) as _;
        Self { header, bytes: u16::try_from(bytes).unwrap_or(u16::MAX) }
    }
}
