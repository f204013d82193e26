//! The leader's background duties: declaring nodes down, promoting standbys and maintaining the voter set. Computes
//! actions from the current state and performs no I/O.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use weft_proto::id::{Epoch, PathName};
use weft_proto::time::Now;
use weft_proto::wire::control::PathGrant;
use weft_proto::wire::levels;

use super::candidates::voter_candidates;
use super::placer::SourcePlacer;
use super::successors::replaced;
use super::voters::{MembershipChange, VoterPlanner};
use crate::fitness::Task;
use crate::liveness::PeerHealth;
use crate::membership::health::heartbeats::Heartbeats;
use crate::membership::paths::source_rules::SourceRules;
use crate::ownership::{ClaimId, Entry, MemberState, NodeId, PathMove, PublisherKind, State};
use crate::raft::RaftStatus;
use crate::topology::Topology;

/// An action for the leader to perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LeaderAction {
    /// Propose this entry.
    Propose(Entry),
    /// Change the Raft membership.
    Change(MembershipChange),
}

/// Tracks how long nodes have been down under this leader and how long paths have been unowned.
#[derive(Clone, Debug)]
pub(crate) struct LeaderTasks {
    replace_after: Duration,
    down_since: BTreeMap<NodeId, Now>,
    /// Unowned paths and when they became idle.
    idle: BTreeMap<PathName, (Epoch, Now)>,
    /// Idle paths that are due to be forgotten.
    forgotten: VecDeque<(PathName, Epoch)>,
    /// When idle paths were last scanned.
    last_scan: Option<Now>,
    /// Counts the claims this node has made on behalf of others.
    planned: u32,
    /// Assigns unowned sources to nodes.
    placer: SourcePlacer,
    /// The nodes that are being removed.
    leaving: BTreeSet<NodeId>,
    /// The link map, without which every node counts as reachable.
    topology: Option<Topology>,
    #[cfg(debug_assertions)]
    rehearsed: Option<Now>,
}

/// How long an unowned path keeps its birth time. Its publisher may return within this time, and readers do not wait
/// longer.
const FORGET_AFTER: Duration = Duration::from_secs(60);

/// How often to scan for unowned paths. Scanning 100,000 paths takes 20 ms.
const IDLE_SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// The most paths forgotten per tick, because claims queue behind these entries.
const FORGET_BATCH: usize = 16;

impl LeaderTasks {
    /// Creates the state for a node that is not yet the leader.
    pub(crate) fn new(replace_after: Duration) -> Self {
        Self {
            replace_after,
            down_since: BTreeMap::new(),
            idle: BTreeMap::new(),
            forgotten: VecDeque::new(),
            last_scan: None,
            planned: 0,
            placer: SourcePlacer::new(),
            leaving: BTreeSet::new(),
            topology: None,
            #[cfg(debug_assertions)]
            rehearsed: None,
        }
    }

    /// Makes placement follow the paths' rules, and the choice of voters the link map.
    pub(crate) fn constrained_by(mut self, rules: SourceRules, topology: Topology) -> Self {
        self.placer.rules = rules;
        self.topology = Some(topology);
        self
    }

    /// Notes which nodes must get no vote, and which no work. Called on every tick on every node.
    pub(crate) fn review_followers(
        &mut self,
        state: &State,
        raft_status: &RaftStatus,
        leaving: BTreeSet<NodeId>,
        allowance: Duration,
        now: Now,
    ) {
        self.leaving = leaving;
        self.placer.stragglers.update(state, raft_status, &self.placer.rules.fitness, allowance, now);
    }

