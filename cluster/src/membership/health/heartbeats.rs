//! Builds outgoing heartbeats and derives peer health from incoming ones. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use weft_proto::time::Now;
use weft_proto::wire::control::{Echo, HealthReport, Heartbeat};

use super::rtt_window::RttWindow;
use crate::limits::HEALTH_REPORTS_MAX;
use crate::liveness::{
    EDGE_HEARTBEAT_INTERVAL, FailureDetector, HealthVotes, LivenessTimings, METERED_HEARTBEAT_INTERVAL, PeerHealth,
};
use crate::metrics::FalseAlarm;
use crate::ownership::{MemberState, Members, NodeId};

/// Peer health and link measurements derived from heartbeats.
#[derive(Clone, Debug)]
pub(crate) struct Heartbeats {
    id: NodeId,
    window: FailureDetector,
    votes: HealthVotes,
    timings: LivenessTimings,
    number: u64,
    /// Each node's last heartbeat, to be echoed: sequence number, sender's wall clock and arrival time.
    heard: BTreeMap<NodeId, (u64, i64, Now)>,
    /// The nodes whose last heartbeat showed that they no longer get ours.
    deaf: BTreeSet<NodeId>,
    links: BTreeMap<NodeId, LinkClock>,
    round_trips: BTreeMap<NodeId, RttWindow>,
    /// When each node's two newest incarnations were last heard from.
    processes: BTreeMap<NodeId, BTreeMap<u64, Now>>,
    /// The last incarnation of each node that announced its end.
    goodbyes: BTreeMap<NodeId, u64>,
    edges: BTreeSet<NodeId>,
    voters: BTreeSet<NodeId>,
    /// Whether each link's timeouts follow its round trip.
    is_adaptive: bool,
    /// When the links with edges last got a heartbeat.
    edge_tick: Option<Now>,
    metered: BTreeSet<NodeId>,
    paces: BTreeMap<NodeId, MeteredPace>,
}

/// A metered link keeps the usual pace until both ends have heard each other a few times.
#[derive(Clone, Copy, Debug, Default)]
struct MeteredPace {
    /// The heartbeats since the peer was last unheard, or did not hear this node.
    streak: u32,
    sent: Option<Now>,
}

/// The streak after which a metered link slows down. Its samples give the round trip.
const SETTLED_STREAK: u32 = 4;

/// The round-trip time and clock offset to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkClock {
    /// The round-trip time of the best recent sample.
    pub round_trip: Duration,
    /// How far the peer's wall clock is ahead of ours, in microseconds, accurate to half the round trip.
    pub offset_micros: i64,
    taken: Now,
}

/// How long a sample is preferred over worse ones. Clocks drift and routes change.
const LINK_CLOCK_VALID: Duration = Duration::from_secs(10);

impl Heartbeats {
    /// Creates a tracker with no known peers.
    pub(crate) const fn new(id: NodeId, timings: LivenessTimings, now: Now) -> Self {
        Self {
            id,
            window: FailureDetector::open(timings, now),
            // Health reports are repeated on every tick, so a silent voter's votes can expire quickly.
            votes: HealthVotes::new(timings.tick.saturating_mul(4)),
            timings,
            number: 0,
            heard: BTreeMap::new(),
            deaf: BTreeSet::new(),
            links: BTreeMap::new(),
            round_trips: BTreeMap::new(),
            processes: BTreeMap::new(),
            goodbyes: BTreeMap::new(),
            edges: BTreeSet::new(),
            voters: BTreeSet::new(),
            is_adaptive: false,
            edge_tick: None,
            metered: BTreeSet::new(),
            paces: BTreeMap::new(),
        }
    }

    /// Sets the edges and the voters. An edge and the voters monitor each other, at a slower pace, and nobody else does.
    pub(crate) fn set_roles(&mut self, edges: &BTreeSet<NodeId>, voters: &BTreeSet<NodeId>) {
        self.edges.clone_from(edges);
        self.voters.clone_from(voters);
        if edges.contains(&self.id) {
            self.votes.set_valid_for(self.edge_interval(self.id) * 3);
        }
    }

    /// Sets the edges with metered lines.
    pub(crate) fn set_metered(&mut self, metered: BTreeSet<NodeId>) {
        self.metered = metered;
        self.set_roles(&self.edges.clone(), &self.voters.clone());
    }

