//! Test cases that every protocol on the stream loop runs with its own client: see [`crate::shared_cases`].
//!
//! The runtime's clock is paused, so waits are instant and exact.
#![allow(missing_docs, reason = "each case is a test, and its name says what it checks")]

use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::time::{Instant, sleep, timeout};
use weft_cluster::Occupants;
use weft_cluster::path::EndReason;
use weft_media::testing::{FRAME_BYTES, cam, frame, push_frame};

use crate::limits::{HANDSHAKE_TIMEOUT, PERMIT_TIMEOUT};
use crate::session::SessionEnd;
use crate::session::permit::Role::{self, Publisher, Reader};
use crate::session::registry::StopReason;
use crate::session::testing::{TestClient, TestNode};

const SECOND: Duration = Duration::from_secs(1);

/// Generates a test from each case for one [`TestClient`].
#[macro_export]
macro_rules! shared_cases {
    ($client:ty) => {
        $crate::shared_cases!($client:
            frames_reach_the_reader,
            frames_before_malformed_input_are_published,
            unread_replies_apply_backpressure,
            slow_authenticator_is_awaited,
            hung_authenticator_times_out,
            bytes_are_counted_during_auth,
            kick_works_during_auth,
            hang_up_is_detected_during_auth,
            flood_is_not_read_during_auth,
            drain_does_not_wait_for_auth,
            only_correct_password_is_accepted,
            revoked_permit_ends_the_session,
            kick_during_claim_frees_the_path,
            early_hang_up_leaves_no_reader,
            on_demand_start_outlasts_handshake_timeout,
            idle_client_is_dropped,
            idle_publisher_is_dropped,
            stalled_reader_is_dropped,
            latency_includes_socket_wait,
            readers_end_when_publisher_is_gone
        );
    };
    ($client:ty: $($case:ident),*) => {$(
        #[actix::test]
        async fn $case() {
            let case = $crate::session::stream_loop::cases::$case::<$client>();
            tokio::time::timeout(std::time::Duration::from_secs(300), case).await.expect("the case hangs");
        }
    )*};
}

async fn started<C: TestClient>(node: &TestNode, role: Role) -> C {
    let mut client = C::connect(node).await;
    assert!(client.begin(role, None).await);
    client
}

/// A node whose authenticator answers after 5 s.
fn slow_node() -> TestNode {
    let node = TestNode::start("");
    *node.backend.auth_delay.lock() = 5 * SECOND;
    node
}

/// A reader whose request has been pending for half a second.
async fn waiting<C: TestClient>(node: &TestNode) -> C {
    let mut client = C::connect(node).await;
    timeout(SECOND / 2, client.begin(Reader, None)).await.expect_err("no answer yet");
    client
}

/// Sends requests until a write blocks for a second, which must happen soon.
async fn flood<C: TestClient>(client: &mut C) {
    let (ping, mut sent) = (C::ping(), 0);
    while let Ok(written) = timeout(SECOND, client.connection().stream.write_all(&ping)).await {
        written.unwrap();
        sent += ping.len();
        assert!(sent < 64 << 10, "the server keeps reading");
    }
}

/// Publishes five seconds of media, enough for any protocol to detect the tracks.
async fn send_frames<C: TestClient>(client: &mut C) {
    for number in 0..250 {
        client.send_frame(number).await;
        sleep(SECOND / 50).await;
    }
}

pub async fn frames_reach_the_reader<C: TestClient>() {
    let node = TestNode::start("");
    *node.ownership.claim_delay.lock() = SECOND / 2;
    let mut publisher: C = started(&node, Publisher).await;
    send_frames(&mut publisher).await;
    let path = node.services.fabric.describe(&cam()).unwrap();
    assert_eq!(path.inbound_bytes, 250 * FRAME_BYTES as u64, "nothing is lost while the claim is pending");
    let mut reader: C = started(&node, Reader).await;
    publisher.send_frame(250).await;
    while reader.next_frame().await.unwrap() < 250 {}
    for number in 251..=255 {
        publisher.send_frame(number).await;
        assert_eq!(reader.next_frame().await, Some(number));
    }
    let states = [&mut publisher, &mut reader].map(|client| client.connection().record.status().state());
    assert_eq!(states, ["publish", "read"]);
}

