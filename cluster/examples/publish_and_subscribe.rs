//! Publishes a stream to a fabric and reads it back: `cargo run -p weft-cluster --example publish_and_subscribe`.
//!
//! This file uses the released names: everything that `weft_cluster` exported at its root at commit 266df0e, plus the
//! types those items need from its public modules. It is exempt from renames. If it stops compiling, so will users'
//! programs: add an alias to the library and leave this file unchanged.
#![allow(deprecated, reason = "released names stay usable after they are deprecated")]
#![expect(clippy::print_stdout, reason = "the example prints its results")]

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use weft_cluster::membership::Host;
use weft_cluster::ownership::{ClaimError, Claimant, Claiming, NodeId, OwnedBy, Reaching, Registering, Standing};
use weft_cluster::path::{EndReason, Identity, OnDemand, PathSettings, PublisherEvent, STANDBY_RANK, SessionInfo};
use weft_cluster::relay::{Answers, Relays};
use weft_cluster::stream::{
    Delivery, Entry, Join, LogLimits, ReadState, Replaced, Squeeze, Start, StartLimits, Stream, StreamKey,
    StreamSettings, Times, WakeGate,
};
use weft_cluster::{
    Assignment, Attendance, Clock, Fabric, FabricConfig, NodeState, Occupants, PathDescription, PathPolicy, Policy,
    Publication, PublishError, PulledSource, SessionDescription, StandbyDescription, Storage, SubscribeError,
    Subscription, draw_cluster_id, map_tracks,
};
use weft_proto::id::{Epoch, PathName};
use weft_proto::media::{Codec, H264Config, Payload, Track, TrackId, Tracks, Unit};
use weft_proto::time::ClockRate;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

const NODE: &str = "example";
const FRAMES: i64 = 5;

// Additional methods that a cluster node calls.
const _: fn(&Fabric, &Relays) = Fabric::set_relays;
const _: fn(&Fabric, Arc<dyn Answers>) = Fabric::set_answers;
const _: fn(&Fabric) -> Arc<dyn Host> = Fabric::host;

fn main() -> Outcome {
    actix_rt::System::new().block_on(async {
        let folder = tempfile::tempdir()?;
        let storage = Storage::start(folder.path())?;
        let state = NodeState { cluster: Some(draw_cluster_id()), ..storage.begin(NodeId(1), 0).await? };
        storage.remember(&state).await?;
        let fabric = Fabric::start(FabricConfig {
            node: NODE.into(),
            claimant: Arc::new(OwnsEveryPath(Epoch(state.epoch_base + 1))),
            budget_bytes: 64 << 20,
            policy: Arc::new(AllowsEveryPath),
            clock: Clock::start(),
        });
        be_refused(&fabric).await?;
        publish_and_read(&fabric).await
    })
}

async fn publish_and_read(fabric: &Fabric) -> Outcome {
    let path = PathName::new("live")?;
    let mut publication: Publication = fabric.publish(path.clone(), session("encoder"), tracks()).await?;
    let _standby = fabric.publish_as(path.clone(), session("spare"), tracks(), Some(STANDBY_RANK)).await?;
    let (gate, join) = (WakeGate::new(), Join { from: Start::NewestGroup, times: Times::Squeezed, pace: None });
    let mut subscription: Subscription = fabric.subscribe(path.clone(), session("player"), join, &gate).await?;
    // A viewer that counts as a reader but does not read units itself.
    let viewer: Attendance = fabric.attend(path.clone(), session("viewer")).await?;

    (0..FRAMES).for_each(|number| publication.push(frame(number)));
    publication.flush().map_err(|_: Replaced| "another publisher has the path")?;

    let (mut woken, mut deliveries) = (Vec::<StreamKey>::new(), Vec::<Delivery>::new());
    gate.rung(&mut woken).await;
    assert_eq!(woken, [subscription.key()]);
    let _: ReadState = subscription.read(&mut deliveries);
    assert_eq!(deliveries.len(), FRAMES as usize);
    let stream: &Stream = viewer.stream();
    for delivery in &deliveries {
        let (entry, _): (&Entry, Option<Squeeze>) = (&delivery.entry, delivery.squeeze);
        assert_eq!(map_tracks(subscription.tracks(), &entry.tracks), [Some(TrackId(0))]);
        println!("{}: read unit {}", stream.path(), entry.position.seq);
    }

    let PathDescription { readers, standbys, .. } = fabric.describe(&path).ok_or("the path is not live")?;
    readers.iter().for_each(|SessionDescription { id, .. }| println!("{id} reads"));
    standbys.iter().for_each(|StandbyDescription { session, .. }| println!("{} stands by", session.id));
    assert_eq!(fabric.occupants(), Occupants { publishers: 2, readers: 2 });

    fabric.shut_down();
    assert_eq!(publication.event().await, PublisherEvent::Ended(EndReason::Shutdown));
    assert_eq!([subscription.ended(), viewer.ended()], [Some(EndReason::Shutdown); 2]);
    Ok(())
}

async fn be_refused(fabric: &Fabric) -> Outcome {
    let unpublished = fabric.attend(PathName::new("nothing")?, session("viewer")).await;
    assert!(matches!(unpublished, Err(SubscribeError::NoStream)));
    let pulled = fabric.publish(PathName::new("camera")?, session("encoder"), tracks()).await;
    assert!(matches!(pulled, Err(PublishError::Pulled)));
    let to_pull: Vec<Assignment> = fabric.assignments().borrow().clone();
    assert!(to_pull.is_empty(), "nobody reads the camera");
    Ok(())
}

/// The configuration: `camera` is pulled on demand, and anybody may publish to any other path.
struct AllowsEveryPath;

impl Policy for AllowsEveryPath {
    fn path(&self, path: &PathName) -> Option<PathPolicy> {
        let is_pulled = path.as_str() == "camera";
        let on_demand = OnDemand { start_timeout: Duration::from_secs(10), close_after: Duration::from_secs(10) };
        Some(PathPolicy {
            conf_name: "all_others".into(),
            life: PathSettings { on_demand: is_pulled.then_some(on_demand), ..PathSettings::default() },
            stream: StreamSettings { log: LogLimits::default(), cadence: Default::default() },
            start: StartLimits::default(),
            source: is_pulled.then(|| PulledSource { kind: "example", url: "example:camera".into(), exclusive: false }),
        })
    }
}

/// Ownership without a cluster.
struct OwnsEveryPath(Epoch);

impl Claimant for OwnsEveryPath {
    fn claim(&self, _: &PathName, _take_over: bool) -> Claiming {
        Box::pin(std::future::ready(Ok(self.0)))
    }

    fn let_go(&self, _: &PathName) {}

    fn reached(&self, _: &PathName) -> Reaching {
        Box::pin(std::future::ready(None))
    }

    fn standing(&self, _: &PathName) -> Standing {
        Standing { owner: OwnedBy::This, epoch: self.0, ..Standing::default() }
    }

    fn stand_by(&self, _: &PathName, _rank: u8) -> Registering {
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