    fn is_metered_link(&self, node: NodeId) -> bool {
        self.metered.contains(&self.id) || self.metered.contains(&node)
    }

    fn edge_interval(&self, node: NodeId) -> Duration {
        if self.is_metered_link(node) { METERED_HEARTBEAT_INTERVAL } else { EDGE_HEARTBEAT_INTERVAL }
    }

    /// Whether a link with an edge gets a heartbeat on this edge tick, which then counts as sent.
    fn takes_turn(&mut self, node: NodeId, now: Now) -> bool {
        if !self.is_metered_link(node) {
            return !self.edges.contains(&self.id) || !self.edges.contains(&node);
        }
        let is_heard =
            self.heard.get(&node).is_some_and(|(_, _, came)| now.since(*came) < METERED_HEARTBEAT_INTERVAL * 2);
        let pace = self.paces.entry(node).or_default();
        pace.streak *= u32::from(is_heard);
        let pause = METERED_HEARTBEAT_INTERVAL.saturating_sub(EDGE_HEARTBEAT_INTERVAL / 2);
        let is_due = pace.streak < SETTLED_STREAK || pace.sent.is_none_or(|sent| now.since(sent) >= pause);
        pace.sent = if is_due { Some(now) } else { pace.sent };
        is_due
    }

    /// Makes each link's timeouts follow its round trip.
    pub(crate) const fn adapt_to_links(&mut self) {
        self.is_adaptive = true;
    }

    fn is_edge_link(&self, node: NodeId) -> bool {
        self.edges.contains(&self.id) || self.edges.contains(&node)
    }

    fn monitors(&self, node: NodeId, state: MemberState) -> bool {
        let has_voter = self.voters.contains(&self.id) || self.voters.contains(&node);
        node != self.id && state.is_running() && (has_voter || !self.is_edge_link(node))
    }

    fn timings_for(&self, node: NodeId) -> LivenessTimings {
        let timings =
            if self.is_edge_link(node) { self.timings.for_interval(self.edge_interval(node)) } else { self.timings };
        // Pending retransmissions count as silence, so a far link needs more time.
        let round_trip = self.is_adaptive.then(|| self.round_trip(node)).flatten();
        round_trip.map_or(timings, |round_trip| timings.for_round_trip(round_trip))
    }

    /// Returns the heartbeat to send to each member. Called on every tick.
    pub(crate) fn tick(
        &mut self,
        members: &Members,
        incarnation: u64,
        now: Now,
        wall_micros: i64,
    ) -> Vec<(NodeId, Heartbeat)> {
        self.window.tick(now);
        for (node, member) in members.iter() {
            self.window.set_link_timings(node, self.timings_for(node));
            if self.monitors(node, member.state) {
                self.window.expect(node, member.incarnation, now);
            }
        }
        let pause = EDGE_HEARTBEAT_INTERVAL.saturating_sub(self.timings.tick / 2);
        let is_edge_tick = self.edge_tick.is_none_or(|last| now.since(last) >= pause);
        if is_edge_tick {
            self.edge_tick = Some(now);
        }
        self.number += 1;
        let mut reports = self.reports(members, now);
        self.votes.retract(self.id);
        for sighting in &reports {
            let health = if sighting.down { PeerHealth::Down } else { PeerHealth::Suspect };
            self.votes.vote(self.id, sighting.node, sighting.incarnation, health, now);
        }
        // Edges that do not fit follow once the others have been declared down.
        reports.sort_by_key(|report| (self.edges.contains(&report.node), !report.down));
        let is_due = |node: &NodeId| {
            *node != self.id && (!self.is_edge_link(*node) || is_edge_tick && self.takes_turn(*node, now))
        };
        let others: Vec<NodeId> = members.iter().map(|(node, _)| node).filter(is_due).collect();
        let heartbeat = |node| {
            let echo = self.heard.get(&node).map(|(number, theirs, came)| Echo {
                number: *number,
                wall_micros: *theirs,
                held_micros: micros(now.since(*came)),
            });
            // An edge is not told about other edges.
            let concerns = |report: &&HealthReport| {
                report.node == node || !self.edges.contains(&node) || !self.edges.contains(&report.node)
            };
            let reports = reports.iter().filter(concerns).take(HEALTH_REPORTS_MAX).copied().collect();
            (node, Heartbeat { incarnation, number: self.number, wall_micros, echo, reports })
        };
        others.into_iter().map(heartbeat).collect()
    }