/// Sends two frames so that the server reads them together with `ending`, and expects them at a reader.
pub async fn assert_frames_are_published_before<C: TestClient>(ending: impl FnOnce(&C) -> Vec<u8>) {
    let node = TestNode::start("");
    let mut publisher: C = started(&node, Publisher).await;
    send_frames(&mut publisher).await;
    let mut reader: C = started(&node, Reader).await;
    publisher.send_frame(250).await;
    while reader.next_frame().await.unwrap() < 250 {}
    let ending = ending(&publisher);
    publisher.send_frame(251).await;
    publisher.send_frame(252).await;
    publisher.connection().stream.write_all(&ending).await.unwrap();
    assert_eq!(reader.next_frame().await, Some(251));
    assert_eq!(reader.next_frame().await, Some(252));
    assert_eq!(reader.next_frame().await, None, "the stream ends");
}

pub async fn frames_before_malformed_input_are_published<C: TestClient>() {
    assert_frames_are_published_before(|_: &C| C::malformed()).await;
}

pub async fn unread_replies_apply_backpressure<C: TestClient>() {
    let node = TestNode::start("writeTimeout: 3s");
    let mut client = C::connect(&node).await;
    flood(&mut client).await;
    assert!(matches!(client.connection().ended_within(5).await, SessionEnd::TimedOut(_)));
}

pub async fn slow_authenticator_is_awaited<C: TestClient>() {
    let node = slow_node();
    let mut publication = node.publish().await;
    let mut reader: C = started(&node, Reader).await;
    push_frame(&mut publication, 1);
    assert_eq!(reader.next_frame().await, Some(1));
}

pub async fn hung_authenticator_times_out<C: TestClient>() {
    let node = TestNode::start("");
    *node.backend.auth_delay.lock() = 3600 * SECOND;
    let asked = Instant::now();
    assert!(!C::connect(&node).await.begin(Publisher, None).await);
    assert_eq!(asked.elapsed().as_secs(), PERMIT_TIMEOUT.as_secs());
}

pub async fn bytes_are_counted_during_auth<C: TestClient>() {
    let mut client: C = waiting(&slow_node()).await;
    let counters = client.connection().record.counters.clone();
    sleep(SECOND).await;
    assert!(counters.snapshot().inbound_bytes > 0);
}

pub async fn kick_works_during_auth<C: TestClient>() {
    let mut client: C = waiting(&slow_node()).await;
    let kicked = Instant::now();
    client.connection().record.stop(StopReason::Kicked);
    assert!(matches!(client.connection().ended_within(1).await, SessionEnd::Stopped(StopReason::Kicked)));
    assert_eq!(kicked.elapsed(), Duration::ZERO);
}

pub async fn hang_up_is_detected_during_auth<C: TestClient>() {
    let mut client: C = waiting(&slow_node()).await;
    client.connection().stream.shutdown().await.unwrap();
    assert!(matches!(client.connection().ended_within(2).await, SessionEnd::Closed));
}

pub async fn flood_is_not_read_during_auth<C: TestClient>() {
    flood(&mut waiting::<C>(&slow_node()).await).await;
}

pub async fn drain_does_not_wait_for_auth<C: TestClient>() {
    let node = slow_node();
    let mut client = C::connect(&node).await;
    let drain = async {
        sleep(SECOND).await;
        node.services.fabric.drain();
        node.services.fabric.occupants()
    };
    assert_eq!(tokio::join!(client.begin(Publisher, None), drain), (false, Occupants::default()));
}

pub async fn only_correct_password_is_accepted<C: TestClient>() {
    let node = TestNode::start("");
    *node.backend.password.lock() = Some("secret");
    let _publication = node.publish().await;
    for role in [Reader, Publisher] {
        for (password, user) in [(None, ""), (Some("wrong"), ""), (Some("secret"), "joe")] {
            let mut client = C::connect(&node).await;
            assert_eq!(client.begin(role, password).await, user == "joe", "{role:?} {password:?}");
            assert_eq!(client.connection().record.status().user, user);
        }
    }
}

pub async fn revoked_permit_ends_the_session<C: TestClient>() {
    let node = TestNode::start("");
    let _publication = node.publish().await;
    let mut reader: C = started(&node, Reader).await;
    node.backend.revoker.send_replace(());
    assert!(matches!(reader.connection().ended_within(1).await, SessionEnd::Stopped(StopReason::Revoked)));
    assert_eq!(reader.next_frame().await, None);
    assert_eq!(node.services.fabric.occupants().readers, 0);
}

