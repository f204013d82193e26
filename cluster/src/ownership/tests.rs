//! Tests each rule of the state machine in isolation.

use weft_proto::id::{Epoch, PathName};

use super::*;

mod config_items;
mod fleet;
pub(crate) mod pool;
mod properties;
pub(crate) mod sites;

const A: NodeId = NodeId(1);
const B: NodeId = NodeId(2);
const C: NodeId = NodeId(3);

fn cam() -> PathName {
    PathName::new("cam").unwrap()
}

fn id(node: NodeId, number: u64) -> ClaimId {
    ClaimId { node, incarnation: 1, number }
}

fn claim(id: ClaimId, take_over: bool) -> Entry {
    Entry::Claim { id, path: cam(), kind: PublisherKind::Pushed, now_micros: 7, take_over }
}

fn up(node: NodeId, incarnation: u64) -> Entry {
    Entry::NodeUp { node, incarnation, facts: MemberInfo::default() }
}

/// Applies entries in sequence, starting at index 1.
#[derive(Default)]
struct TestLog {
    state: State,
    index: u64,
}

impl TestLog {
    /// Creates three nodes that have each started once, with an epoch base of 1000.
    fn of_three() -> Self {
        let mut log = Self::default();
        log.apply(&Entry::RaiseBase { base: 1000 });
        for node in [A, B, C] {
            assert_eq!(
                log.apply(&Entry::Join { node, facts: MemberInfo::default(), token: None }),
                EntryResponse::Done
            );
            assert_eq!(log.apply(&up(node, 1)), EntryResponse::Done);
        }
        log
    }

    fn apply(&mut self, entry: &Entry) -> EntryResponse {
        self.index += 1;
        self.state.apply(self.index, entry)
    }

    fn owner(&self) -> Option<NodeId> {
        self.state.paths().get(&cam())?.owner_node()
    }

    fn epoch(&self) -> Epoch {
        self.state.paths().get(&cam()).unwrap().epoch
    }
}

fn refused(refusal: EntryRefusal) -> EntryResponse {
    EntryResponse::Refused(refusal)
}

#[test]
fn repeated_claim_is_granted_once() {
    let mut log = TestLog::of_three();
    let granted = log.apply(&claim(id(A, 1), false));
    assert_eq!(granted, EntryResponse::Owned(Epoch(1008)));
    assert_eq!(log.apply(&claim(id(A, 1), false)), granted);
    assert_eq!(log.apply(&claim(id(B, 1), true)), EntryResponse::Owned(Epoch(1010)));
    // A late duplicate returns the original result but does not take the path back.
    assert_eq!(log.apply(&claim(id(A, 1), true)), granted);
    assert_eq!((log.owner(), log.epoch()), (Some(B), Epoch(1010)));
}

#[test]
fn refused_claim_id_stays_refused() {
    let mut log = TestLog::of_three();
    log.apply(&claim(id(A, 1), false));
    assert_eq!(log.apply(&claim(id(B, 1), false)), refused(EntryRefusal::Owned(A)));
    log.apply(&Entry::Release { path: cam(), epoch: log.epoch() });
    assert_eq!(log.apply(&claim(id(B, 1), false)), refused(EntryRefusal::Owned(A)));
    assert!(matches!(log.apply(&claim(id(B, 2), false)), EntryResponse::Owned(_)));
}

#[test]
fn restart_releases_owned_paths() {
    let mut log = TestLog::of_three();
    log.apply(&claim(id(A, 1), false));
    assert_eq!(log.apply(&up(A, 1)), refused(EntryRefusal::OtherIncarnation));
    assert_eq!(log.owner(), Some(A));
    assert_eq!(log.apply(&up(A, 2)), EntryResponse::Done);
    assert_eq!(log.owner(), None);
    assert_eq!(log.apply(&claim(id(A, 2), false)), refused(EntryRefusal::OtherIncarnation));
    let again = ClaimId { node: A, incarnation: 2, number: 1 };
    assert!(matches!(log.apply(&claim(again, false)), EntryResponse::Owned(_)));
}

#[test]
fn origin_survives_owner_changes() {
    let mut log = TestLog::of_three();
    let at =
        |id, now_micros| Entry::Claim { id, path: cam(), kind: PublisherKind::Pushed, now_micros, take_over: false };
    log.apply(&at(id(A, 1), 100));
    let epoch = log.epoch();
    assert_eq!(log.apply(&Entry::Forget { path: cam(), epoch }), refused(EntryRefusal::OtherEpoch), "still owned");
    log.apply(&Entry::Release { path: cam(), epoch });
    log.apply(&at(id(B, 1), 900));
    assert_eq!(log.state.paths().get(&cam()).unwrap().born_micros, 100);
    assert_eq!(log.apply(&Entry::Release { path: cam(), epoch }), refused(EntryRefusal::OtherEpoch), "stale release");
    let epoch = log.epoch();
    log.apply(&Entry::Release { path: cam(), epoch });
    assert_eq!(log.apply(&Entry::Forget { path: cam(), epoch }), EntryResponse::Done);
    assert_eq!(log.state.paths().get(&cam()), None);
}