    /// Returns the actions that are due. Called on every tick on every node; followers get none.
    pub(crate) fn actions(
        &mut self,
        state: &State,
        raft_status: &RaftStatus,
        heartbeats: &Heartbeats,
        now: Now,
        wall_micros: i64,
    ) -> Vec<LeaderAction> {
        // Followers track idle time too. With frequent elections, no leader would last long enough to forget a path.
        let is_scan_due = self.last_scan.is_none_or(|last_scan| now.since(last_scan) >= IDLE_SCAN_INTERVAL);
        if is_scan_due {
            self.last_scan = Some(now);
            self.scan_idle(state, now);
        }
        if !raft_status.leads {
            self.down_since.clear();
            return Vec::new();
        }
        self.note_down(state, raft_status, now);
        let mut actions: Vec<LeaderAction> = base(state, wall_micros).into_iter().collect();
        actions.extend(self.deaths(state, raft_status, heartbeats, now));
        actions.extend(replaced(state).map(LeaderAction::Propose));
        actions.extend(self.placer.stragglers.withdrawals(state, raft_status).into_iter().map(LeaderAction::Propose));
        actions.extend(self.forget());
        actions.extend(unusable_standbys(state));
        actions.extend(is_scan_due.then(|| paths_beyond_scope(state)).into_iter().flatten());
        actions.extend(self.level(state));
        #[cfg(debug_assertions)]
        actions.extend(self.rehearse(state, raft_status.term, now));
        let mut replicated = match &self.topology {
            Some(topology) => voter_candidates(state, raft_status, &topology.read()),
            None => raft_status.replicated.iter().filter_map(|(node, at)| Some((*node, (*at)?))).collect(),
        };
        replicated.retain(|node, _| !self.leaving.contains(node) && !self.is_straggler(*node));
        let planner = VoterPlanner {
            state,
            voters: &raft_status.voters,
            changing_to: raft_status.changing_to.as_ref(),
            learners: &raft_status.learners,
            replicated: &replicated,
            last: raft_status.last.unwrap_or(0),
            down_since: &self.down_since,
            replace_after: self.replace_after,
        };
        actions.extend(planner.next_change(now).map(LeaderAction::Change));
        actions
    }

    /// Assigns unowned sources to nodes. Called on every tick and when the set of sources changes.
    pub(crate) fn place_sources(
        &mut self,
        state: &State,
        raft_status: &RaftStatus,
        wanted: &[PathName],
        now: Now,
        wall_micros: i64,
    ) -> Vec<LeaderAction> {
        let placed = self.placer.place(state, raft_status, wanted, now);
        let entry = |(path, node, incarnation): (PathName, NodeId, u64)| {
            let id = self.claim_for(node, incarnation, raft_status.term);
            let claim =
                Entry::Claim { id, path, kind: PublisherKind::Pulled, now_micros: wall_micros, take_over: false };
            LeaderAction::Propose(claim)
        };
        placed.into_iter().map(entry).collect()
    }

    /// Returns the grants that their nodes should be told of now. Followers get none.
    pub(crate) fn unacknowledged_grants(&self, state: &State, raft_status: &RaftStatus, now: Now) -> Vec<PathGrant> {
        if raft_status.leads { self.placer.stragglers.grants(state, raft_status, now) } else { Vec::new() }
    }

    /// Records that a node serves a grant that its log lacks.
    pub(crate) fn note_serving(&mut self, claim: ClaimId, now: Now) {
        self.placer.stragglers.note_serving(claim, now);
    }

    fn is_straggler(&self, node: NodeId) -> bool {
        self.placer.stragglers.nodes().contains(&node)
    }

    fn can_take_over(&self, state: &State, node: NodeId) -> bool {
        self.placer.rules.fitness.is_fit(state, node, Task::Own) && !self.is_straggler(node)
    }

    /// Creates a claim id on behalf of another node. It is unique because each term has one leader.
    fn claim_for(&mut self, node: NodeId, incarnation: u64, term: u64) -> ClaimId {
        let number = ClaimId::PLANNED | (term & 0x7fff_ffff) << 32 | u64::from(self.planned);
        self.planned = self.planned.wrapping_add(1);
        ClaimId { node, incarnation, number }
    }

    /// Initial voters that never joined count as down.
    fn note_down(&mut self, state: &State, raft_status: &RaftStatus, now: Now) {
        let members = state.members();
        let is_down = |node| match members.get(node) {
            Some(member) => member.state == MemberState::Down,
            None => raft_status.voters.contains(&node) && !members.was_removed(node),
        };
        self.down_since.retain(|node, _| is_down(*node));
        let all = members.iter().map(|(node, _)| node).chain(raft_status.voters.iter().copied());
        for node in all.filter(|node| is_down(*node)) {
            self.down_since.entry(node).or_insert(now);
        }
    }

