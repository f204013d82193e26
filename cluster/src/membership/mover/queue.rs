//! Paces all moves that a node asks for, and repeats those that fail. Pure.
//!
//! Each node that may take a source is asked once in a round, and the rounds are further and further apart.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;
use weft_proto::id::PathName;

use super::decision::MoveReason;
use super::host::{LocalSource, MOVE_TIMEOUT, SourceCondition};
use crate::backoff::Backoff;
use crate::limits::{CALLS_PER_PEER_MAX, QUERIES_WAITING_MAX};
use crate::ownership::NodeId;

/// The most moves that begin together. A node drops the requests that its queue cannot hold, and a burst of claims times
/// out.
const WAVE_MAX: usize = QUERIES_WAITING_MAX / 2;

/// A move belongs to the current wave for at most this long, so that slow and dead cameras do not hold up the others.
const WAVE_DURATION: Duration = Duration::from_secs(1);

/// The most moves under way. Each holds a call open, and Raft needs calls too.
const UNDER_WAY_MAX: usize = CALLS_PER_PEER_MAX as usize / 2;

/// A node that has not taken an unreachable source by now probably cannot reach it either, so the next one tries too.
const OVERLAP_AFTER: Duration = Duration::from_secs(2);

/// A camera that has worked may just be restarting.
const RESTART_GRACE: Duration = Duration::from_secs(10);

/// A fault that all nodes share is reported by all of them within this time.
const UNFIT_GRACE: Duration = Duration::from_millis(1500);

/// The pauses between rounds. A dead camera costs little, but somebody is waiting for a drain.
const ROUND_PAUSE: Backoff = Backoff::new(Duration::from_secs(15), Duration::from_secs(300));
const DRAIN_PAUSE: Backoff = Backoff::new(Duration::from_secs(3), Duration::from_secs(3));

/// A source that should run elsewhere.
#[derive(Clone, Debug)]
pub(super) struct WantedMove {
    pub(super) reason: MoveReason,
    pub(super) to: Vec<NodeId>,
    /// `None` if the move was requested. It is then made once, and at once.
    pub(super) source: Option<LocalSource>,
}

/// The attempts to move each source.
#[derive(Debug, Default)]
pub(super) struct MoveQueue(BTreeMap<PathName, Attempts>);

#[derive(Debug)]
struct Attempts {
    reason: MoveReason,
    is_requested: bool,
    not_before: Instant,
    rounds: u32,
    /// The nodes that were asked in this round.
    asked: BTreeSet<NodeId>,
    /// The nodes that are trying, and since when.
    under_way: Vec<(NodeId, Instant)>,
    /// Each node's last error.
    errors: BTreeMap<NodeId, String>,
}

impl MoveQueue {
    /// Takes all moves that are wanted now. Returns those that may begin, with the nodes that have yet to be asked.
    pub(super) fn next_wave(
        &mut self,
        wanted: BTreeMap<PathName, WantedMove>,
        now: Instant,
    ) -> Vec<(PathName, WantedMove)> {
        self.0.retain(|path, attempts| {
            !attempts.under_way.is_empty() || wanted.get(path).is_some_and(|wanted| attempts.is_for(wanted))
        });
        let under_way = || self.0.values().flat_map(|attempts| &attempts.under_way);
        let in_wave = under_way().filter(|(_, since)| now - *since < WAVE_DURATION).count();
        let room = WAVE_MAX.saturating_sub(in_wave).min(UNDER_WAY_MAX.saturating_sub(under_way().count()));

        let mut wave = Vec::new();
        for (path, mut wanted) in wanted {
            let attempts = self.0.entry(path.clone()).or_insert_with(|| Attempts::new(&wanted, now));
            if !attempts.may_begin(&wanted, now) {
                continue;
            }
            wanted.to.retain(|node| !attempts.asked.contains(node));
            if !wanted.to.is_empty() {
                wave.push((path, wanted));
            } else if attempts.under_way.is_empty() {
                attempts.end_round(now);
            }
        }
        // Sources that deliver have most to lose, and sources that were tried must not keep the others waiting.
        wave.sort_by_key(|(path, wanted)| (wanted.reason, !wanted.is_online(), self.0[path].rounds));
        wave.truncate(room);
        wave
    }

