use std::time::Duration;

use super::*;
use crate::path::testing::UniformPolicy;
use crate::path::{Identity, OutputFailure, PathSettings, PublisherEvent};
use crate::publication::RelayPublication;
use crate::stream::testing::{tracks, unit};
use crate::stream::{Delivery, Start, Times};

fn fabric(settings: PathSettings) -> Fabric {
    fabric_with(Arc::new(UniformPolicy::new(settings)))
}

fn fabric_with(policy: Arc<UniformPolicy>) -> Fabric {
    let claimant = Arc::new(crate::ownership::LocalOwnership::default());
    Fabric::start(FabricConfig { node: "a".into(), claimant, budget_bytes: 64 << 20, policy, clock: Clock::start() })
}

pub(super) fn fabric_of(claimant: impl OwnershipClient) -> Fabric {
    let (policy, claimant) = (Arc::new(UniformPolicy::default()), Arc::new(claimant));
    Fabric::start(FabricConfig { node: "a".into(), claimant, budget_bytes: 64 << 20, policy, clock: Clock::start() })
}

pub(super) fn info(id: &str) -> SessionInfo {
    SessionInfo { kind: "test", id: id.into(), identity: Identity { user: String::new(), address: None } }
}

fn cam() -> PathName {
    PathName::new("cam").unwrap()
}

pub(super) const JOIN: Join = Join { from: Start::NewestGroup, times: Times::Squeezed, pace: None };

async fn publish(fabric: &Fabric, id: &str) -> Publication {
    fabric.publish(cam(), info(id), tracks()).await.unwrap()
}

pub(super) fn push(publication: &mut Publication, frames: std::ops::Range<i64>) {
    for n in frames {
        publication.push(unit(0, n * 3600, n % 25 == 0, 100));
    }
    publication.flush().unwrap();
}

pub(super) fn seqs(subscription: &mut Subscription) -> Vec<u64> {
    let mut out: Vec<Delivery> = Vec::new();
    subscription.read(&mut out);
    out.iter().map(|delivery| delivery.entry.position.seq).collect()
}