pub async fn kick_during_claim_frees_the_path<C: TestClient>() {
    let node = TestNode::start("");
    *node.ownership.claim_delay.lock() = 8 * SECOND;
    let mut client = C::connect(&node).await;
    let publish = async {
        client.begin(Publisher, None).await;
        send_frames(&mut client).await;
    };
    let _ = timeout(5 * SECOND, publish).await;
    client.connection().record.stop(StopReason::Kicked);
    client.connection().ended_within(1).await;
    sleep(10 * SECOND).await;
    assert_eq!(node.services.fabric.occupants(), Occupants::default());
}

/// Nothing pulls this source: the tests publish to the path instead.
const ON_DEMAND: &str =
    "paths: {cam: {source: 'rtsp://localhost/x', sourceOnDemand: yes, sourceOnDemandStartTimeout: 30s}}";

pub async fn early_hang_up_leaves_no_reader<C: TestClient>() {
    let node = TestNode::start(ON_DEMAND);
    drop(waiting::<C>(&node).await);
    sleep(3 * SECOND).await;
    let publication = node.publish().await;
    sleep(SECOND).await;
    assert!(!publication.is_read());
}

pub async fn on_demand_start_outlasts_handshake_timeout<C: TestClient>() {
    let node = TestNode::start(ON_DEMAND);
    let source = async {
        sleep(2 * HANDSHAKE_TIMEOUT).await;
        node.publish().await
    };
    let (mut reader, mut publication) = tokio::join!(started::<C>(&node, Reader), source);
    push_frame(&mut publication, 1);
    assert_eq!(reader.next_frame().await, Some(1));
}

pub async fn idle_client_is_dropped<C: TestClient>() {
    let mut client = C::connect(&TestNode::start("")).await;
    let end = client.connection().ended_within(HANDSHAKE_TIMEOUT.as_secs() + 2).await;
    assert!(matches!(end, SessionEnd::TimedOut(_)));
}

pub async fn idle_publisher_is_dropped<C: TestClient>() {
    let node = TestNode::start("readTimeout: 4s");
    let mut publisher: C = started(&node, Publisher).await;
    send_frames(&mut publisher).await;
    assert_eq!(node.services.fabric.occupants().publishers, 1);
    assert!(matches!(publisher.connection().ended_within(6).await, SessionEnd::TimedOut(_)));
    assert_eq!(node.services.fabric.occupants().publishers, 0);
}

pub async fn stalled_reader_is_dropped<C: TestClient>() {
    let node = TestNode::start("writeTimeout: 2s");
    let mut publication = node.publish().await;
    let mut reader: C = started(&node, Reader).await;
    for number in 0..100 {
        push_frame(&mut publication, number);
        sleep(SECOND / 50).await;
    }
    assert!(matches!(reader.connection().ended_within(4).await, SessionEnd::TimedOut(_)));
}

pub async fn latency_includes_socket_wait<C: TestClient>() {
    let seconds = || {
        let families = weft_cluster::metrics::gather();
        let family = families.iter().find(|family| family.name() == "weft_frame_latency_seconds").unwrap();
        family.get_metric()[0].get_histogram().get_sample_sum()
    };
    let node = TestNode::start("writeTimeout: 60s");
    let mut publication = node.publish().await;
    let (mut reader, before): (C, _) = (started(&node, Reader).await, seconds());
    sleep(SECOND).await;
    // A single batch that exceeds the connection's buffer.
    (0..100).for_each(|number| publication.push(frame(number)));
    publication.flush().unwrap();
    sleep(21 * SECOND).await;
    while reader.next_frame().await.unwrap() < 99 {}
    assert!(seconds() - before > 20.0);
}

pub async fn readers_end_when_publisher_is_gone<C: TestClient>() {
    let node = TestNode::start("");
    let publication = node.publish().await;
    let mut reader: C = started(&node, Reader).await;
    drop(publication);
    assert_eq!(reader.next_frame().await, None);
    assert!(matches!(reader.connection().ended_within(1).await, SessionEnd::Fabric(EndReason::PublisherGone)));
}