    fn deaths(
        &mut self,
        state: &State,
        raft_status: &RaftStatus,
        heartbeats: &Heartbeats,
        now: Now,
    ) -> Vec<LeaderAction> {
        let mut actions = Vec::new();
        for (node, member) in state.members().iter() {
            if !member.state.is_running() {
                continue;
            }
            match heartbeats.verdict(node, member.incarnation, &raft_status.voters, now) {
                PeerHealth::Alive => {}
                PeerHealth::Suspect => {
                    let is_healthy = |claim: &ClaimId| {
                        let health = heartbeats.verdict(claim.node, claim.incarnation, &raft_status.voters, now);
                        health == PeerHealth::Alive && self.can_take_over(state, claim.node)
                    };
                    actions.extend(promotions(state, node, is_healthy));
                }
                PeerHealth::Down => {
                    let plan = self.plan(state, node, raft_status.term);
                    actions.push(LeaderAction::Propose(Entry::NodeDown {
                        node,
                        incarnation: member.incarnation,
                        plan,
                    }));
                }
            }
        }
        actions
    }

    /// Reassigns a dead node's paths: to a standby if there is one, and sources by hash. Other paths wait for their
    /// publishers to reconnect.
    fn plan(&mut self, state: &State, dead: NodeId, term: u64) -> Vec<PathMove> {
        let mut plan = Vec::new();
        let mut sources = Vec::new();
        for (path, ownership) in state.paths().owned_by(dead) {
            let mut others = ownership.standbys.iter().filter(|standby| standby.claim.node != dead);
            if let Some(standby) = others.find(|it| self.can_take_over(state, it.claim.node)) {
                let (to, claim) = (standby.claim.node, standby.claim);
                plan.push(PathMove { path: path.clone(), epoch: ownership.epoch, to, claim });
            } else if ownership.owner.is_some_and(|owner| owner.kind == PublisherKind::Pulled) {
                sources.push((path, ownership.epoch));
            }
        }
        let candidates = self.placer.candidates(state, Some(dead));
        let wanted: Vec<&PathName> = sources.iter().map(|(path, _)| *path).collect();
        let placed = self.placer.rules.choose(state, &wanted, &candidates);
        for ((path, epoch), to) in sources.into_iter().zip(placed) {
            let member = to.and_then(|to| Some((to, state.members().get(to)?.incarnation)));
            let Some((to, incarnation)) = member else { continue };
            let claim = self.claim_for(to, incarnation, term);
            plan.push(PathMove { path: path.clone(), epoch, to, claim });
        }
        plan
    }

    /// Forgets paths that have long been unowned, so that one-off names do not accumulate.
    fn forget(&mut self) -> Vec<LeaderAction> {
        let some = self.forgotten.len().min(FORGET_BATCH);
        self.forgotten.drain(..some).map(|(path, epoch)| LeaderAction::Propose(Entry::Forget { path, epoch })).collect()
    }

    fn scan_idle(&mut self, state: &State, now: Now) {
        let is_idle = |path: &PathName, epoch: Epoch| {
            state.paths().get(path).is_some_and(|ownership| ownership.owner.is_none() && ownership.epoch == epoch)
        };
        self.idle.retain(|path, (epoch, _)| is_idle(path, *epoch));
        // A source whose nodes are all away keeps its record: an edge continues its timeline meanwhile.
        let always_on = self.placer.rules.always_on();
        let always_on: BTreeSet<&PathName> =
            if state.paths().idle().next().is_some() { always_on.iter().collect() } else { BTreeSet::new() };
        for (path, ownership) in state.paths().idle().filter(|(path, _)| !always_on.contains(path)) {
            if !self.idle.contains_key(path) {
                self.idle.insert(path.clone(), (ownership.epoch, now));
            }
        }
        // Paths whose proposal failed are still idle and are queued again.
        let long = self.idle.iter().filter(|(_, (_, since))| now.since(*since) >= FORGET_AFTER);
        self.forgotten = long.map(|(path, (epoch, _))| (path.clone(), *epoch)).collect();
    }

    /// Once a second, proposes an entry that only the next protocol level understands.
    #[cfg(debug_assertions)]
    fn rehearse(&mut self, state: &State, term: u64, now: Now) -> Option<LeaderAction> {
        use weft_proto::wire::next_level::{self, NextLevelEntry};

        let is_due = self.rehearsed.is_none_or(|at| now.since(at) >= Duration::from_secs(1));
        if !next_level::is_enabled() || state.level() < levels().1 || !is_due {
            return None;
        }
        self.rehearsed = Some(now);
        Some(LeaderAction::Propose(Entry::NextLevel(NextLevelEntry { term })))
    }

    /// Raises the protocol level to the highest that all members support. A single node stays at the level of the last
    /// release, so that it can go back to that.
    fn level(&self, state: &State) -> Option<LeaderAction> {
        let known = state.members().common_level()?;
        let level = if state.members().iter().len() == 1 { known.min(levels().0) } else { known };
        (level > state.level()).then_some(LeaderAction::Propose(Entry::RaiseLevel { level }))
    }
}