#[test]
fn node_down_moves_paths_as_planned() {
    let mut log = TestLog::of_three();
    log.apply(&claim(id(A, 1), false));
    let epoch = log.epoch();
    let to_b = PathMove { path: cam(), epoch, to: B, claim: id(B, ClaimId::PLANNED) };
    let down = Entry::NodeDown { node: A, incarnation: 1, plan: vec![to_b] };
    assert_eq!(log.apply(&down), EntryResponse::Done);
    assert_eq!(log.owner(), Some(B));
    assert!(log.epoch() > epoch);
    assert_eq!(log.apply(&down), refused(EntryRefusal::NotServing), "already down");
    assert_eq!(log.apply(&claim(id(A, 2), true)), refused(EntryRefusal::NotServing), "claim from a dead node");
}

#[test]
fn stale_plan_moves_nothing() {
    for wrong in 0..2 {
        let mut log = TestLog::of_three();
        log.apply(&claim(id(A, 1), false));
        let seen = if wrong == 0 { Epoch(5) } else { log.epoch() };
        if wrong == 1 {
            log.apply(&Entry::NodeDown { node: B, incarnation: 1, plan: Vec::new() });
        }
        let plan = vec![PathMove { path: cam(), epoch: seen, to: B, claim: id(B, ClaimId::PLANNED) }];
        assert_eq!(log.apply(&Entry::NodeDown { node: A, incarnation: 1, plan }), EntryResponse::Done);
        assert_eq!(log.owner(), None);
    }
}

#[test]
fn late_node_down_spares_new_incarnation() {
    let mut log = TestLog::of_three();
    log.apply(&up(A, 2));
    log.apply(&claim(ClaimId { node: A, incarnation: 2, number: 1 }, false));
    let late = Entry::NodeDown { node: A, incarnation: 1, plan: Vec::new() };
    assert_eq!(log.apply(&late), refused(EntryRefusal::OtherIncarnation));
    assert_eq!(log.owner(), Some(A));
}

#[test]
fn promotion_requires_current_epoch() {
    let mut log = TestLog::of_three();
    log.apply(&claim(id(A, 1), false));
    let epoch = log.epoch();
    let wait = |id, rank| Entry::AddStandby { id, path: cam(), rank };
    assert_eq!(log.apply(&wait(id(A, 2), 0)), refused(EntryRefusal::Owned(A)), "owner as standby");
    assert_eq!(log.apply(&wait(id(C, 1), 5)), EntryResponse::Done);
    assert_eq!(log.apply(&wait(id(B, 1), 1)), EntryResponse::Done);
    let standbys = |log: &TestLog| {
        log.state.paths().get(&cam()).unwrap().standbys.iter().map(|standby| standby.claim.node).collect::<Vec<_>>()
    };
    assert_eq!(standbys(&log), [B, C]);
    let promote = Entry::Promote { path: cam(), epoch, id: id(B, 1) };
    let granted = log.apply(&promote);
    assert!(matches!(granted, EntryResponse::Owned(_)));
    assert_eq!((log.owner(), standbys(&log)), (Some(B), vec![C]));
    assert_eq!(log.apply(&promote), granted, "promotion is idempotent");
    let stale = Entry::Promote { path: cam(), epoch, id: id(C, 1) };
    assert_eq!(log.apply(&stale), refused(EntryRefusal::OtherEpoch));
    assert_eq!(log.owner(), Some(B));
}

#[test]
fn draining_node_gets_no_new_paths() {
    let mut log = TestLog::of_three();
    log.apply(&claim(id(A, 1), false));
    log.apply(&Entry::Drain { node: A, incarnation: 1, drained: true });
    assert_eq!(log.owner(), Some(A));
    assert_eq!(log.apply(&claim(id(A, 2), true)), refused(EntryRefusal::NotServing));
    log.apply(&Entry::Drain { node: A, incarnation: 1, drained: false });
    assert!(matches!(log.apply(&claim(id(A, 3), true)), EntryResponse::Owned(_)));
}

