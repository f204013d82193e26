//! What waits for one session, from whichever worker's socket or request it comes.

use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::task::AtomicWaker;
use parking_lot::Mutex;
use weft_proto::webrtc::ice::CandidatePair;

use super::session::IceRestart;

/// Datagrams that wait for a session. A publisher of 50 Mbit/s sends 4,500 a second: 2,048 are half a second.
const INBOX_MAX: usize = 2048;

/// A datagram for a session.
#[derive(Clone, Debug)]
pub(super) struct IceDatagram {
    /// The candidate pair it came on.
    pub(super) pair: CandidatePair,
    /// The payload.
    pub(super) bytes: Bytes,
}

/// What waits for a session: datagrams from whichever worker's socket, and what others than its browser want of it. One lock and
/// one look for both, for a reader wakes with each unit and finds nothing here most times.
#[derive(Debug, Default)]
pub(super) struct SessionInbox {
    waiting: Mutex<InboxQueues>,
    waker: AtomicWaker,
    /// The session has ended: nobody takes anything any more.
    is_closed: AtomicBool,
    /// Keys are agreed with the client.
    is_proven: AtomicBool,
}

#[derive(Debug, Default)]
struct InboxQueues {
    datagrams: Vec<IceDatagram>,
    /// Each comes with a request by HTTP, which waits for what comes of it.
    restarts: Vec<IceRestart>,
}

/// What has come for a session.
#[derive(Debug)]
pub(super) enum InboxEvent {
    /// ICE is to begin anew. Goes first.
    Restart(IceRestart),
    /// All datagrams that have waited.
    Datagrams,
}

impl SessionInbox {
    /// Takes a restart, or all datagrams that wait, which are put into `out`, or arranges to be woken.
    pub(super) fn poll(&self, cx: &Context<'_>, out: &mut Vec<IceDatagram>) -> Poll<InboxEvent> {
        self.waker.register(cx.waker());
        let mut waiting = self.waiting.lock();
        if !waiting.restarts.is_empty() {
            return Poll::Ready(InboxEvent::Restart(waiting.restarts.remove(0)));
        }
        if waiting.datagrams.is_empty() {
            return Poll::Pending;
        }
        std::mem::swap(&mut waiting.datagrams, out);
        Poll::Ready(InboxEvent::Datagrams)
    }

    /// Asks the session to restart ICE. Whether it will hear of that; what it has not taken when it ends is dropped.
    pub(super) fn restart(&self, restart: IceRestart) -> bool {
        let mut waiting = self.waiting.lock();
        if self.is_closed() {
            return false;
        }
        waiting.restarts.push(restart);
        drop(waiting);
        self.waker.wake();
        true
    }

    /// The session has ended.
    pub(super) fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
        *self.waiting.lock() = InboxQueues::default();
    }

    /// Keys are agreed with the client.
    pub(super) fn prove(&self) {
        self.is_proven.store(true, Ordering::Release);
    }

    /// Whether they are.
    pub(super) fn is_proven(&self) -> bool {
        self.is_proven.load(Ordering::Acquire)
    }

    /// Whether anybody takes what is delivered.
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Acquire)
    }

    pub(super) fn deliver(&self, datagrams: &mut Vec<IceDatagram>) {
        if self.is_closed() {
            return datagrams.clear();
        }
        let mut waiting = self.waiting.lock();
        let room = INBOX_MAX.saturating_sub(waiting.datagrams.len()).min(datagrams.len());
        waiting.datagrams.extend(datagrams.drain(..room));
        drop(waiting);
        // What the session did not keep up with is lost, as on any network.
        datagrams.clear();
        self.waker.wake();
    }
}

#[cfg(test)]
mod tests {

    use futures_util::task::noop_waker_ref;
    use weft_proto::webrtc::ice::LocalEndpoint;

    use super::*;

    fn datagram(byte: u8) -> IceDatagram {
        let pair = CandidatePair { from: LocalEndpoint::Udp(None), to: "192.0.2.1:5000".parse().unwrap() };
        IceDatagram { pair, bytes: Bytes::copy_from_slice(&[byte]) }
    }

    fn restart(ufrag: &str) -> IceRestart {
        let mut remote = super::super::candidate_pairs::new_credentials();
        remote.ufrag = ufrag.into();
        IceRestart { remote, answer: tokio::sync::oneshot::channel().0 }
    }

    fn poll(inbox: &SessionInbox) -> (Poll<InboxEvent>, Vec<u8>) {
        let mut out = Vec::new();
        let came = inbox.poll(&Context::from_waker(noop_waker_ref()), &mut out);
        (came, out.iter().map(|datagram| datagram.bytes[0]).collect())
    }

    #[test]
    fn what_is_wanted_of_a_session_goes_before_what_it_hears() {
        let inbox = SessionInbox::default();
        assert!(matches!(poll(&inbox), (Poll::Pending, none) if none.is_empty()));
        inbox.deliver(&mut vec![datagram(1), datagram(2)]);
        assert!(inbox.restart(restart("first")) && inbox.restart(restart("second")));
        assert!(
            matches!(poll(&inbox), (Poll::Ready(InboxEvent::Restart(one)), none) if one.remote.ufrag == "first" && none.is_empty())
        );
        inbox.deliver(&mut vec![datagram(3)]);
        assert!(matches!(poll(&inbox).0, Poll::Ready(InboxEvent::Restart(one)) if one.remote.ufrag == "second"));
        assert!(matches!(poll(&inbox), (Poll::Ready(InboxEvent::Datagrams), all) if all == [1, 2, 3]));
        assert!(poll(&inbox).0.is_pending());
    }

    #[test]
    fn whoever_waits_for_a_session_that_ends_is_told() {
        let inbox = SessionInbox::default();
        let (answer, mut answered) = tokio::sync::oneshot::channel();
        let credentials = super::super::candidate_pairs::new_credentials();
        assert!(inbox.restart(IceRestart { remote: credentials, answer }));
        inbox.close();
        assert!(matches!(answered.try_recv(), Err(tokio::sync::oneshot::error::TryRecvError::Closed)));
        assert!(!inbox.restart(restart("late")));
        inbox.deliver(&mut vec![datagram(1)]);
        assert!(poll(&inbox).0.is_pending());
    }

    #[test]
    fn a_session_that_does_not_keep_up_loses_the_newest() {
        let inbox = SessionInbox::default();
        let mut many: Vec<IceDatagram> = (0..INBOX_MAX + 9).map(|n| datagram(n as u8)).collect();
        inbox.deliver(&mut many);
        assert_eq!((many.len(), poll(&inbox).1.len()), (0, INBOX_MAX));
    }
}