/// Sets the epoch base, the first entry in a multi-node cluster. The first leader proposes it, because the founder may
/// be gone by then.
fn base(state: &State, wall_micros: i64) -> Option<LeaderAction> {
    let base = u64::try_from(wall_micros).unwrap_or(0).max(1);
    (state.base() == 0).then_some(LeaderAction::Propose(Entry::RaiseBase { base }))
}

/// Withdraws the edges' standbys that cannot take over. An edge does not see which of its claims are spent.
fn unusable_standbys(state: &State) -> impl Iterator<Item = LeaderAction> {
    let is_unusable = |(path, id): &(&PathName, ClaimId)| {
        state.is_edge(id.node) && (state.is_spent(*id) || !state.may_use(id.node, path))
    };
    let unusable = state.paths().standbys().filter(is_unusable);
    unusable.map(|(path, id)| LeaderAction::Propose(Entry::RemoveStandby { id, path: path.clone() }))
}

/// Takes from the edges the paths that have left their scopes. They no longer see those, and may be stolen.
fn paths_beyond_scope(state: &State) -> impl Iterator<Item = LeaderAction> {
    let scoped = state.edges().iter().filter(|edge| !state.scope(**edge).is_all());
    let owned = scoped.flat_map(|edge| state.paths().owned_by(*edge).filter(|(path, _)| !state.may_use(*edge, path)));
    owned.map(|(path, record)| LeaderAction::Propose(Entry::Release { path: path.clone(), epoch: record.epoch }))
}

/// Promotes the standbys of a node that two observers suspect. A false positive costs only one splice.
fn promotions(
    state: &State,
    suspect: NodeId,
    is_healthy: impl Fn(&ClaimId) -> bool,
) -> impl Iterator<Item = LeaderAction> {
    state.paths().owned_by(suspect).filter_map(move |(path, ownership)| {
        let id = ownership.standbys.iter().map(|standby| standby.claim).find(&is_healthy)?;
        let promote = Entry::Promote { path: path.clone(), epoch: ownership.epoch, id };
        Some(LeaderAction::Propose(promote))
    })
}

#[cfg(test)]
mod tests {
    use weft_proto::wire::entry::MemberInfo;

    use super::*;
    use crate::liveness::LivenessTimings;

    #[test]
    fn idle_path_expires_despite_leader_changes() {
        let (mut state, path, node) = (State::default(), PathName::new("once").unwrap(), NodeId(1));
        state.apply(1, &Entry::Join { node, facts: MemberInfo::default(), token: None });
        state.apply(2, &Entry::NodeUp { node, incarnation: 1, facts: MemberInfo::default() });
        let (id, kind) = (ClaimId { node, incarnation: 1, number: 1 }, PublisherKind::Pushed);
        state.apply(3, &Entry::Claim { id, path: path.clone(), kind, now_micros: 0, take_over: false });
        let epoch = state.paths().get(&path).unwrap().epoch;
        state.apply(4, &Entry::Release { path: path.clone(), epoch });

        let at = |second: u64| Now::from_micros(second * 1_000_000);
        let heartbeats = Heartbeats::new(node, LivenessTimings::default(), at(0));
        let (mut tasks, forget) =
            (LeaderTasks::new(Duration::MAX), LeaderAction::Propose(Entry::Forget { path, epoch }));
        let forgotten_at = (0..300).find(|second| {
            let raft_status = RaftStatus { leads: second % 20 < 10, ..RaftStatus::default() };
            tasks.actions(&state, &raft_status, &heartbeats, at(*second), 0).contains(&forget)
        });
        assert_eq!(forgotten_at, Some(FORGET_AFTER.as_secs()));
    }

    #[test]
    fn single_node_stays_at_lowest_level() {
        let mut state = State::default();
        let mut join = |index, node| {
            let facts = MemberInfo { level: levels().1, ..MemberInfo::default() };
            state.apply(index, &Entry::Join { node: NodeId(node), facts, token: None });
            LeaderTasks::new(Duration::ZERO).level(&state)
        };
        let raised = |level| Some(LeaderAction::Propose(Entry::RaiseLevel { level }));
        assert_eq!((join(1, 1), join(2, 2)), (raised(levels().0), raised(levels().1)));
    }
}
