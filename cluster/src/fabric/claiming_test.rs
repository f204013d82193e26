//! Tests for the window between committing a claim and accepting its publisher.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use weft_proto::id::Epoch;

use super::tests::{JOIN, fabric_of, info, push, seqs, until};
use super::*;
use crate::ownership::{ClaimError, ClaimFuture, LOCAL_EPOCH, NodeId, OwnedBy, PathOwnership, ServesFuture};
use crate::path::testing::UniformPolicy;
use crate::path::{CancelTake, PathPolicy, PathShared, Promoted, PulledSource, SourceDemand};
use crate::stream::testing::{at, relayed_frames, tracks};

/// Long enough for several periodic ownership checks to run.
const CLAIM_DELAY: Duration = Duration::from_millis(200);

/// Simulates a cluster that responds slowly and in which a publisher on another node is waiting for the path.
#[derive(Default)]
struct SlowOwnershipClient {
    owned: parking_lot::Mutex<OwnedBy>,
    /// A claim is committed, but the caller has not received the response yet.
    answering: AtomicBool,
    handed_over_meanwhile: AtomicUsize,
    /// While the first publisher is being accepted, the path moves to another node, which releases it.
    loses_next_claim: AtomicBool,
    epoch: AtomicU64,
    /// How often a loss of the path was found to be unreported.
    unreported_losses: AtomicUsize,
}

impl OwnershipClient for Arc<SlowOwnershipClient> {
    fn claim(&self, _: &PathName, _: bool) -> ClaimFuture {
        if *self.owned.lock() == OwnedBy::Other {
            return Box::pin(std::future::ready(Err(ClaimError::Owned(NodeId(2)))));
        }
        let this = self.clone();
        *this.owned.lock() = OwnedBy::This;
        this.answering.store(true, Ordering::Relaxed);
        Box::pin(async move {
            tokio::time::sleep(CLAIM_DELAY).await;
            this.answering.store(false, Ordering::Relaxed);
            if this.loses_next_claim.swap(false, Ordering::Relaxed) {
                *this.owned.lock() = OwnedBy::Nobody;
            }
            Ok::<_, ClaimError>(Epoch(this.epoch.fetch_add(1, Ordering::Relaxed)))
        })
    }

    fn held(&self, _: &PathName) -> ClaimFuture {
        let held = (*self.owned.lock() == OwnedBy::This).then_some(Epoch(self.epoch.load(Ordering::Relaxed)));
        Box::pin(std::future::ready(held.ok_or(ClaimError::NotServing)))
    }

    fn serves(&self, _: &PathName) -> ServesFuture {
        self.unreported_losses.fetch_add(1, Ordering::Relaxed);
        Box::pin(std::future::ready(true))
    }

    fn let_go(&self, _: &PathName) {
        *self.owned.lock() = OwnedBy::Nobody;
    }

    fn standing(&self, _: &PathName) -> PathOwnership {
        let owner = *self.owned.lock();
        PathOwnership {
            owner,
            epoch: Epoch(self.epoch.load(Ordering::Relaxed)),
            best_elsewhere: Some(100),
            ..PathOwnership::default()
        }
    }

    fn awaited(&self) -> Vec<PathName> {
        vec![PathName::new("cam").unwrap()]
    }

