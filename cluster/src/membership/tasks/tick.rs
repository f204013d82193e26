//! The member's loop: it runs the tick, and passes each incoming message to its task.

use tokio::sync::mpsc;
use tokio::time::MissedTickBehavior;
use tracing::{debug, info};
use weft_proto::wire::check_in::CheckInResponse;
use weft_proto::wire::control::{HealthReport, Signal};

use crate::liveness::PeerHealth;
use crate::membership::exit::MemberExit;
use crate::membership::member::{Inner, Member, MemberTask};
use crate::membership::role::Role;
use crate::mesh::{Incoming, Transport};
use crate::ownership::NodeId;
use crate::raft::RaftStatus;
use crate::task::spawn_local;
use crate::trace::failover;

impl<T: Transport> Member<T> {
    /// Runs the member until it has to exit, and returns the reason.
    pub async fn run(&self, mut incoming: mpsc::Receiver<Incoming>) -> MemberExit {
        let mut tick = tokio::time::interval(self.shared.timings.liveness.tick);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                _ = tick.tick() => self.tick(),
                () = self.shared.wake.notify.notified() => self.review(false),
                Some(event) = incoming.recv() => self.take(event),
            }
            if let Some(ended) = self.shared.inner.lock().ended {
                return ended;
            }
        }
    }

    fn tick(&self) {
        if self.shared.consensus.has_crashed() {
            return self.end(MemberExit::Crashed);
        }
        let (now, wall_micros) = (self.now(), self.wall_micros());
        let raft_status = self.shared.consensus.raft_status();
        if self.shared.inner.lock().voters != raft_status.voters {
            self.review_members();
        }
        let state = self.shared.consensus.state().read();
        let mut inner = self.shared.inner.lock();
        let incarnation = inner.incarnation;
        let heartbeats = inner.heartbeats.tick(state.members(), incarnation, now, wall_micros);
        // A node that the others cannot hear is not part of the quorum, even if it hears them.
        let is_heard =
            inner.heartbeats.verdict(self.shared.id, incarnation, &raft_status.voters, now) == PeerHealth::Alive;
        let is_part = is_heard && self.reaches_quorum(&raft_status, &state, &inner, now);
        let is_isolated = !is_heard || !self.hears_majority(&raft_status, &state, &inner, now);
        let unseen = inner.heartbeats.unseen(state.members(), now);
        inner.note(&raft_status);
        self.follow(&mut inner, &raft_status, now);
        self.pace_raft(&inner, &raft_status);
        drop(inner);
        drop(state);
        self.shared.events.quorum(is_part);
        if raft_status.stalled.is_some() {
            self.shared.fitness.note_stalled_log(self.id());
        }
        self.shared.events.isolated(is_isolated);
        self.shared.events.unseen(unseen);
        if let Some((_, beat)) = heartbeats.iter().max_by_key(|(_, beat)| beat.reports.len()) {
            failover::reported(&beat.reports);
        }
        for (node, beat) in heartbeats {
            self.announce_progress(&raft_status, node);
            if raft_status.stalled.is_some() {
                self.shared.transport.signal(node, Signal::Stalled(()));
            }
            self.shared.transport.signal(node, Signal::Heartbeat(beat));
        }
        self.review_links(&raft_status, now);
        match &self.shared.role {
            Role::Core(role) => self.with_role(role).tick(&raft_status, is_part, now),
            Role::Edge(role) => self.with_role(role).tick(is_part, now),
            Role::Pool(role) => self.with_role(role).tick(),
        }
        if self.shared.consensus.is_log_oversized() && raft_status.stalled.is_none() {
            self.once(MemberTask::Compact, |member| async move { member.shared.consensus.compact().await });
        }
        self.review(true);
    }

    fn on_lifeline_lost(&self, node: NodeId, incarnation: u64) {
        let (now, state) = (self.now(), self.shared.consensus.state().read());
        let mut inner = self.shared.inner.lock();
        inner.heartbeats.on_lifeline_lost(node, incarnation);
        failover::reported(&[HealthReport { node, incarnation, down: false }]);
        let unseen = inner.heartbeats.unseen(state.members(), now);
        drop((inner, state));
        self.shared.events.unseen(unseen);
        self.shared.contact_lost.notify_waiters();
        if let Some(core) = self.as_core() {
            core.review_leader(&self.shared.consensus.raft_status());
        }
    }

    fn take(&self, event: Incoming) {
        match event {
            Incoming::Signal { from, signal: Signal::Heartbeat(beat) } => {
                let (now, wall_micros) = (self.now(), self.wall_micros());
                self.shared.inner.lock().heartbeats.on_heartbeat(from, &beat, now, wall_micros);
                if let Some(edge) = self.as_edge() {
                    edge.review_view(now);
                }
                failover::heard((from, beat.incarnation));
                failover::reported(&beat.reports);
            }
            Incoming::Signal { from, signal: Signal::Goodbye(goodbye) } => {
                self.shared.inner.lock().heartbeats.on_goodbye(from, goodbye.incarnation);
                failover::stopped((from, goodbye.incarnation));
                self.on_lifeline_lost(from, goodbye.incarnation);
            }
            Incoming::Signal { from, signal: Signal::Behind(index) } => {
                if !self.shared.consensus.state().read().is_edge(from) && !from.is_pool() {
                    self.shared.inner.lock().lag.announced(index);
                }
            }
            Incoming::Signal { from, signal: Signal::Granted(grant) } => self.take_grant(from, grant),
            Incoming::Signal { from, signal: Signal::Serving(claim) } => {
                if let Some(core) = self.as_core() {
                    core.note_serving(from, claim);
                }
            }
            Incoming::Signal { from, signal: Signal::Stalled(()) } => self.shared.fitness.note_stalled_log(from),
            Incoming::Signal { from, signal: Signal::CannotRecord(report) } => self.take_recordings(from, report),
            Incoming::Signal { from, signal: Signal::Outdated(()) } => self.was_found_outdated(from),
            Incoming::Signal { from, signal: Signal::Load(report) } => self.take_load(from, report),
            Incoming::Signal { from, signal: Signal::Transcoding(report) } => self.take_transcoding(from, report),
            Incoming::Cut { node, incarnation } => {
                debug!(%node, incarnation, "lifeline connection lost");
                self.on_lifeline_lost(node, incarnation);
            }
            Incoming::Call { from, request, reply } => self.answer(from, request, reply),
            Incoming::CheckIn { from, address, request, reply } => {
                let Some(core) = self.as_core() else { return drop(reply.send(CheckInResponse::NotNow)) };
                // The edge may be gone.
                spawn_local(async move { reply.send(core.admit_edge(from, address, request).await) });
            }
        }
    }
}

impl Inner {
    /// Logs leader changes and stalls, which help to explain delays.
    fn note(&mut self, raft_status: &RaftStatus) {
        if self.leader != raft_status.leader {
            self.leader = raft_status.leader;
            match raft_status.leader {
                Some(leader) => info!(%leader, term = raft_status.term, "Raft leader elected"),
                None => info!(term = raft_status.term, "waiting for a Raft leader"),
            }
        }
        let interruptions = self.heartbeats.interruptions();
        if self.interruptions != interruptions {
            self.interruptions = interruptions;
            debug!(interruptions, "this node stalled");
        }
    }
}