#[test]
fn token_is_single_use_and_expires() {
    let mut log = TestLog::of_three();
    let hash = TokenHash([7; 32]);
    let join = |node, now_micros| {
        let token = Some(PresentedToken { hash, request: [node as u8; 32], now_micros });
        Entry::Join { node: NodeId(node), facts: MemberInfo::default(), token }
    };
    assert_eq!(log.apply(&join(9, 50)), refused(EntryRefusal::BadToken));
    log.apply(&Entry::AddToken { hash, expires_micros: 100 });
    assert_eq!(log.apply(&join(9, 100)), refused(EntryRefusal::BadToken), "expired");
    assert_eq!(log.apply(&join(1, 50)), refused(EntryRefusal::IdUsed), "the token is still good");
    assert_eq!(log.apply(&join(9, 50)), EntryResponse::Done);
    assert_eq!(log.apply(&join(10, 50)), refused(EntryRefusal::BadToken), "used");
    log.apply(&Entry::Remove { node: NodeId(9) });
    assert_eq!(
        log.apply(&Entry::Join { node: NodeId(9), facts: MemberInfo::default(), token: None }),
        refused(EntryRefusal::IdUsed)
    );
}

#[test]
fn join_retry_requires_same_node_and_key() {
    let mut log = TestLog::of_three();
    let hash = TokenHash([7; 32]);
    let join = |node, request, now_micros| {
        let token = Some(PresentedToken { hash, request: [request; 32], now_micros });
        Entry::Join { node: NodeId(node), facts: MemberInfo::default(), token }
    };
    log.apply(&Entry::AddToken { hash, expires_micros: 100 });
    assert_eq!(log.apply(&join(7, 1, 50)), EntryResponse::Done);
    let before = log.state.clone();
    assert_eq!(log.apply(&join(7, 1, 60)), EntryResponse::Done, "retry");
    assert_eq!(log.apply(&join(8, 1, 60)), refused(EntryRefusal::BadToken), "another node");
    assert_eq!(log.apply(&join(7, 2, 60)), refused(EntryRefusal::BadToken), "another key");
    assert_eq!(log.apply(&join(7, 1, 100)), refused(EntryRefusal::BadToken), "too late");
    assert!(log.state == before, "retries must not change the state");
    // Once the node is up it has its identity files, so any further request comes from someone else.
    log.apply(&up(NodeId(7), 1));
    assert_eq!(log.apply(&join(7, 1, 61)), refused(EntryRefusal::BadToken));
}

#[test]
fn raising_level_requires_all_members() {
    let mut log = TestLog::of_three();
    assert_eq!(log.apply(&Entry::RaiseLevel { level: 1 }), refused(EntryRefusal::BadLevel));
    for node in [A, B, C] {
        let facts = MemberInfo { level: 1, ..MemberInfo::default() };
        log.apply(&Entry::NodeUp { node, incarnation: 2, facts });
    }
    assert_eq!(log.apply(&Entry::RaiseLevel { level: 1 }), EntryResponse::Done);
    let old = Entry::Join { node: NodeId(9), facts: MemberInfo::default(), token: None };
    assert_eq!(log.apply(&old), refused(EntryRefusal::BadLevel), "an old release cannot join");
    let older = Entry::NodeUp { node: A, incarnation: 3, facts: MemberInfo::default() };
    assert_eq!(log.apply(&older), refused(EntryRefusal::TooOld), "an old release cannot restart");
}

#[test]
fn configure_requires_current_revision() {
    let mut log = TestLog::of_three();
    let write = |expected, text: &str| Entry::Configure { expected, document: text.into() };
    assert_eq!(log.apply(&write(0, "one")), EntryResponse::Revision(8));
    assert_eq!(log.apply(&write(0, "other")), refused(EntryRefusal::OtherRevision(8)));
    assert_eq!(log.apply(&write(8, "two")), EntryResponse::Revision(10));
    assert_eq!(log.state.configuration(), Some((10, "two")));
    assert_eq!(log.state.revisions().collect::<Vec<_>>(), [(8, "one"), (10, "two")]);
    // A restore restarts the log, but revisions keep increasing.
    log.index = 0;
    assert_eq!(log.apply(&write(10, "three")), EntryResponse::Revision(11));
}

#[test]
fn restore_never_reuses_epochs() {
    let mut log = TestLog::of_three();
    log.apply(&claim(id(A, 1), false));
    let before = log.epoch();
    // The log restarts, so only the base keeps epochs increasing.
    log.index = 0;
    log.apply(&Entry::RaiseBase { base: before.0 + 1 });
    log.apply(&claim(id(B, 1), true));
    assert!(log.epoch() > before);
    log.apply(&Entry::RaiseBase { base: 5 });
    log.apply(&claim(id(B, 2), true));
    assert!(log.epoch().0 > before.0 + 1, "the base never decreases");
}