    /// Reports the peers that are suspect or down, among the members expected to be running.
    fn reports(&self, members: &Members, now: Now) -> Vec<HealthReport> {
        let monitored = members.iter().filter(|(node, member)| self.monitors(*node, member.state));
        monitored
            .filter_map(|(node, member)| {
                let incarnation = member.incarnation;
                match self.window.health(node, incarnation, now) {
                    PeerHealth::Alive => None,
                    PeerHealth::Suspect => Some(HealthReport { node, incarnation, down: false }),
                    PeerHealth::Down => Some(HealthReport { node, incarnation, down: true }),
                }
            })
            .collect()
    }

    /// Records a received heartbeat.
    pub(crate) fn on_heartbeat(&mut self, from: NodeId, beat: &Heartbeat, now: Now, wall_micros: i64) {
        let processes = self.processes.entry(from).or_default();
        processes.insert(beat.incarnation, now);
        if processes.len() > 2 {
            processes.pop_first();
        }
        if self.window.incarnation(from).is_some_and(|known| beat.incarnation < known) {
            // A late message from a previous incarnation.
            return;
        }
        match self.window.health(from, beat.incarnation, now) {
            PeerHealth::Alive => {}
            PeerHealth::Suspect => FalseAlarm::Suspected.count(),
            PeerHealth::Down => FalseAlarm::VotedDown.count(),
        }
        if let Some(pace) = self.paces.get_mut(&from) {
            let held_max = micros(METERED_HEARTBEAT_INTERVAL * 2);
            let hears_us = beat.echo.is_some_and(|echo| echo.held_micros < held_max);
            let is_continued = hears_us && self.window.incarnation(from) == Some(beat.incarnation);
            pace.streak = if is_continued { pace.streak.saturating_add(1) } else { 0 };
        }
        // A node that can only send is of no use: its relays stall, and it learns of no commit.
        let held_max = micros(self.window.timings_of(from).suspect_after);
        let is_known = self.window.incarnation(from) == Some(beat.incarnation);
        if is_known && beat.echo.is_some_and(|echo| echo.held_micros > held_max) {
            self.deaf.insert(from);
        } else {
            self.deaf.remove(&from);
            self.window.on_heartbeat(from, beat.incarnation, now);
        }
        self.heard.insert(from, (beat.number, beat.wall_micros, now));
        self.votes.retract(from);
        for sighting in &beat.reports {
            let health = if sighting.down { PeerHealth::Down } else { PeerHealth::Suspect };
            self.votes.vote(from, sighting.node, sighting.incarnation, health, now);
        }
        if let Some(echo) = &beat.echo {
            self.measure(from, echo, beat.wall_micros, now, wall_micros);
        }
    }

    /// Computes the round trip and offset from four timestamps, as in NTP (RFC 5905 section 8).
    fn measure(&mut self, from: NodeId, echo: &Echo, theirs_micros: i64, now: Now, wall_micros: i64) {
        let whole = wall_micros.saturating_sub(echo.wall_micros);
        let held = i64::try_from(echo.held_micros).unwrap_or(i64::MAX);
        let Ok(round_trip) = u64::try_from(whole.saturating_sub(held)) else {
            // The local clock was set back in the meantime.
            return;
        };
        let offset_micros = theirs_micros.saturating_sub(wall_micros).saturating_add((round_trip / 2) as i64);
        let round_trip = Duration::from_micros(round_trip);
        self.round_trips.entry(from).or_default().push(round_trip);
        let link = LinkClock { round_trip, offset_micros, taken: now };
        let known = self.links.entry(from).or_insert(link);
        // A difference this large is a clock step, not measurement error.
        let was_set =
            Duration::from_micros(offset_micros.abs_diff(known.offset_micros)) > round_trip + known.round_trip;
        if was_set || round_trip <= known.round_trip || now.since(known.taken) > LINK_CLOCK_VALID {
            *known = link;
        }
    }

    /// Records that the lifeline connection to a process was lost.
    pub(crate) fn on_lifeline_lost(&mut self, node: NodeId, incarnation: u64) {
        self.window.on_lifeline_lost(node, incarnation);
        self.processes.entry(node).and_modify(|processes| {
            processes.remove(&incarnation);
        });
    }

