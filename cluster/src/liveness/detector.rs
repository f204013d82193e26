//! One node's view of the health of its peers.

use std::collections::BTreeMap;
use std::time::Duration;

use weft_proto::time::Now;

use super::stalls::StallMeter;
use crate::ownership::NodeId;

/// Failure detection timeouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LivenessTimings {
    /// How often [`FailureDetector::tick`] is called.
    pub tick: Duration,
    /// A tick later than this means that the observer was paused. That time does not count as a peer's silence.
    pub late_max: Duration,
    /// A node is suspected after this much silence.
    pub suspect_after: Duration,
    /// This observer considers a node down after this much silence.
    pub down_after: Duration,
}

impl Default for LivenessTimings {
    /// Heartbeats arrive every 100 ms. Three missed heartbeats make a node suspect, and six trigger a down vote.
    /// Detection takes at most 700 ms, including one tick and the network delay.
    fn default() -> Self {
        let ms = Duration::from_millis;
        Self { tick: ms(50), late_max: ms(100), suspect_after: ms(300), down_after: ms(600) }
    }
}

impl LivenessTimings {
    /// Extends the timeouts to at least two round trips for suspicion and four for a down vote.
    #[must_use]
    pub(crate) fn for_round_trip(self, round_trip: Duration) -> Self {
        Self {
            suspect_after: self.suspect_after.max(round_trip * 2),
            down_after: self.down_after.max(round_trip * 4),
            ..self
        }
    }

    /// Extends the timeouts for a link with an edge, which carries a heartbeat every [`EDGE_HEARTBEAT_INTERVAL`]. The gap
    /// between the two lets an edge stop its exclusive sources before it is declared down.
    #[must_use]
    pub fn for_edge(self) -> Self {
        self.for_interval(EDGE_HEARTBEAT_INTERVAL)
    }

    /// Slows the tick for an edge, which sends a heartbeat only on every second one even then.
    pub(crate) fn for_edge_tick(self) -> Self {
        let tick = self.tick.max(EDGE_HEARTBEAT_INTERVAL / 2);
        Self { tick, late_max: self.late_max.max(tick), ..self }
    }

    /// Like [`Self::for_edge`] for heartbeats at any interval.
    pub(crate) fn for_interval(self, interval: Duration) -> Self {
        Self {
            suspect_after: self.suspect_after.max(interval * 3),
            down_after: self.down_after.max(self.suspect_after + interval * 3).max(interval * 8),
            ..self
        }
    }
}

/// The time between heartbeats on a link with an edge, whose line may be metered.
pub(crate) const EDGE_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

/// The same if the edge is configured as metered. It is just short enough to make QUIC's keep-alives unnecessary.
pub(crate) const METERED_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(9);

/// The health of a node as seen by an observer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerHealth {
    /// The node was heard from recently, or there is not enough information yet.
    Alive,
    /// The node is silent, or its lifeline connection was reset.
    Suspect,
    /// The node has been silent for `down_after` of the time in which the observer ran.
    Down,
}

/// Tracks peer heartbeats for one observer.
#[derive(Clone, Debug)]
pub(crate) struct FailureDetector {
    timings: LivenessTimings,
    /// Timeouts for the links that need longer ones.
    link_timings: BTreeMap<NodeId, LivenessTimings>,
    last_tick: Option<Now>,
    /// When observation began.
    since: Now,
    peers: BTreeMap<NodeId, ObservedPeer>,
    interruptions: u64,
    stalls: StallMeter,
}

#[derive(Clone, Copy, Debug)]
struct ObservedPeer {
    incarnation: u64,
    /// The last heartbeat, moved forward by the observer's pauses since then.
    heard: Now,
    /// The lifeline connection was reset after the last heartbeat.
    cut: bool,
}

/// Grace period for the first connection to a node, which is dialed with backoff.
const CONNECT_GRACE: Duration = Duration::from_secs(1);

impl FailureDetector {
    /// Creates a detector that observes from `now` on.
    pub(crate) const fn open(timings: LivenessTimings, now: Now) -> Self {
        Self {
            timings,
            link_timings: BTreeMap::new(),
            last_tick: None,
            since: now,
            peers: BTreeMap::new(),
            interruptions: 0,
            stalls: StallMeter::new(now),
        }
    }

    /// Replaces the timeouts. The tick rate does not change.
    pub(crate) const fn set_timings(&mut self, timings: LivenessTimings) {
        self.timings = timings;
    }

    /// Replaces the timeouts for one peer.
    pub(crate) fn set_link_timings(&mut self, node: NodeId, timings: LivenessTimings) {
        self.link_timings.insert(node, timings);
    }

    /// Returns the timeouts for a peer.
    pub(crate) fn timings_of(&self, node: NodeId) -> LivenessTimings {
        self.link_timings.get(&node).copied().unwrap_or(self.timings)
    }

