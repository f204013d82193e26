//! Routes the datagrams of a shared port to sessions, by sender address.
//!
//! The kernel picks the worker whose socket gets a datagram, and the session may run on another one. Routers and
//! inboxes are therefore shared between threads.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use futures_util::task::AtomicWaker;
use parking_lot::{Mutex, RwLock};

use super::canonical;

/// The sessions of one port. `T` is the tag that tells a session's senders apart, such as a track or a candidate pair.
#[derive(Debug)]
pub struct UdpRouter<T> {
    routes: RwLock<HashMap<SocketAddr, UdpRoute<T>>>,
}

/// A session's inbox, and the tag of one of its senders.
pub(crate) type UdpRoute<T> = (Arc<UdpInbox<T>>, T);

/// The datagrams that wait for one session. When it is full, new ones are dropped, as on any network.
#[derive(Debug)]
pub struct UdpInbox<T> {
    queue: Mutex<DatagramQueue<T>>,
    waker: AtomicWaker,
    is_closed: AtomicBool,
}

#[derive(Debug)]
struct DatagramQueue<T> {
    datagrams: Vec<Datagram<T>>,
    /// The unused rest of the current chunk.
    chunk: BytesMut,
}

/// A datagram for a session.
#[derive(Debug)]
pub struct Datagram<T> {
    /// Identifies the sender.
    pub tag: T,
    /// The payload.
    pub bytes: Bytes,
}

impl<T: Copy> UdpRouter<T> {
    /// Routes a sender to a session, replacing any other. The sender must have proved its address.
    pub fn insert(&self, sender: SocketAddr, inbox: &Arc<UdpInbox<T>>, tag: T) {
        self.routes.write().insert(canonical(sender), (inbox.clone(), tag));
    }

    /// Routes a sender to a session; `false` if another session has the address.
    pub fn try_insert(&self, sender: SocketAddr, inbox: &Arc<UdpInbox<T>>, tag: T) -> bool {
        let mut routes = self.routes.write();
        let is_free = routes.get(&canonical(sender)).is_none_or(|(owner, _)| Arc::ptr_eq(owner, inbox));
        if is_free {
            routes.insert(canonical(sender), (inbox.clone(), tag));
        }
        is_free
    }

    /// Removes a sender's route; `false` if it does not lead to this inbox.
    pub fn remove(&self, sender: SocketAddr, inbox: &Arc<UdpInbox<T>>) -> bool {
        let mut routes = self.routes.write();
        let is_own = routes.get(&canonical(sender)).is_some_and(|(owner, _)| Arc::ptr_eq(owner, inbox));
        is_own && routes.remove(&canonical(sender)).is_some()
    }

    /// The route of a sender. Datagrams without one must be dropped unanswered.
    pub fn find(&self, sender: SocketAddr) -> Option<UdpRoute<T>> {
        self.routes.read().get(&canonical(sender)).cloned()
    }
}

impl<T> UdpInbox<T> {
    /// Moves all waiting datagrams to `out`, which must be empty.
    pub fn poll(&self, cx: &Context<'_>, out: &mut Vec<Datagram<T>>) -> Poll<()> {
        self.waker.register(cx.waker());
        let mut queue = self.queue.lock();
        if queue.datagrams.is_empty() {
            return Poll::Pending;
        }
        std::mem::swap(&mut queue.datagrams, out);
        Poll::Ready(())
    }

    /// Queues a copy of a datagram that the session does not keep.
    pub fn deliver(&self, tag: T, bytes: &[u8]) {
        self.push(tag, bytes, |_| Bytes::copy_from_slice(bytes));
    }

    /// Queues a datagram whose payload may stay in a stream's log. Such copies share a chunk, but only within one
    /// session: otherwise a frame that is kept for long would pin the memory of other streams.
    pub fn deliver_retained(&self, tag: T, bytes: &[u8]) {
        self.push(tag, bytes, |chunk| {
            if chunk.capacity() < bytes.len() {
                *chunk = BytesMut::with_capacity(CHUNK_BYTES);
            }
            chunk.extend_from_slice(bytes);
            chunk.split().freeze()
        });
    }