    /// Records that a process announced its end.
    pub(crate) fn on_goodbye(&mut self, node: NodeId, incarnation: u64) {
        self.goodbyes.insert(node, incarnation);
    }

    /// Whether a process announced its end, as opposed to failing.
    pub(crate) fn has_stopped(&self, node: NodeId, incarnation: u64) -> bool {
        self.goodbyes.get(&node) == Some(&incarnation)
    }

    /// Whether a process announced its end, or its kernel has closed its lifeline.
    pub(crate) fn has_ended(&self, node: NodeId, incarnation: u64) -> bool {
        self.has_stopped(node, incarnation) || self.window.is_cut(node, incarnation)
    }

    /// This node's own verdict on a process.
    pub(crate) fn health(&self, node: NodeId, incarnation: u64, now: Now) -> PeerHealth {
        self.window.health(node, incarnation, now)
    }

    /// The highest incarnation of a node that is known here.
    pub(crate) fn incarnation_of(&self, node: NodeId) -> Option<u64> {
        self.window.incarnation(node)
    }

    /// The voters' combined verdict on a member.
    pub(crate) fn verdict(&self, node: NodeId, incarnation: u64, voters: &BTreeSet<NodeId>, now: Now) -> PeerHealth {
        self.votes.verdict(node, incarnation, voters, now)
    }

    /// Whether an older incarnation of the node sent a heartbeat recently, which makes the newer one a duplicate.
    pub(crate) fn is_older_incarnation_alive(&self, node: NodeId, incarnation: u64, now: Now) -> bool {
        let older = self.processes.get(&node).into_iter().flat_map(|processes| processes.range(..incarnation));
        older.map(|(_, heard)| now.since(*heard)).any(|silent| silent < self.window.timings_of(node).suspect_after)
    }

    /// Whether the process sent a heartbeat recently and is considered healthy.
    pub(crate) fn lives(&self, node: NodeId, incarnation: u64, now: Now) -> bool {
        let suspect_after = self.window.timings_of(node).suspect_after;
        let heard = self.heard.get(&node).is_some_and(|(_, _, came)| now.since(*came) < suspect_after);
        heard
            && self.window.incarnation(node) == Some(incarnation)
            && self.window.health(node, incarnation, now) == PeerHealth::Alive
    }

    /// The nodes with which this one has a link, with their incarnations. Unlike [`Self::lives`], it outlasts a suspicion.
    pub(crate) fn linked(&self, now: Now) -> BTreeMap<NodeId, u64> {
        let known = self.heard.keys().filter_map(|node| Some((*node, self.window.incarnation(*node)?)));
        let is_recent = |node: &NodeId| {
            // The detector also takes a new incarnation for alive, although it may never have been heard.
            self.heard
                .get(node)
                .is_some_and(|(_, _, came)| now.since(*came) < self.window.timings_of(*node).down_after * 3)
        };
        known
            .filter(|(node, incarnation)| {
                is_recent(node) && self.window.health(*node, *incarnation, now) != PeerHealth::Down
            })
            .collect()
    }

    /// The members that this node considers suspect or down, or that do not hear it.
    pub(crate) fn unseen(&self, members: &Members, now: Now) -> BTreeSet<NodeId> {
        self.reports(members, now).into_iter().map(|sighting| sighting.node).chain(self.deaf.iter().copied()).collect()
    }

    /// Whether any incarnation of the node has sent a heartbeat since this process started.
    pub(crate) fn has_heard(&self, node: NodeId) -> bool {
        self.heard.contains_key(&node)
    }

    /// Drops all state for a former member.
    pub(crate) fn forget(&mut self, node: NodeId) {
        self.window.forget(node);
        self.votes.forget(node);
        self.heard.remove(&node);
        self.deaf.remove(&node);
        self.links.remove(&node);
        self.round_trips.remove(&node);
        self.processes.remove(&node);
        self.goodbyes.remove(&node);
        self.paces.remove(&node);
    }

    /// The round-trip time and clock offset to a node.
    pub(crate) fn link(&self, node: NodeId) -> Option<LinkClock> {
        self.links.get(&node).copied()
    }

    /// The shortest recent round trip to a node.
    pub(crate) fn shortest_round_trip(&self, node: NodeId) -> Option<Duration> {
        self.round_trips.get(&node)?.shortest()
    }

