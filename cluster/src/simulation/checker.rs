//! Observes a run and records invariant violations.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::Instant;
use weft_proto::id::{Epoch, PathName};

use super::sites::{EDGE, site_source};
use crate::ownership::{ClaimId, Entry, EntryResponse, NodeId, PresentedToken, State, TokenHash};
use crate::raft::Observer;

/// Event counts, used to verify that the runs exercise every scenario.
pub(super) type Coverage = BTreeMap<&'static str, u64>;

#[expect(clippy::print_stderr, reason = "verbose output for a single seed")]
fn verbose(line: &str) {
    eprintln!("{line}");
}

/// A response that a client received.
enum ClientResponse {
    Answer(Box<Entry>, EntryResponse),
    Owner(NodeId, PathName),
}

/// The recorded history of a run. Clones share state.
#[derive(Clone)]
pub(super) struct Checker {
    inner: Arc<Mutex<Inner>>,
    start: Instant,
    verbose: bool,
}

#[derive(Default)]
struct Inner {
    violations: Vec<String>,
    coverage: Coverage,
    hash: u64,
    events: u64,
    base: u64,
    /// The entry and result at each index, from the first node that applied it.
    log: BTreeMap<u64, (Entry, EntryResponse)>,
    owners: BTreeMap<PathName, (Epoch, Option<ClaimId>)>,
    /// The epochs that a recovery has brought back. They may be old, but have no owner.
    forgiven: BTreeMap<PathName, Epoch>,
    granted: BTreeMap<ClaimId, Epoch>,
    incarnations: BTreeMap<NodeId, u64>,
    /// The node and request that each token admitted.
    let_in: BTreeMap<TokenHash, (NodeId, [u8; 32])>,
    /// The responses that clients received.
    acknowledged: Vec<(u64, ClientResponse)>,
    /// The highest index acknowledged to any client.
    acked_index: u64,
    /// The highest epoch each reader has accepted, by process and path.
    taken: BTreeMap<(u64, PathName), Epoch>,
}

impl Checker {
    pub(super) fn new(verbose: bool) -> Self {
        Self { inner: Arc::default(), start: Instant::now(), verbose }
    }

    /// Records an event.
    pub(super) fn event(&self, what: impl Display) {
        let line = format!("{:>9} {what}", self.start.elapsed().as_micros());
        if self.verbose {
            verbose(&line);
        }
        let mut inner = self.inner.lock();
        inner.events += 1;
        let hash = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
        inner.hash = line.bytes().fold(inner.hash ^ 0xcbf2_9ce4_8422_2325, hash);
    }

    pub(super) fn count(&self, what: &'static str) {
        *self.inner.lock().coverage.entry(what).or_default() += 1;
    }

    pub(super) fn violation(&self, what: impl Display) {
        self.event(format_args!("VIOLATION {what}"));
        self.inner.lock().violations.push(what.to_string());
    }

    pub(super) fn violations(&self) -> Vec<String> {
        self.inner.lock().violations.clone()
    }

    pub(super) fn coverage(&self) -> Coverage {
        self.inner.lock().coverage.clone()
    }

    /// Identifies the run. Equal fingerprints mean identical runs.
    pub(super) fn fingerprint(&self) -> (u64, u64) {
        let inner = self.inner.lock();
        (inner.hash, inner.events)
    }

    /// The highest acknowledged index. Later requests must observe it.
    pub(super) fn acked_index(&self) -> u64 {
        self.inner.lock().acked_index
    }

    /// Records the response to a request that was sent when `acked_index` was the highest index.
    pub(super) fn answered(&self, acked_index: u64, index: u64, entry: Entry, answer: EntryResponse) {
        let what = entry.to_string();
        self.told(acked_index, index, &what, ClientResponse::Answer(Box::new(entry), answer));
    }

    /// A client was told that its node owns a path.
    pub(super) fn owns(&self, acked_index: u64, node: NodeId, path: &PathName, epoch: Epoch) {
        // A claim takes effect at the index where it was granted, possibly by an earlier attempt.
        let index = epoch.0 - self.inner.lock().base;
        self.told(acked_index, index, &format!("the claim on {path}"), ClientResponse::Owner(node, path.clone()));
    }

