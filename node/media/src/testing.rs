//! A fabric without a cluster or a real clock, and a stream to publish on it, for the tests of this crate and of those
//! above it.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tokio::time::sleep;
use weft_cluster::ownership::{ClaimFuture, OwnershipClient};
use weft_cluster::path::{Identity, SessionInfo};
use weft_cluster::stream::{Delivery, Join, Start, Times, WorkerWaker};
use weft_cluster::{Clock, Fabric, FabricConfig, Publication, Subscription};
use weft_config::Config;
use weft_config::policy::ConfigPolicy;
use weft_config::testing::config;
use weft_proto::id::{Epoch, PathName};
use weft_proto::media::{Payload, TrackId, Tracks, Unit};

use crate::convert::Conversions;

/// The stream of all tests: G.711, which every protocol carries and none has to parse.
pub const SDP: &str = "v=0\r\no=- 0 0 IN IP4 0.0.0.0\r\ns=-\r\nt=0 0\r\nm=audio 0 RTP/AVP 0\r\na=control:trackID=0\r\n";

/// Length of one frame, in bytes and in ticks.
pub const FRAME_BYTES: usize = 160;

/// A fabric on the test's thread.
pub struct TestFabric {
    /// Where streams are published and read.
    pub fabric: Fabric,
    /// The configuration that the fabric follows.
    pub config: Arc<ArcSwap<Config>>,
    /// Converts audio on this fabric.
    pub conversions: Arc<Conversions>,
    /// Answers the fabric's claims.
    pub ownership: Arc<TestOwnership>,
}

/// Stands in for the cluster, and grants every claim.
#[derive(Default)]
pub struct TestOwnership {
    /// How long a claim takes.
    pub claim_delay: Mutex<Duration>,
}

impl TestFabric {
    /// Pauses the runtime's clock: from now on time passes only while all tasks wait.
    pub fn start(yaml: &str) -> Self {
        tokio::time::pause();
        let policy = Arc::new(ConfigPolicy::new(config(yaml)));
        let config = policy.config.clone();
        let ownership = Arc::<TestOwnership>::default();
        let clock = Clock::start();
        let fabric = Fabric::start(FabricConfig {
            node: "a".into(),
            claimant: ownership.clone(),
            budget_bytes: 64 << 20,
            policy,
            clock,
        });
        Self { fabric, conversions: Conversions::new(config.clone(), clock), config, ownership }
    }
}

impl OwnershipClient for TestOwnership {
    fn claim(&self, _: &PathName, _: bool) -> ClaimFuture {
        let delay = *self.claim_delay.lock();
        Box::pin(async move {
            sleep(delay).await;
            Ok(Epoch(1))
        })
    }

    fn let_go(&self, _: &PathName) {}

    fn owner(&self, _: &PathName) -> Option<(String, Epoch)> {
        None
    }

    fn elsewhere(&self) -> Option<String> {
        Some("b.example".into())
    }
}

/// The tracks of [`SDP`].
pub fn tracks() -> Tracks {
    Tracks::new(vec![weft_proto::sdp::parse(SDP.as_bytes()).unwrap().media.remove(0).track]).unwrap()
}

/// The path of all tests.
pub fn cam() -> PathName {
    PathName::new("cam").unwrap()
}

/// Session info for a dummy protocol. Each call gives another id.
pub fn session_info() -> SessionInfo {
    let identity = Identity { user: String::new(), address: Some(Ipv4Addr::new(192, 0, 2, 1).into()) };
    SessionInfo { kind: "test", id: uuid::Uuid::new_v4().to_string(), identity }
}

/// A frame whose bytes are all `number`.
pub fn frame(number: u8) -> Unit {
    let (ticks, payload) = (i64::from(number) * FRAME_BYTES as i64, Payload::single(vec![number; FRAME_BYTES].into()));
    Unit {
        track: TrackId(0),
        pts: ticks,
        dts: ticks,
        captured: None,
        random_access: true,
        discardable: false,
        marker: false,
        payload,
    }
}

/// Publishes `cam` without a protocol.
pub async fn publish(fabric: &Fabric) -> Publication {
    fabric.publish_source(cam(), session_info(), tracks()).await.unwrap()
}

/// Publishes [`frame`] `number`.
pub fn push_frame(publication: &mut Publication, number: u8) {
    publication.push(frame(number));
    publication.flush().unwrap();
}

/// Publishes frames of the given sizes and returns a reader's deliveries.
pub async fn delivered(sizes: &[usize]) -> (Subscription, Vec<Delivery>) {
    delivered_on(tracks(), sizes).await
}

/// Like [`delivered`], on the given tracks.
pub(crate) async fn delivered_on(tracks: Tracks, sizes: &[usize]) -> (Subscription, Vec<Delivery>) {
    let node = TestFabric::start("");
    let mut publication = node.fabric.publish_source(cam(), session_info(), tracks).await.unwrap();
    for (number, size) in (0..).zip(sizes) {
        let mut unit = frame(number);
        unit.payload = Payload::single(vec![number; *size].into());
        publication.push(unit);
    }
    publication.flush().unwrap();
    let join = Join { from: Start::Everything, times: Times::True, pace: None };
    let mut subscription = node.fabric.subscribe(cam(), session_info(), join, &WorkerWaker::new()).await.unwrap();
    let mut all = Vec::new();
    while subscription.read(&mut all).more {}
    assert_eq!(all.len(), sizes.len());
    (subscription, all)
}