    /// How long to allow for a round trip to a node: a high percentile of the recent ones, with a margin.
    pub(crate) fn round_trip(&self, node: NodeId) -> Option<Duration> {
        self.round_trips.get(&node)?.timeout()
    }

    /// Updates the failure detection timings.
    pub(crate) const fn set_timings(&mut self, timings: LivenessTimings) {
        self.timings = timings;
        self.window.set_timings(timings);
    }

    /// How often this node has stalled.
    pub(crate) const fn interruptions(&self) -> u64 {
        self.window.interruptions()
    }

    /// Whether this node is paused again and again.
    pub(crate) fn keeps_stalling(&self, now: Now) -> bool {
        self.window.keeps_stalling(now)
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: NodeId = NodeId(1);
    const OTHER: NodeId = NodeId(2);

    fn at(ms: u64) -> Now {
        Now::from_micros(ms * 1000)
    }

    fn beat(incarnation: u64, echo: Option<Echo>) -> Heartbeat {
        Heartbeat { incarnation, number: 1, wall_micros: 0, echo, reports: Vec::new() }
    }

    #[test]
    fn goodbye_clears_duplicate_detection() {
        let mut heartbeats = Heartbeats::new(ME, LivenessTimings::default(), at(0));
        heartbeats.on_heartbeat(OTHER, &beat(1, None), at(1000), 0);
        assert!(
            heartbeats.is_older_incarnation_alive(OTHER, 2, at(1010)),
            "the older incarnation was heard from recently"
        );
        heartbeats.on_lifeline_lost(OTHER, 1);
        assert!(!heartbeats.is_older_incarnation_alive(OTHER, 2, at(1010)));
        // A duplicate process would keep sending heartbeats.
        heartbeats.on_heartbeat(OTHER, &beat(1, None), at(1050), 0);
        assert!(heartbeats.is_older_incarnation_alive(OTHER, 2, at(1060)));
    }

    #[test]
    fn node_that_only_sends_is_suspected_until_it_hears_again() {
        let mut heartbeats = Heartbeats::new(ME, LivenessTimings::default(), at(0));
        let mut health_after = |millis: u64, last_heard: u64| {
            let echo = Echo { number: 1, wall_micros: 0, held_micros: (millis - last_heard) * 1000 };
            heartbeats.window.tick(at(millis));
            heartbeats.on_heartbeat(OTHER, &beat(1, Some(echo)), at(millis), 0);
            heartbeats.health(OTHER, 1, at(millis))
        };
        let suspected = (0..2_000).step_by(50).find(|millis| health_after(*millis, 0) != PeerHealth::Alive);
        assert!(suspected.is_some_and(|millis| (600..=650).contains(&millis)), "{suspected:?}");
        assert_eq!(health_after(700, 690), PeerHealth::Alive);
    }

    #[test]
    fn heartbeat_fits_packet_when_all_are_silent() {
        use weft_proto::wire::control::Signal;

        use crate::ownership::tests::sites::crowded_site;

        let state = crowded_site();
        let cores: BTreeSet<NodeId> =
            state.members().iter().map(|(node, _)| node).filter(|node| state.is_core(*node)).collect();
        let mut heartbeats = Heartbeats::new(ME, LivenessTimings::default(), at(0));
        heartbeats.set_roles(state.edges(), &[ME].into());
        let ticks = (0..100).map(|tick| heartbeats.tick(state.members(), 1, at(tick * 50), i64::MAX));
        let (_, beat) = ticks.reduce(|_, last| last).unwrap().remove(0);
        assert_eq!(heartbeats.unseen(state.members(), at(4950)).len(), state.members().iter().len() - 1);
        assert_eq!(beat.reports.iter().filter(|report| cores.contains(&report.node)).count(), cores.len() - 1);
        assert!(Signal::Heartbeat(beat).encode().len() < 1000);
    }

    #[test]
    fn clock_step_is_detected_immediately() {
        let mut heartbeats = Heartbeats::new(ME, LivenessTimings::default(), at(0));
        let offsets = [(500, 1000), (1200, 2000), (9_001_000, 2000)].map(|(theirs, round_trip)| {
            heartbeats.measure(OTHER, &Echo { number: 1, wall_micros: 0, held_micros: 0 }, theirs, at(0), round_trip);
            heartbeats.links[&OTHER].offset_micros
        });
        assert_eq!(offsets, [0, 0, 9_000_000]);
    }
}
