//! Tests what a relay does with an old epoch after its node has learned of a new one.

use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::*;
use crate::relay::receiver::OLD_EPOCH_GRACE;

const NEXT_EPOCH: Epoch = Epoch(EPOCH.0 + 1);

/// A subscription at the mock parent, which accepts the next one only after this is dropped.
struct MockSubscription {
    connection: Connection,
    id: u64,
    _open: tokio::sync::oneshot::Sender<()>,
}

impl MockSubscription {
    async fn send(&self, epoch: Epoch, group: u64) {
        send_keyframe(&self.connection, self.id, epoch, group).await;
    }
}

/// Returns a child, its subscriptions, and a function that tells it of the next epoch.
fn child_before_takeover() -> (RelayNode, UnboundedReceiver<MockSubscription>, impl FnOnce()) {
    let (clock, authority, own) = (Clock::start(), authority(), socket());
    let parents = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let state = agreed(&[(A, parents.local_addr().unwrap()), (B, own.address())], clock);
    let (sender, subscriptions) = unbounded_channel();
    let keep_open = move |connection, id| {
        let (open, closed) = tokio::sync::oneshot::channel();
        let _ = sender.send(MockSubscription { connection, id, _open: open });
        async { closed.await.unwrap_or_default() }
    };
    mock_parent(&identity(&authority, A, clock), parents, |_| accepted(A), keep_open);
    let child = node(B, own, &authority, &state, clock);
    let take_over = move || {
        let id = ClaimId { node: A, incarnation: 1, number: 2 };
        let claim = Entry::Claim { id, path: cam(), kind: PublisherKind::Pushed, now_micros: 7, take_over: true };
        state.apply(NEXT_EPOCH.0, &claim);
    };
    (child, subscriptions, take_over)
}

#[actix::test]
async fn old_epoch_is_fenced_while_new_owner_is_silent() {
    let (child, mut subscriptions, take_over) = child_before_takeover();
    let mut reader = subscribe(&child).await;
    let old = subscriptions.recv().await.unwrap();
    old.send(EPOCH, 50).await;
    read(&mut reader, 1).await;

    take_over();
    let _unanswered = timeout(TIMEOUT, old.connection.accept_bi()).await.expect("the child should subscribe again");
    tokio::time::sleep(OLD_EPOCH_GRACE).await;
    old.send(EPOCH, 51).await;
    // The old subscription may still carry the new epoch.
    old.send(NEXT_EPOCH, 60).await;
    assert_eq!(read(&mut reader, 1).await[0].entry.position.epoch, NEXT_EPOCH);
}

#[actix::test]
async fn late_owner_fills_the_gap_before_its_epoch() {
    let (child, mut subscriptions, take_over) = child_before_takeover();
    let mut reader = subscribe(&child).await;
    let old = subscriptions.recv().await.unwrap();
    old.send(EPOCH, 50).await;
    read(&mut reader, 1).await;

    take_over();
    let unanswered = timeout(TIMEOUT, old.connection.accept_bi()).await.expect("the child should subscribe again");
    tokio::time::sleep(OLD_EPOCH_GRACE).await;
    drop((old, unanswered));
    let new = subscriptions.recv().await.unwrap();
    for (epoch, seq) in [(EPOCH, 51), (NEXT_EPOCH, 52)] {
        new.send(epoch, seq).await;
        assert_eq!(read(&mut reader, 1).await[0].entry.position.seq, seq);
    }
    new.send(EPOCH, 53).await;
    new.send(NEXT_EPOCH, 54).await;
    assert_eq!(read(&mut reader, 1).await[0].entry.position.seq, 54, "the epochs are never interleaved");
}