    fn hand_over(&self, _: &PathName) {
        if self.answering.load(Ordering::Relaxed) {
            self.handed_over_meanwhile.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn owner(&self, _: &PathName) -> Option<(String, Epoch)> {
        None
    }
}

fn fabric_with_policy(ownership: Arc<SlowOwnershipClient>, policy: Arc<dyn Policy>) -> Fabric {
    let claimant = Arc::new(ownership);
    Fabric::start(FabricConfig { node: "a".into(), claimant, budget_bytes: 64 << 20, policy, clock: Clock::start() })
}

fn cam() -> PathName {
    PathName::new("cam").unwrap()
}

#[actix::test]
async fn no_handover_during_claim() {
    let ownership = Arc::new(SlowOwnershipClient::default());
    let fabric = fabric_of(ownership.clone());
    // Claim once while the path is unknown, and again when it has a reader.
    let first = fabric.publish(cam(), info("p"), tracks()).await.unwrap();
    let waker = WorkerWaker::new();
    let reader = fabric.subscribe(cam(), info("r"), JOIN, &waker).await.unwrap();
    drop(first);
    let mut second = fabric.publish(cam(), info("q"), tracks()).await.unwrap();
    push(&mut second, 0..1);
    assert_eq!(ownership.handed_over_meanwhile.load(Ordering::Relaxed), 0);
    drop(reader);
}

#[actix::test]
async fn path_lost_during_claim_is_reclaimed() {
    let ownership = Arc::new(SlowOwnershipClient::default());
    ownership.loses_next_claim.store(true, Ordering::Relaxed);
    let fabric = fabric_of(ownership.clone());
    let mut publication = fabric.publish(cam(), info("p"), tracks()).await.unwrap();
    assert_eq!(*ownership.owned.lock(), OwnedBy::Nobody);
    until(|| fabric.inner.directory.find(&cam()).is_some_and(|shared| shared.stream.epoch() == Epoch(1))).await;
    assert_eq!(*ownership.owned.lock(), OwnedBy::This);
    let waker = WorkerWaker::new();
    let mut reader = fabric.subscribe(cam(), info("r"), JOIN, &waker).await.unwrap();
    push(&mut publication, 0..1);
    assert_eq!(seqs(&mut reader).len(), 1);
}

/// Appends a frame of an owner on another node.
fn relay_epoch(shared: &PathShared, epoch: u64) {
    let mut generation = shared.stream.begin_relay(tracks());
    shared.stream.relay(&mut generation, &mut None, &mut relayed_frames(epoch, 0..1), at(0)).unwrap();
}

/// Adds a standby that has no media yet to a path that another node owns.
async fn with_standby(ownership: &Arc<SlowOwnershipClient>) -> (Fabric, Publication, Arc<PathShared>) {
    *ownership.owned.lock() = OwnedBy::Other;
    let fabric = fabric_of(ownership.clone());
    let standby = fabric.publish_as(cam(), info("s"), tracks(), NonZeroU8::new(1)).await.unwrap();
    let shared = fabric.inner.directory.find(&cam()).unwrap();
    (fabric, standby, shared)
}

#[actix::test]
async fn outdated_promotion_is_ignored() {
    for (epoch, takes_over) in [(Epoch(5), false), (Epoch(10), true), (LOCAL_EPOCH, true)] {
        let (fabric, mut standby, shared) = with_standby(&Arc::default()).await;
        relay_epoch(&shared, 9);
        push(&mut standby, 0..5);
        fabric.inner.registry.notify(Promoted { path: cam(), epoch });
        if takes_over {
            until(|| shared.active().is_some()).await;
        } else {
            tokio::time::sleep(CLAIM_DELAY).await;
            assert!(shared.active().is_none());
        }
        // Otherwise the path would count as busy, and never fail over or close.
        until(|| shared.pending.load(Ordering::Acquire) == 0).await;
    }
}

/// Relays epoch 9 during a promotion to epoch 5. The registry reads the policy before it tells the path's actor.
#[derive(Default)]
struct OvertakingPolicy(OnceLock<Arc<PathShared>>);

impl Policy for OvertakingPolicy {
    fn path(&self, path: &PathName) -> Option<PathPolicy> {
        if let Some(shared) = self.0.get().filter(|shared| shared.stream.epoch() == Epoch(5)) {
            relay_epoch(shared, 9);
        }
        UniformPolicy::default().path(path)
    }
}

#[actix::test]
async fn overtaken_promotion_is_ignored() {
    let ownership = Arc::new(SlowOwnershipClient { owned: OwnedBy::Other.into(), ..Default::default() });
    let policy = Arc::new(OvertakingPolicy::default());
    let fabric = fabric_with_policy(ownership, policy.clone());
    let mut standby = fabric.publish_as(cam(), info("s"), tracks(), NonZeroU8::new(1)).await.unwrap();
    let shared = policy.0.get_or_init(|| fabric.inner.directory.find(&cam()).unwrap());
    push(&mut standby, 0..5);
    fabric.inner.registry.notify(Promoted { path: cam(), epoch: Epoch(5) });
    until(|| shared.stream.epoch() == Epoch(9)).await;
    tokio::time::sleep(CLAIM_DELAY).await;
    until(|| shared.pending.load(Ordering::Acquire) == 0).await;
    assert!(shared.active().is_none());
}

#[actix::test]
async fn outdated_claim_does_not_publish() {
    for (epoch, is_current) in [(5, false), (10, true)] {
        for rank in [None, NonZeroU8::new(2)] {
            let ownership = Arc::new(SlowOwnershipClient { epoch: epoch.into(), ..Default::default() });
            let (fabric, _standby, shared) = with_standby(&ownership).await;
            relay_epoch(&shared, 9);
            *ownership.owned.lock() = OwnedBy::Nobody;
            let published = fabric.publish_as(cam(), info("p"), tracks(), rank).await;
            assert_eq!(published.is_ok(), is_current || rank.is_some(), "epoch {epoch}, rank {rank:?}");
            assert_eq!(shared.active().is_some(), is_current, "epoch {epoch}, rank {rank:?}");
        }
    }
}

#[actix::test]
async fn source_lost_during_claim_is_not_pulled() {
    for is_lost in [false, true] {
        let ownership = Arc::new(SlowOwnershipClient::default());
        ownership.loses_next_claim.store(is_lost, Ordering::Relaxed);
        let source = Some(PulledSource { kind: "test", url: String::new(), exclusive: false });
        let policy = Arc::new(UniformPolicy { source, ..Default::default() });
        let fabric = fabric_with_policy(ownership.clone(), policy);
        fabric.inner.registry.notify(SourceDemand { path: cam(), is_delegated: false });
        until(|| ownership.epoch.load(Ordering::Relaxed) > 0).await;
        until(|| fabric.assignments().borrow().is_empty() == is_lost).await;
    }
}

#[actix::test]
async fn move_ends_when_the_source_is_assigned_otherwise() {
    use crate::membership::OwnershipEvents as _;
    let source = Some(PulledSource { kind: "test", url: String::new(), exclusive: false });
    let fabric = fabric_with_policy(Arc::default(), Arc::new(UniformPolicy { source, ..Default::default() }));
    assert!(fabric.take_source(&cam()));
    until(|| fabric.is_assigned(&cam())).await;
    assert!(fabric.inner.assigned(&cam(), Epoch(5)));
    fabric.inner.registry.notify(CancelTake { path: cam() });
    // The registry handles its messages in order.
    let _source = fabric.demand(cam(), info("r")).await;
    assert!(fabric.is_assigned(&cam()));
}

#[actix::test]
async fn late_assignment_keeps_published_path() {
    use crate::membership::OwnershipEvents as _;
    let fabric = fabric_of(Arc::new(SlowOwnershipClient::default()));
    assert!(!fabric.inner.assigned(&cam(), Epoch(0)));
    let _publication = fabric.publish(cam(), info("p"), tracks()).await.unwrap();
    assert!(fabric.inner.assigned(&cam(), Epoch(0)));
}

#[actix::test]
async fn replaced_publisher_leaves_although_the_loss_is_reported_late() {
    use crate::membership::OwnershipEvents as _;
    let ownership = Arc::new(SlowOwnershipClient::default());
    let fabric = fabric_of(ownership.clone());
    let _publication = fabric.publish(cam(), info("p"), tracks()).await.unwrap();
    let publisher = fabric.inner.directory.find(&cam()).unwrap().active().unwrap();
    *ownership.owned.lock() = OwnedBy::Other;
    until(|| ownership.unreported_losses.load(Ordering::Relaxed) > 1).await;
    fabric.inner.lost(&cam(), Epoch(1), Some(NodeId(2)));
    assert_eq!(publisher.ended.get(), Some(&EndReason::Replaced));
}

#[actix::test]
async fn publisher_that_leaves_during_its_demotion_is_removed() {
    let fabric = fabric_of(Arc::new(SlowOwnershipClient::default()));
    let publication = fabric.publish(cam(), info("p"), tracks()).await.unwrap();
    let shared = fabric.inner.directory.find(&cam()).unwrap();
    // These are the two steps of a demotion.
    let slot = shared.publisher.lock().take().unwrap();
    drop(publication);
    shared.standbys.lock().push(slot);
    until(|| fabric.occupants().publishers == 0).await;
}