/// Polls until `condition` holds.
pub(super) async fn until(mut condition: impl FnMut() -> bool) {
    while !condition() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[actix::test]
async fn published_units_wake_reader_once() {
    let fabric = fabric(PathSettings::default());
    let mut publication = publish(&fabric, "p").await;
    push(&mut publication, 0..30);
    let waker = WorkerWaker::new();
    let mut subscription = fabric.subscribe(cam(), info("r"), JOIN, &waker).await.unwrap();
    assert_eq!(seqs(&mut subscription), [25, 26, 27, 28, 29]);
    push(&mut publication, 30..32);
    let mut keys = Vec::new();
    waker.rung(&mut keys).await;
    assert_eq!(keys, [subscription.key()]);
    assert_eq!(seqs(&mut subscription), [30, 31]);
}

#[actix::test]
async fn readers_survive_publisher_replacement() {
    let fabric = fabric(PathSettings::default());
    let mut first = publish(&fabric, "p1").await;
    push(&mut first, 0..2);
    let waker = WorkerWaker::new();
    let mut subscription = fabric.subscribe(cam(), info("r"), JOIN, &waker).await.unwrap();
    assert_eq!(seqs(&mut subscription), [0, 1]);
    let mut second = publish(&fabric, "p2").await;
    assert_eq!(first.event().await, PublisherEvent::Ended(EndReason::Replaced));
    first.push(unit(0, 0, true, 1));
    assert!(first.flush().is_err());
    drop(first);
    push(&mut second, 0..2);
    let mut out = Vec::new();
    subscription.read(&mut out);
    assert_eq!(out.iter().map(|delivery| delivery.entry.generation).collect::<Vec<_>>(), [2, 2]);
    assert_eq!(subscription.ended(), None);
    assert_eq!(fabric.describe(&cam()).unwrap().publisher.unwrap().id, "p2");
}

#[actix::test]
async fn codec_change_ends_dependent_readers() {
    use weft_proto::media::{Codec, H265Config, Track, TrackId};
    let fabric = fabric(PathSettings::default());
    let mut first = publish(&fabric, "p1").await;
    push(&mut first, 0..2);
    let waker = WorkerWaker::new();
    let subscribe = async |id, track| {
        let subscription = fabric.subscribe(cam(), info(id), JOIN, &waker).await.unwrap();
        subscription.relying_on([TrackId(track)])
    };
    let (mut viewer, mut listener) = (subscribe("viewer", 0).await, subscribe("listener", 1).await);
    assert_eq!((seqs(&mut viewer), viewer.ended()), (vec![0, 1], None));
    let (video, audio) = (tracks().get(TrackId(0)).unwrap().clone(), tracks().get(TrackId(1)).unwrap().clone());
    let hevc = Track { codec: Codec::H265(H265Config::default()), ..video };
    let other = Tracks::new(vec![hevc, audio]).unwrap();
    let mut second = fabric.publish(cam(), info("p2"), other).await.unwrap();
    push(&mut second, 0..2);
    drop((seqs(&mut viewer), seqs(&mut listener)));
    assert_eq!((viewer.ended(), listener.ended()), (Some(EndReason::TracksChanged), None));
}

#[actix::test]
async fn unused_path_is_removed() {
    let fabric = fabric(PathSettings::default());
    let publication = publish(&fabric, "p").await;
    assert_eq!(fabric.list().len(), 1);
    drop(publication);
    until(|| fabric.list().is_empty()).await;
    let refused = fabric.subscribe(cam(), info("r"), JOIN, &WorkerWaker::new()).await;
    assert_eq!(refused.err(), Some(SubscribeError::NoStream));
    until(|| fabric.list().is_empty()).await;
}

#[actix::test]
async fn held_readers_end_after_timeout() {
    let fabric = fabric(PathSettings { reader_hold: Duration::from_millis(20), ..PathSettings::default() });
    let mut publication = publish(&fabric, "p").await;
    push(&mut publication, 0..1);
    let waker = WorkerWaker::new();
    let subscription = fabric.subscribe(cam(), info("r"), JOIN, &waker).await.unwrap();
    drop(publication);
    until(|| subscription.ended() == Some(EndReason::PublisherGone)).await;
    drop(subscription);
    until(|| fabric.list().is_empty()).await;
}

#[actix::test]
async fn panicked_actor_is_rebuilt_transparently() {
    let fabric = fabric(PathSettings { override_publisher: false, ..PathSettings::default() });
    let mut publication = publish(&fabric, "p").await;
    push(&mut publication, 0..1);
    let waker = WorkerWaker::new();
    let mut subscription = fabric.subscribe(cam(), info("r"), JOIN, &waker).await.unwrap();
    fabric.panic_next(&cam());
    let other = fabric.subscribe(cam(), info("r2"), JOIN, &waker).await.unwrap();
    // The rebuilt actor still knows the publisher, so it refuses a second one. Use a different identity: on a busy
    // machine the panic can outlast the silence after which the same client may replace its own session.
    let identity = Identity { user: "somebody else".into(), address: None };
    let refused = fabric.publish(cam(), SessionInfo { identity, ..info("p2") }, tracks()).await;
    assert_eq!(refused.err(), Some(PublishError::AlreadyPublished));
    push(&mut publication, 1..2);
    assert_eq!(seqs(&mut subscription), [0, 1]);
    // The path is still cleaned up normally.
    fabric.panic_next(&cam());
    drop((publication, subscription, other));
    until(|| fabric.list().is_empty()).await;
}

#[actix::test]
async fn kick_ends_sessions_and_drain_refuses_new_ones() {
    let fabric = fabric(PathSettings::default());
    let mut publication = publish(&fabric, "p").await;
    push(&mut publication, 0..1);
    let waker = WorkerWaker::new();
    let subscription = fabric.subscribe(cam(), info("r"), JOIN, &waker).await.unwrap();
    assert!(!fabric.kick("nobody"));
    assert!(fabric.kick("r"));
    assert_eq!(subscription.ended(), Some(EndReason::Kicked));
    assert!(fabric.kick("p"));
    assert_eq!(publication.event().await, PublisherEvent::Ended(EndReason::Kicked));
    fabric.drain();
    assert_eq!(fabric.publish(cam(), info("p"), tracks()).await.err(), Some(PublishError::Draining));
    fabric.undrain();
    assert!(fabric.why(&cam()).contains("epoch 1001"));
}

#[actix::test]
async fn drain_notifies_sessions_once() {
    let fabric = fabric(PathSettings::default());
    let mut publication = publish(&fabric, "p").await;
    push(&mut publication, 0..1);
    let waker = WorkerWaker::new();
    let mut reader = fabric.subscribe(cam(), info("r"), JOIN, &waker).await.unwrap();
    let viewer = fabric.attend(cam(), info("v")).await.unwrap();
    assert!(!reader.take_drain());
    fabric.drain();
    fabric.drain();
    assert_eq!(publication.event().await, PublisherEvent::Drain);
    assert_eq!([reader.take_drain(), reader.take_drain()], [true, false]);
    // Cancelling the drain discards notifications that were not taken yet.
    fabric.undrain();
    assert!(!viewer.take_drain());
    push(&mut publication, 1..2);
    assert_eq!(seqs(&mut reader), [0, 1]);
    assert_eq!((reader.ended(), viewer.ended()), (None, None));
    fabric.drain();
    assert!(reader.take_drain() && viewer.take_drain(), "a second drain notifies again");
}

#[actix::test]
async fn policy_change_keeps_existing_sessions() {
    let policy = Arc::new(UniformPolicy::default());
    let fabric = fabric_with(policy.clone());
    let _publication = publish(&fabric, "p").await;
    let waker = WorkerWaker::new();
    let first = fabric.subscribe(cam(), info("r"), JOIN, &waker).await.unwrap();
    *policy.settings.lock() = Some(PathSettings { max_readers: 1, ..PathSettings::default() });
    fabric.reconfigured();
    let second = fabric.subscribe(cam(), info("r2"), JOIN, &waker).await;
    assert_eq!(second.err(), Some(SubscribeError::TooManyReaders));
    assert_eq!(first.ended(), None);
}

#[actix::test]
async fn unconfigured_path_ends_its_sessions() {
    let policy = Arc::new(UniformPolicy::default());
    let fabric = fabric_with(policy.clone());
    let mut publication = publish(&fabric, "p").await;
    let waker = WorkerWaker::new();
    let reader = fabric.subscribe(cam(), info("r"), JOIN, &waker).await.unwrap();
    *policy.settings.lock() = None;
    fabric.reconfigured();
    assert_eq!(publication.event().await, PublisherEvent::Ended(EndReason::NotConfigured));
    until(|| reader.ended() == Some(EndReason::NotConfigured)).await;
}

#[actix::test]
async fn non_overridable_path_is_released_with_publisher() {
    for override_publisher in [true, false] {
        let claimant = Arc::new(crate::ownership::LocalOwnership::default());
        let fabric = Fabric::start(FabricConfig {
            node: "a".into(),
            claimant: claimant.clone(),
            budget_bytes: 64 << 20,
            policy: Arc::new(UniformPolicy::new(PathSettings { override_publisher, ..PathSettings::default() })),
            clock: Clock::start(),
        });
        let mut publication = publish(&fabric, "p").await;
        push(&mut publication, 0..1);
        let waker = WorkerWaker::new();
        let _reader = fabric.subscribe(cam(), info("r"), JOIN, &waker).await.unwrap();
        let first = fabric.describe(&cam()).unwrap().epoch;
        drop(publication);
        until(|| fabric.describe(&cam()).unwrap().publisher.is_none()).await;
        if !override_publisher {
            until(|| claimant.owner(&cam()).is_none()).await;
        }
        let _publication = publish(&fabric, "p").await;
        let second = fabric.describe(&cam()).unwrap().epoch;
        assert_eq!(second > first, !override_publisher, "{first:?} {second:?}");
    }
}

#[actix::test]
async fn relay_to_closed_path_is_refused() {
    let fabric = fabric(PathSettings::default());
    let publication = publish(&fabric, "p").await;
    let former = fabric.inner.directory.find(&cam()).unwrap();
    drop(publication);
    until(|| fabric.inner.directory.find(&cam()).is_none()).await;
    // Another publisher recreates the path.
    let _publication = publish(&fabric, "q").await;
    let relayed = RelayPublication::open(fabric.inner.registry.clone(), former, info("r"), tracks()).await;
    assert_eq!(relayed.err(), Some(PublishError::Unavailable));
    let present = fabric.describe(&cam()).unwrap();
    assert_eq!(present.publisher.map(|publisher| publisher.id).as_deref(), Some("q"));
}

async fn stand_by(fabric: &Fabric, id: &str, rank: u8) -> Publication {
    fabric.publish_as(cam(), info(id), tracks(), NonZeroU8::new(rank)).await.unwrap()
}

#[actix::test]
async fn standby_takes_over_from_newest_group() {
    let fabric = fabric(PathSettings::default());
    let mut first = publish(&fabric, "p").await;
    push(&mut first, 0..5);
    let waker = WorkerWaker::new();
    let mut subscription = fabric.subscribe(cam(), info("r"), JOIN, &waker).await.unwrap();
    let mut second = stand_by(&fabric, "s", 1).await;
    assert!(first.is_active() && !second.is_active());
    // With the same slices, it would continue within the group.
    let slice = weft_proto::media::Payload::single(bytes::Bytes::from_static(&[1; 10]));
    for n in 0..30 {
        second.push(weft_proto::media::Unit { payload: slice.clone(), ..unit(0, n * 3600, n % 25 == 0, 0) });
    }
    second.flush().unwrap();
    assert_eq!(seqs(&mut subscription), [0, 1, 2, 3, 4], "standby media must not reach readers");
    let path = fabric.describe(&cam()).unwrap();
    assert_eq!((path.publisher.unwrap().id.as_str(), path.takeovers), ("p", 0));
    assert!(matches!(&path.standbys[..], [one] if one.session.id == "s" && one.rank == 1 && one.ready));
    drop(first);
    until(|| second.is_active()).await;
    push(&mut second, 30..32);
    let mut out = Vec::new();
    subscription.read(&mut out);
    let pts: Vec<i64> = out.iter().map(|delivery| delivery.entry.unit.pts).collect();
    assert_eq!(out.len(), 7, "the group from frame 25 on, then live");
    assert!(pts.windows(2).all(|pair| pair[1] - pair[0] == 3600), "{pts:?}");
    assert!(out.iter().all(|delivery| delivery.entry.generation == 2));
    assert_eq!(subscription.ended(), None);
    let path = fabric.describe(&cam()).unwrap();
    assert_eq!((path.publisher.unwrap().id.as_str(), path.takeovers, path.standbys.len()), ("s", 1, 0));
}

#[actix::test]
async fn stalled_publisher_swaps_with_standby() {
    let fabric = fabric(PathSettings::default());
    let mut first = publish(&fabric, "p").await;
    push(&mut first, 0..5);
    let mut second = stand_by(&fabric, "s", 1).await;
    let mut frame = 0;
    while !second.is_active() {
        push(&mut second, frame..frame + 1);
        frame += 1;
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert!(!first.is_active());
    // The first publisher stays connected, but its media no longer reaches the path.
    let before = fabric.describe(&cam()).unwrap().inbound_bytes;
    push(&mut first, 25..30);
    let path = fabric.describe(&cam()).unwrap();
    assert_eq!((path.inbound_bytes, path.publisher.unwrap().id.as_str()), (before, "s"));
    assert!(matches!(&path.standbys[..], [one] if one.session.id == "p" && one.rank == 0 && one.ready));
    drop(second);
    until(|| first.is_active()).await;
    drop(first);
    until(|| fabric.list().is_empty()).await;
}

#[actix::test]
async fn implicit_standby_survives_actor_rebuild() {
    let fabric = fabric(PathSettings { standby: true, override_publisher: false, ..PathSettings::default() });
    let mut first = publish(&fabric, "p").await;
    push(&mut first, 0..5);
    let mut second = publish(&fabric, "s").await;
    push(&mut second, 0..5);
    assert!(first.is_active() && !second.is_active());
    assert!(fabric.may_publish(&cam(), &info("t").identity, false).is_ok());
    fabric.panic_next(&cam());
    drop(first);
    let mut frame = 5;
    while !second.is_active() {
        push(&mut second, frame..frame + 1);
        frame += 1;
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    fabric.kick("s");
    assert_eq!(second.event().await, PublisherEvent::Ended(EndReason::Kicked));
}

#[actix::test]
async fn standby_can_be_kicked_and_drained() {
    let fabric = fabric(PathSettings::default());
    let first = publish(&fabric, "p").await;
    let mut second = stand_by(&fabric, "s", 1).await;
    assert!(fabric.kick("s"));
    assert_eq!(second.event().await, PublisherEvent::Ended(EndReason::Kicked));
    let mut third = stand_by(&fabric, "t", 1).await;
    fabric.drain();
    assert_eq!(third.event().await, PublisherEvent::Drain);
    drop((first, second, third));
    until(|| fabric.list().is_empty()).await;
}

#[actix::test]
async fn opaque_video_cannot_stand_by() {
    use weft_proto::media::{Codec, Kind, OpaqueConfig, Track};
    let opaque = |kind| {
        let config = OpaqueConfig { kind, label: "M-JPEG", payload_type: 26, rtpmap: None, fmtp: None, in_band: None };
        Track { codec: Codec::Opaque(config), clock_rate: weft_proto::time::ClockRate::VIDEO }
    };
    let fabric = fabric(PathSettings::default());
    let with = |extra: Track| {
        let all = tracks().iter().map(|(_, track)| track.clone()).chain([extra]).collect();
        fabric.publish_as(cam(), info("s"), Tracks::new(all).unwrap(), NonZeroU8::new(1))
    };
    let refused = with(opaque(Kind::Video)).await.err();
    assert_eq!(refused, Some(PublishError::NoRandomAccess("M-JPEG")));
    assert!(with(opaque(Kind::Data)).await.is_ok(), "opaque data tracks are allowed");
}

#[actix::test]
async fn viewer_counts_for_requested_path() {
    let fabric = fabric(PathSettings { max_readers: 1, ..PathSettings::default() });
    let _publication = publish(&fabric, "p").await;
    let door = PathName::new("door").unwrap();
    let view = |id| fabric.register_viewer(&door, cam(), info(id), VideoSet::ALL);
    let first = view("a").await.unwrap();
    let switched = view("a").await.unwrap();
    assert_eq!(fabric.viewers(), 1);
    drop(first);
    assert_eq!(view("b").await.unwrap_err(), SubscribeError::TooManyReaders);
    let readers: Vec<_> = fabric.samples().into_iter().map(|(path, sample)| (path, sample.readers)).collect();
    assert_eq!(readers, [(cam(), vec![]), (door.clone(), vec![("test", 1)])]);
    fabric.evict();
    assert_eq!(switched.ended(), Some(EndReason::Drained));
    drop(switched);
    assert_eq!(fabric.names(), [cam()]);
}

#[actix::test]
async fn failed_output_names_the_cause() {
    tokio::time::pause();
    let fabric = fabric(PathSettings::default());
    let mut publication = publish(&fabric, "p").await;
    push(&mut publication, 0..5);
    assert_eq!(fabric.output_failure(publication.stream()), OutputFailure::Transcoder);
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert_eq!(fabric.output_failure(publication.stream()), OutputFailure::NoVideo);
}

/// The refusal of the first reader closes the path, while the second has begun to wait.
#[actix::test]
async fn waiting_reader_keeps_its_path() {
    let wait = Duration::from_secs(5);
    let on_demand = Some(crate::path::OnDemand { start_timeout: wait, close_after: wait });
    let fabric = fabric(PathSettings { on_demand, ..PathSettings::default() });
    let publisher = async {
        assert!(fabric.register(cam(), info("muxer"), ReaderRole::Internal, VideoSet::ALL).await.is_err());
        publish(&fabric, "p").await
    };
    let (_publication, viewer) =
        tokio::join!(publisher, fabric.register(cam(), info("r"), ReaderRole::Viewer, VideoSet::ALL));
    assert!(viewer.is_ok());
}
