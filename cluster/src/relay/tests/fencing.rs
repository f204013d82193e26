//! Tests that a relay rejects an old epoch even if no parent accepts a subscription to the new one.

use super::*;
use crate::relay::receiver::OLD_EPOCH_GRACE;

#[actix::test]
async fn old_epoch_is_fenced_while_new_owner_is_silent() {
    let (clock, authority, own) = (Clock::start(), authority(), socket());
    let parents = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let state = agreed(&[(A, parents.local_addr().unwrap()), (B, own.address())], clock);
    let (sender, mut subscriptions) = tokio::sync::mpsc::unbounded_channel();
    let keep_open = move |connection, subscription| {
        sender.send((connection, subscription)).unwrap();
        std::future::pending()
    };
    mock_parent(&identity(&authority, A, clock), parents, |_| accepted(A), keep_open);
    let child = node(B, own, &authority, &state, clock);
    let mut reader = subscribe(&child).await;
    let (connection, subscription) = subscriptions.recv().await.unwrap();
    send_keyframe(&connection, subscription, EPOCH, 50).await;
    read(&mut reader, 1).await;

    let (next, id) = (Epoch(EPOCH.0 + 1), ClaimId { node: A, incarnation: 1, number: 2 });
    state.apply(next.0, &Entry::Claim { id, path: cam(), kind: PublisherKind::Pushed, now_micros: 7, take_over: true });
    let _unanswered = timeout(TIMEOUT, connection.accept_bi()).await.expect("the child should subscribe again");
    tokio::time::sleep(OLD_EPOCH_GRACE).await;
    send_keyframe(&connection, subscription, EPOCH, 51).await;
    // The old subscription may still carry the new epoch.
    send_keyframe(&connection, subscription, next, 60).await;
    assert_eq!(read(&mut reader, 1).await[0].entry.position.epoch, next);
}