    /// Must be called every `tick`. The delay of a late call is subtracted from the silence of every peer.
    pub(crate) fn tick(&mut self, now: Now) {
        let pause = self.pause(now);
        self.last_tick = Some(now);
        if pause.is_zero() {
            return;
        }
        self.interruptions += 1;
        self.stalls.paused(pause, now);
        for peer in self.peers.values_mut().filter(|peer| peer.heard < now) {
            peer.heard = peer.heard.after(pause).min(now);
        }
    }

    /// How long the observer has been paused since its last tick.
    fn pause(&self, now: Now) -> Duration {
        let Some(last_tick) = self.last_tick else { return Duration::ZERO };
        let delay = now.since(last_tick).saturating_sub(self.timings.tick);
        if delay > self.timings.late_max { delay } else { Duration::ZERO }
    }

    /// Records a heartbeat. Heartbeats from an older incarnation are ignored.
    pub(crate) fn on_heartbeat(&mut self, node: NodeId, incarnation: u64, now: Now) {
        let peer = self.peers.entry(node).or_insert(ObservedPeer { incarnation, heard: now, cut: false });
        if incarnation >= peer.incarnation {
            *peer = ObservedPeer { incarnation, heard: now, cut: false };
        }
    }

    /// Starts monitoring an incarnation that the cluster has marked as up, so that its failure is detected even if it
    /// never sends a message. An unknown node gets a grace period to connect.
    pub(crate) fn expect(&mut self, node: NodeId, incarnation: u64, now: Now) {
        match self.peers.get_mut(&node) {
            None => {
                let heard = now.after(CONNECT_GRACE);
                self.peers.insert(node, ObservedPeer { incarnation, heard, cut: false });
            }
            Some(peer) if peer.incarnation < incarnation => {
                *peer = ObservedPeer { incarnation, heard: now, cut: false }
            }
            Some(_) => {}
        }
    }

    /// Records a reset of the idle lifeline connection. The kernel sends one as soon as the process dies.
    pub(crate) fn on_lifeline_lost(&mut self, node: NodeId, incarnation: u64) {
        if let Some(peer) = self.peers.get_mut(&node).filter(|peer| peer.incarnation == incarnation) {
            peer.cut = true;
        }
    }

