//! Exchanges load reports.
//!
//! A report is a datagram like a heartbeat. It is never passed on, and expires if no newer one arrives.

use weft_proto::wire::control::Signal;
use weft_proto::wire::load::{LoadReport, PathFilter, RecordReport, TranscodeReport};

use crate::membership::health::loads::{INTERVALS_VALID, LOAD_INTERVAL};
use crate::membership::member::Member;
use crate::mesh::Transport;
use crate::ownership::{MemberState, NodeId, State};

/// Only one report in this many crosses a link with an edge, and fewer still if it is metered.
const EDGE_DIVISOR: u32 = 5;
const METERED_DIVISOR: u32 = 120;

impl<T: Transport> Member<T> {
    pub(crate) fn send_load(&self, report: LoadReport) {
        let round = self.shared.loads.begin_round();
        self.shared.fitness.prune();
        let peers: Vec<(NodeId, bool)> = {
            let state = self.consensus().state().read();
            let peers = state.members().iter().filter(|(node, member)| {
                let is_due = round.is_multiple_of(divisor(&state, self.id(), *node));
                is_due && *node != self.id() && member.state != MemberState::Down
            });
            peers.map(|(node, _)| (node, state.scope(node).is_all())).collect()
        };
        for (node, sees_all) in peers {
            let relayed = if sees_all { report.relayed.clone() } else { PathFilter::default() };
            self.transport().signal(node, Signal::Load(LoadReport { relayed, ..report.clone() }));
        }
        self.shared.loads.store(self.id(), report, LOAD_INTERVAL);
    }

    /// Sends a signal to the peers whose turn it is in this round, or to all if there is no round.
    fn signal_in_turn(&self, signal: &Signal, round: Option<u32>) {
        let peers: Vec<NodeId> = {
            let state = self.consensus().state().read();
            let is_due = |node| round.is_none_or(|round| round.is_multiple_of(divisor(&state, self.id(), node)));
            let up = state.members().iter().filter(|(_, member)| member.state != MemberState::Down);
            up.map(|(node, _)| node).filter(|node| *node != self.id() && is_due(*node)).collect()
        };
        peers.into_iter().for_each(|node| self.transport().signal(node, signal.clone()));
    }

    pub(crate) fn send_transcoding(&self, report: TranscodeReport, round: Option<u32>) {
        self.signal_in_turn(&Signal::Transcoding(report), round);
        self.take_transcoding(self.id(), report);
    }

    /// See [`Cluster::report_recordings`].
    pub(crate) fn send_recordings(&self, report: RecordReport, round: Option<u32>) {
        self.signal_in_turn(&Signal::CannotRecord(report.clone()), round);
        self.take_recordings(self.id(), report);
    }

    /// Stores what a member cannot record.
    pub(crate) fn take_recordings(&self, from: NodeId, report: RecordReport) {
        let state = self.consensus().state().read();
        if state.members().get(from).is_some() {
            let valid_for = LOAD_INTERVAL * divisor(&state, self.id(), from) * INTERVALS_VALID;
            self.shared.fitness.note_recordings(from, report, valid_for);
        }
    }

    /// Stores a member's capacity for transcoding.
    pub(crate) fn take_transcoding(&self, from: NodeId, report: TranscodeReport) {
        let state = self.consensus().state().read();
        if state.members().get(from).is_some() {
            self.shared.loads.store_transcoding(from, report, LOAD_INTERVAL * divisor(&state, self.id(), from));
        }
    }

    /// Stores a member's report.
    pub(crate) fn take_load(&self, from: NodeId, report: LoadReport) {
        let state = self.consensus().state().read();
        if state.members().get(from).is_some() {
            self.shared.loads.store(from, report, LOAD_INTERVAL * divisor(&state, self.id(), from));
        }
    }
}

/// One report in this many passes between two nodes.
fn divisor(state: &State, a: NodeId, b: NodeId) -> u32 {
    match () {
        () if state.is_metered(a) || state.is_metered(b) => METERED_DIVISOR,
        () if state.is_edge(a) || state.is_edge(b) => EDGE_DIVISOR,
        () => 1,
    }
}