    /// Records that a node has been asked.
    pub(super) fn begin(&mut self, path: &PathName, node: NodeId, now: Instant) {
        let Some(attempts) = self.0.get_mut(path) else { return };
        attempts.asked.insert(node);
        attempts.under_way.push((node, now));
    }

    /// Records a node's response.
    pub(super) fn finish(&mut self, path: &PathName, node: NodeId, result: &Result<(), String>, now: Instant) {
        let Some(attempts) = self.0.get_mut(path) else { return };
        attempts.under_way.retain(|(asked, _)| *asked != node);
        match result {
            _ if attempts.is_requested => _ = self.0.remove(path),
            // This node may not have learned of its loss yet, and an exclusive source has only begun to move.
            Ok(()) => attempts.not_before = now + MOVE_TIMEOUT,
            Err(error) => _ = attempts.errors.insert(node, error.clone()),
        }
    }

    /// The node that is trying to take a source.
    pub(super) fn target(&self, path: &PathName) -> Option<NodeId> {
        self.0.get(path)?.under_way.last().map(|(node, _)| *node)
    }

    /// The errors of the nodes that were offered an unreachable source.
    pub(super) fn failed_offers(&self, path: &PathName) -> Vec<(NodeId, String)> {
        let attempts = self.0.get(path).filter(|attempts| attempts.reason == MoveReason::Unreachable);
        attempts.map_or_else(Vec::new, |attempts| attempts.errors.clone().into_iter().collect())
    }
}

impl WantedMove {
    fn is_online(&self) -> bool {
        self.source.is_none_or(|source| source.condition == SourceCondition::Online)
    }
}

impl Attempts {
    fn new(wanted: &WantedMove, now: Instant) -> Self {
        let grace = match (wanted.reason, wanted.source.map(|source| source.condition)) {
            (MoveReason::Unreachable, Some(SourceCondition::Unreachable { has_worked: true })) => RESTART_GRACE,
            (MoveReason::Unfit(_), _) => UNFIT_GRACE,
            _ => Duration::ZERO,
        };
        Self {
            reason: wanted.reason,
            is_requested: wanted.source.is_none(),
            not_before: now + grace,
            rounds: 0,
            asked: BTreeSet::new(),
            under_way: Vec::new(),
            errors: BTreeMap::new(),
        }
    }

    fn is_for(&self, wanted: &WantedMove) -> bool {
        self.reason == wanted.reason && self.is_requested == wanted.source.is_none()
    }

    fn may_begin(&self, wanted: &WantedMove, now: Instant) -> bool {
        // A source that delivers would get a third connection, and an exclusive one a second.
        let may_overlap = self.reason == MoveReason::Unreachable && wanted.source.is_some_and(|it| !it.is_exclusive);
        let is_free = self.under_way.last().is_none_or(|(_, since)| may_overlap && now - *since >= OVERLAP_AFTER);
        // A move succeeds only with media. Where the source could stay, it is not worth trying without.
        let may_stay = matches!(self.reason, MoveReason::Unfit(_) | MoveReason::Device);
        self.is_for(wanted) && is_free && now >= self.not_before && (wanted.is_online() || !may_stay)
    }

    fn end_round(&mut self, now: Instant) {
        let pause = if self.reason == MoveReason::Drain { DRAIN_PAUSE } else { ROUND_PAUSE };
        self.not_before = now + pause.delay_after(self.rounds);
        self.rounds += 1;
        self.asked.clear();
    }
}

#[cfg(test)]
#[path = "queue_test.rs"]
mod tests;
