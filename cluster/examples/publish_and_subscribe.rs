//! Publishes a stream to a fabric and reads it back: `cargo run -p weft-cluster --example publish_and_subscribe`.
#![expect(clippy::print_stdout, reason = "the example prints its results")]

use std::error::Error;
use std::sync::Arc;

use bytes::Bytes;
use weft_cluster::ownership::{
    ClaimError, ClaimFuture, OwnedBy, OwnershipClient, PathOwnership, ProgressFuture, StandbyFuture,
};
use weft_cluster::path::{EndReason, Identity, PathSettings, PublisherEvent, SessionInfo};
use weft_cluster::stream::{Join, LogLimits, Start, StartLimits, StreamSettings, Times, WorkerWaker};
use weft_cluster::{Clock, Fabric, FabricConfig, PathPolicy, Policy};
use weft_proto::id::{Epoch, PathName};
use weft_proto::media::{Codec, H264Config, Payload, Track, TrackId, Tracks, Unit};
use weft_proto::time::ClockRate;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

const NODE: &str = "example";
const FRAMES: i64 = 5;

fn main() -> Outcome {
    actix_rt::System::new().block_on(async {
        let fabric = Fabric::start(FabricConfig {
            node: NODE.into(),
            claimant: Arc::new(OwnsEveryPath(Epoch(1))),
            budget_bytes: 64 << 20,
            policy: Arc::new(AllowsEveryPath),
            clock: Clock::start(),
        });
        publish_and_read(&fabric).await
    })
}

async fn publish_and_read(fabric: &Fabric) -> Outcome {
    let path = PathName::new("live")?;
    let mut publication = fabric.publish(path.clone(), session("encoder"), tracks()).await?;
    let waker = WorkerWaker::new();
    let join = Join { from: Start::NewestGroup, times: Times::Squeezed, pace: None };
    let mut subscription = fabric.subscribe(path.clone(), session("player"), join, &waker).await?;

    for number in 0..FRAMES {
        publication.push(frame(number));
    }
    publication.flush().map_err(|_| "another publisher has the path")?;

    // A worker is woken once for a batch, and learns which of its streams have news.
    let mut woken = Vec::new();
    waker.rung(&mut woken).await;
    assert_eq!(woken, [subscription.key()]);
    let mut deliveries = Vec::new();
    subscription.read(&mut deliveries);
    assert_eq!(deliveries.len(), FRAMES as usize);
    for delivery in &deliveries {
        println!("{path}: read unit {}", delivery.entry.position.seq);
    }

    fabric.shut_down();
    assert_eq!(publication.event().await, PublisherEvent::Ended(EndReason::Shutdown));
    assert_eq!(subscription.ended(), Some(EndReason::Shutdown));
    Ok(())
}

/// The configuration: anybody may publish to any path.
struct AllowsEveryPath;

impl Policy for AllowsEveryPath {
    fn path(&self, _: &PathName) -> Option<PathPolicy> {
        Some(PathPolicy {
            conf_name: "all_others".into(),
            life: PathSettings::default(),
            stream: StreamSettings { log: LogLimits::default(), cadence: Default::default() },
            start: StartLimits::default(),
            source: None,
        })
    }
}

/// Ownership without a cluster.
struct OwnsEveryPath(Epoch);

impl OwnershipClient for OwnsEveryPath {
    fn claim(&self, _: &PathName, _take_over: bool) -> ClaimFuture {
        Box::pin(std::future::ready(Ok(self.0)))
    }

    fn let_go(&self, _: &PathName) {}

    fn reached(&self, _: &PathName) -> ProgressFuture {
        Box::pin(std::future::ready(None))
    }

    fn standing(&self, _: &PathName) -> PathOwnership {
        PathOwnership { owner: OwnedBy::This, epoch: self.0, ..PathOwnership::default() }
    }

    fn stand_by(&self, _: &PathName, _rank: u8) -> StandbyFuture {
        Box::pin(std::future::ready(Err(ClaimError::NotServing)))
    }

    fn owner(&self, _: &PathName) -> Option<(String, Epoch)> {
        Some((NODE.into(), self.0))
    }
}

fn session(id: &str) -> SessionInfo {
    SessionInfo { kind: "example", id: id.into(), identity: Identity { user: String::new(), address: None } }
}

fn tracks() -> Tracks {
    let video = Track { codec: Codec::H264(H264Config::default()), clock_rate: ClockRate::VIDEO };
    Tracks::new(vec![video]).expect("one track is allowed")
}

/// Builds a frame of a 25 fps stream. Only the first frame is a keyframe.
fn frame(number: i64) -> Unit {
    Unit {
        track: TrackId(0),
        pts: number * 3600,
        dts: number * 3600,
        captured: None,
        random_access: number == 0,
        discardable: false,
        marker: false,
        payload: Payload::single(Bytes::from_static(&[0; 100])),
    }
}

#[test]
fn the_example_runs() {
    main().unwrap();
}