    /// Drops all datagrams, now and from now on, because the session has ended.
    pub fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
        self.queue.lock().datagrams = Vec::new();
    }

    /// Whether the session has ended.
    pub fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }

    fn push(&self, tag: T, bytes: &[u8], copy: impl FnOnce(&mut BytesMut) -> Bytes) {
        let mut queue = self.queue.lock();
        if queue.datagrams.len() >= INBOX_MAX || bytes.len() > DATAGRAM_BYTES_MAX || self.is_closed() {
            return;
        }
        let bytes = copy(&mut queue.chunk);
        queue.datagrams.push(Datagram { tag, bytes });
        // The session takes all datagrams at once, so only the first needs to wake it.
        if queue.datagrams.len() == 1 {
            drop(queue);
            self.waker.wake();
        }
    }
}

impl<T> Default for UdpRouter<T> {
    fn default() -> Self {
        Self { routes: RwLock::default() }
    }
}

impl<T> Default for UdpInbox<T> {
    fn default() -> Self {
        let queue = Mutex::new(DatagramQueue { datagrams: Vec::new(), chunk: BytesMut::new() });
        Self { queue, waker: AtomicWaker::new(), is_closed: AtomicBool::new(false) }
    }
}

/// Datagrams that can wait for a session. A publisher of 50 Mbit/s sends 4,500 a second, so this is half a second.
pub(super) const INBOX_MAX: usize = 2048;

/// The size of a jumbo frame. Larger datagrams are dropped.
const DATAGRAM_BYTES_MAX: usize = 9216;

/// Bytes allocated at once for retained datagrams.
const CHUNK_BYTES: usize = 64 << 10;

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    fn take(inbox: &UdpInbox<usize>) -> Vec<Datagram<usize>> {
        let mut datagrams = Vec::new();
        assert_eq!(inbox.poll(&Context::from_waker(Waker::noop()), &mut datagrams).is_pending(), datagrams.is_empty());
        datagrams
    }

    #[test]
    fn only_a_proven_sender_displaces_a_route() {
        let (router, [first, second]) = (UdpRouter::default(), [(); 2].map(|()| Arc::default()));
        let (sender, mapped) = ("192.0.2.1:5000".parse().unwrap(), "[::ffff:192.0.2.1]:5000".parse().unwrap());
        let tag = || router.find(mapped).map(|(_, tag)| tag);
        assert!(router.try_insert(sender, &first, 1) && !router.try_insert(mapped, &second, 2));
        assert_eq!(tag(), Some(1));
        router.insert(sender, &second, 2);
        assert_eq!((router.remove(sender, &first), tag()), (false, Some(2)));
        assert_eq!((router.remove(sender, &second), tag()), (true, None));
    }

    #[test]
    fn full_inbox_drops_the_newest() {
        let inbox = UdpInbox::default();
        inbox.deliver(9999, &[0; DATAGRAM_BYTES_MAX + 1]);
        (0..INBOX_MAX + 9).for_each(|number| inbox.deliver(number, &[1]));
        assert!(take(&inbox).iter().map(|datagram| datagram.tag).eq(0..INBOX_MAX));
    }

    #[test]
    fn closed_inbox_stays_empty() {
        let inbox = UdpInbox::default();
        inbox.deliver(0, &[1]);
        inbox.close();
        inbox.deliver(0, &[1]);
        assert!(take(&inbox).is_empty());
    }

    #[test]
    fn sessions_do_not_share_chunks() {
        let (kept, other) = (UdpInbox::default(), UdpInbox::default());
        for _ in 0..100 {
            kept.deliver_retained(0, &[1; 1000]);
            other.deliver_retained(0, &[2; 1000]);
        }
        let kept = take(&kept);
        assert_eq!(kept[50].bytes.as_ptr() as usize - kept[0].bytes.as_ptr() as usize, 50 * 1000);
    }
}