    /// Whether the lifeline to an incarnation was reset after its last heartbeat.
    pub(crate) fn is_cut(&self, node: NodeId, incarnation: u64) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.incarnation == incarnation && peer.cut)
    }

    /// Forgets a node that has left the cluster.
    pub(crate) fn forget(&mut self, node: NodeId) {
        self.peers.remove(&node);
        self.link_timings.remove(&node);
    }

    /// Returns the health of an incarnation. Unknown nodes and later incarnations are assumed to be alive. An earlier one
    /// is judged by the latest process, which may die before the cluster has recorded its start.
    pub(crate) fn health(&self, node: NodeId, incarnation: u64, now: Now) -> PeerHealth {
        let Some(peer) = self.peers.get(&node).filter(|peer| peer.incarnation >= incarnation) else {
            return PeerHealth::Alive;
        };
        let silent = now.since(peer.heard.max(self.since)).saturating_sub(self.pause(now));
        let timings = self.timings_of(node);
        match () {
            () if silent >= timings.down_after => PeerHealth::Down,
            () if peer.cut || silent >= timings.suspect_after => PeerHealth::Suspect,
            () => PeerHealth::Alive,
        }
    }

    /// Returns the latest known incarnation of a node.
    pub(crate) fn incarnation(&self, node: NodeId) -> Option<u64> {
        self.peers.get(&node).map(|peer| peer.incarnation)
    }

    /// Returns how often the observer was paused.
    pub(crate) const fn interruptions(&self) -> u64 {
        self.interruptions
    }

    /// Whether the observer is paused again and again.
    pub(crate) fn keeps_stalling(&self, now: Now) -> bool {
        self.stalls.is_stalling(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const B: NodeId = NodeId(2);

    fn at(ms: u64) -> Now {
        Now::from_micros(ms * 1000)
    }

    /// Ticks the detector from `from` to `to`, in milliseconds.
    fn run(detector: &mut FailureDetector, from: u64, to: u64) {
        (from..=to).step_by(50).for_each(|ms| detector.tick(at(ms)));
    }

    fn watching() -> FailureDetector {
        let mut detector = FailureDetector::open(LivenessTimings::default(), at(0));
        run(&mut detector, 0, 1000);
        detector.on_heartbeat(B, 1, at(1000));
        detector
    }

    #[test]
    fn detects_failure_of_a_process_whose_start_was_never_recorded() {
        let mut detector = watching();
        detector.on_heartbeat(B, 2, at(1000));
        assert_eq!(detector.health(B, 1, at(1000)), PeerHealth::Alive);
        run(&mut detector, 1050, 1600);
        assert_eq!(detector.health(B, 1, at(1600)), PeerHealth::Down);
    }

    #[test]
    fn detects_failure_before_first_heartbeat() {
        let mut detector = watching();
        // The next incarnation is marked as up but never sends a heartbeat.
        detector.expect(B, 2, at(1000));
        run(&mut detector, 1050, 1550);
        assert_eq!(detector.health(B, 2, at(1550)), PeerHealth::Suspect);
        detector.expect(B, 2, at(1550));
        run(&mut detector, 1600, 1600);
        assert_eq!(detector.health(B, 2, at(1600)), PeerHealth::Down);
        // The same applies to a node that this observer has never seen.
        let mut detector = FailureDetector::open(LivenessTimings::default(), at(0));
        run(&mut detector, 0, 100);
        detector.expect(B, 1, at(100));
        run(&mut detector, 150, 1650);
        assert_eq!(detector.health(B, 1, at(1650)), PeerHealth::Suspect);
        run(&mut detector, 1700, 1700);
        assert_eq!(detector.health(B, 1, at(1700)), PeerHealth::Down);
        // `expect` has no effect after a heartbeat.
        detector.on_heartbeat(B, 1, at(1700));
        detector.expect(B, 1, at(1750));
        assert_eq!(detector.health(B, 1, at(1750)), PeerHealth::Alive);
    }

    #[test]
    fn timeouts_scale_with_round_trip() {
        let (usual, ms) = (LivenessTimings::default(), Duration::from_millis);
        assert_eq!(usual.for_round_trip(ms(40)), usual);
        assert_eq!(usual.for_round_trip(ms(150)), usual);
        let far = usual.for_round_trip(ms(320));
        assert_eq!((far.suspect_after, far.down_after, far.tick), (ms(640), ms(1280), usual.tick));
        let mut detector = watching();
        detector.set_timings(far);
        run(&mut detector, 1050, 1600);
        assert_eq!(detector.health(B, 1, at(1600)), PeerHealth::Alive);
        run(&mut detector, 1650, 2300);
        assert_eq!(detector.health(B, 1, at(2300)), PeerHealth::Down);
    }

    #[test]
    fn silent_node_becomes_suspect_then_down() {
        let mut detector = watching();
        run(&mut detector, 1050, 1250);
        assert_eq!(detector.health(B, 1, at(1290)), PeerHealth::Alive);
        run(&mut detector, 1300, 1550);
        assert_eq!(detector.health(B, 1, at(1550)), PeerHealth::Suspect);
        run(&mut detector, 1600, 1600);
        assert_eq!(detector.health(B, 1, at(1600)), PeerHealth::Down);
        detector.on_heartbeat(B, 1, at(1610));
        assert_eq!(detector.health(B, 1, at(1610)), PeerHealth::Alive);
    }

    #[test]
    fn own_pause_is_not_silence() {
        let mut detector = watching();
        // The observer is paused for a minute and ticks before it reads the queued heartbeats.
        detector.tick(at(61_000));
        assert_eq!((detector.health(B, 1, at(61_000)), detector.interruptions()), (PeerHealth::Alive, 1));
        run(&mut detector, 61_050, 61_500);
        assert_eq!(detector.health(B, 1, at(61_500)), PeerHealth::Suspect);
    }

    #[test]
    fn silence_adds_up_across_pauses() {
        let mut detector = watching();
        run(&mut detector, 1050, 1400);
        run(&mut detector, 1650, 1750);
        assert_eq!(detector.health(B, 1, at(1750)), PeerHealth::Suspect);
        run(&mut detector, 1800, 1800);
        assert_eq!(detector.health(B, 1, at(1800)), PeerHealth::Down);
        assert_eq!(detector.health(B, 1, at(9000)), PeerHealth::Down, "a pause does not revive the peer");
    }

    #[test]
    fn no_suspicion_while_tick_is_overdue() {
        let detector = watching();
        assert_eq!(detector.health(B, 1, at(61_000)), PeerHealth::Alive);
    }

    #[test]
    fn lifeline_reset_only_causes_suspicion() {
        let mut detector = watching();
        detector.on_lifeline_lost(B, 1);
        assert_eq!(detector.health(B, 1, at(1001)), PeerHealth::Suspect);
        detector.on_heartbeat(B, 1, at(1002));
        assert_eq!(detector.health(B, 1, at(1002)), PeerHealth::Alive, "a heartbeat clears the suspicion");
        detector.on_lifeline_lost(B, 0);
        assert_eq!(detector.health(B, 1, at(1003)), PeerHealth::Alive, "the lifeline of an older process");
    }

    #[test]
    fn health_is_tracked_per_incarnation() {
        let mut detector = watching();
        detector.on_heartbeat(B, 2, at(1100));
        detector.on_heartbeat(B, 1, at(1200));
        run(&mut detector, 1050, 1700);
        assert_eq!(detector.health(B, 2, at(1700)), PeerHealth::Down);
        assert_eq!(detector.health(B, 3, at(1700)), PeerHealth::Alive);
        assert_eq!(detector.incarnation(B), Some(2));
    }
}