    fn told(&self, acked_index: u64, index: u64, what: &str, told: ClientResponse) {
        let mut inner = self.inner.lock();
        inner.acked_index = inner.acked_index.max(index);
        inner.acknowledged.push((index, told));
        drop(inner);
        if index <= acked_index {
            self.violation(format_args!("{what} took effect at {index}, but {acked_index} was already acknowledged"));
        }
    }

    /// Records a read at `applied` that started when `acked_index` was the highest index.
    pub(super) fn has_read(&self, acked_index: u64, applied: u64) {
        self.count("reads");
        if applied < acked_index {
            self.violation(format_args!("a read saw {applied} although {acked_index} had been acknowledged"));
        }
    }

    /// Records that a reader accepted a frame.
    pub(super) fn taken(&self, process: u64, path: &PathName, epoch: Epoch) {
        self.count("frames");
        let before = self.inner.lock().taken.insert((process, path.clone()), epoch);
        if let Some(before) = before.filter(|before| *before > epoch) {
            self.violation(format_args!("{path}: a reader took {epoch:?} after {before:?}"));
        }
    }

    /// Starts over with the log of a forced recovery, which may have lost entries. Epochs must still rise.
    pub(super) fn recovered(&self, state: &State) {
        self.nothing_is_lost();
        let mut inner = self.inner.lock();
        (inner.base, inner.acked_index) = (state.base(), 0);
        inner.incarnations = state.members().iter().map(|(node, member)| (node, member.incarnation)).collect();
        inner.log.clear();
        inner.acknowledged.clear();
        for (path, record) in state.paths().iter() {
            inner.forgiven.insert(path.clone(), record.epoch);
        }
    }

    /// Checks that every acknowledged entry is in the final log.
    pub(super) fn nothing_is_lost(&self) {
        let lost: Vec<String> = {
            let inner = self.inner.lock();
            let is_there = |(index, told): &&(u64, ClientResponse)| match (inner.log.get(index), told) {
                (Some((agreed, given)), ClientResponse::Answer(entry, answer)) => *agreed == **entry && given == answer,
                (Some((Entry::Claim { id, path, .. }, EntryResponse::Owned(_))), ClientResponse::Owner(node, told)) => {
                    id.node == *node && path == told
                }
                _ => false,
            };
            let lost = inner.acknowledged.iter().filter(|told| !is_there(told));
            lost.map(|(index, told)| match told {
                ClientResponse::Answer(entry, _) => format!("{entry} at {index}"),
                ClientResponse::Owner(node, path) => format!("{path} of {node} at {index}"),
            })
            .collect()
        };
        for entry in lost {
            self.violation(format_args!("acknowledged and lost: {entry}"));
        }
    }

    fn applied(&self, node: NodeId, index: u64, entry: &Entry, answer: EntryResponse, state: &State) {
        let known = self.inner.lock().log.get(&index).cloned();
        match known {
            Some((agreed, given)) if agreed == *entry && given == answer => {}
            Some((agreed, given)) => {
                self.violation(format_args!("{index}: {node} has {entry} ({answer}), another has {agreed} ({given})"));
            }
            None => self.first(node, index, entry, answer, state),
        }
    }

    /// Checks the invariants the first time any node applies an entry.
    fn first(&self, node: NodeId, index: u64, entry: &Entry, answer: EntryResponse, state: &State) {
        self.event(format_args!("{index} {entry}: {answer}"));
        let mut broken = Vec::new();
        let mut inner = self.inner.lock();
        if inner.log.last_key_value().is_some_and(|(last, _)| index < *last) {
            broken.push(format!("{index} is applied first after later ones, by {node}"));
        }
        inner.log.insert(index, (entry.clone(), answer));
        if let (Entry::NodeDown { node, incarnation, .. }, EntryResponse::Done) = (entry, answer)
            && inner.incarnations.get(node) != Some(incarnation)
        {
            broken.push(format!("{node}.{incarnation} went down although another process is up"));
        }
        if let Entry::Join { node, token: Some(PresentedToken { hash, request, .. }), .. } = entry {
            let known = inner.let_in.get(hash).copied();
            let is_up = inner.incarnations.contains_key(node);
            match (known, answer) {
                (None, EntryResponse::Done) => drop(inner.let_in.insert(*hash, (*node, *request))),
                (Some(known), EntryResponse::Done) if known != (*node, *request) => {
                    broken.push(format!("a token let in {known:?}, and then {node}"));
                }
                (Some(_), EntryResponse::Done) => *inner.coverage.entry("join responses repeated").or_default() += 1,
                (Some(known), _) if known == (*node, *request) && !is_up => {
                    broken.push(format!("{node} was let in, and then refused: {answer}"));
                }
                _ => {}
            }
        }
        match entry {
            Entry::NodeUp { node, incarnation, .. } if answer == EntryResponse::Done => {
                inner.incarnations.insert(*node, *incarnation);
            }
            Entry::RaiseBase { base } => inner.base = inner.base.max(*base),
            _ => {}
        }
        for (path, ownership) in state.paths().iter() {
            let owner = ownership.owner.map(|owner| owner.claim);
            if owner.is_none() && inner.forgiven.get(path) == Some(&ownership.epoch) {
                continue;
            }
            let before = inner.owners.insert(path.clone(), (ownership.epoch, owner));
            let changed = before.is_none_or(|(epoch, was)| epoch != ownership.epoch || owner.is_some() && was != owner);
            if !changed {
                continue;
            }
            let is_misplaced =
                |node| if *path == site_source() { node != EDGE } else { node == EDGE && sources().contains(path) };
            if let Some(claim) = owner.filter(|claim| is_misplaced(claim.node) || claim.node.is_pool()) {
                broken.push(format!("{path} was given to {}", claim.node));
            }
            if before.is_some_and(|(epoch, _)| ownership.epoch <= epoch) {
                broken.push(format!("{path}: epoch {:?} after {:?}", ownership.epoch, before));
            }
            if let Some(claim) = owner
                && inner.granted.insert(claim, ownership.epoch).is_some()
            {
                broken.push(format!("{claim} was granted twice"));
            }
        }
        // Keep the records of forgotten paths: a path that returns must still get a higher epoch.
        drop(inner);
        broken.into_iter().for_each(|what| self.violation(what));
        self.note(entry, answer);
    }

    fn note(&self, entry: &Entry, answer: EntryResponse) {
        let name = match (entry, answer) {
            (Entry::Claim { .. }, EntryResponse::Owned(_)) => "claims granted",
            (Entry::Claim { .. }, _) => "claims refused",
            (Entry::NodeDown { .. }, EntryResponse::Done) => "deaths",
            (Entry::NodeDown { .. }, _) => "deaths refused",
            (Entry::NodeUp { incarnation: 2.., .. }, EntryResponse::Done) => "rejoins",
            (Entry::Release { .. }, EntryResponse::Done) => "releases",
            (Entry::Promote { .. }, EntryResponse::Owned(_)) => "promotions",
            (Entry::Remove { .. }, EntryResponse::Done) => "removals",
            (_, EntryResponse::Revision(_)) => "configurations",
            _ => return,
        };
        self.count(name);
        if let (Entry::NodeDown { plan, .. }, EntryResponse::Done) = (entry, answer)
            && !plan.is_empty()
        {
            self.count("deaths with a plan");
        }
    }

    /// Returns the observer for one node.
    pub(super) fn observer(&self, node: NodeId) -> Arc<dyn Observer> {
        Arc::new(CheckerObserver { node, checker: self.clone() })
    }
}

struct CheckerObserver {
    node: NodeId,
    checker: Checker,
}

impl Observer for CheckerObserver {
    fn applied(&self, index: u64, entry: &Entry, answer: EntryResponse, state: &State) {
        self.checker.applied(self.node, index, entry, answer, state);
    }

    fn installed(&self, _: &State) {
        self.checker.count("snapshots installed");
    }
}

/// The paths that clients compete for.
pub(super) fn paths() -> Vec<PathName> {
    (0..4).filter_map(|n| PathName::new(&format!("p{n}")).ok()).collect()
}

/// The paths with always-on sources. Clients do not use them.
pub(super) fn sources() -> Vec<PathName> {
    (0..2).filter_map(|n| PathName::new(&format!("source{n}")).ok()).collect()
}
