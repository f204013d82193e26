//! Checks whether this node turns viewers away, or is too slow for those that it has.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_serve::session::Services;

/// A finding lasts this long after its last sign. A node at its limit is full only for moments.
const LINGER: Duration = Duration::from_secs(10);

/// Remembers the last signs of each finding.
#[derive(Default)]
pub(super) struct LoadCheck {
    turned_away: LastSign,
    skipped: LastSign,
}

/// When a counter last grew.
#[derive(Default)]
struct LastSign {
    count: u64,
    at: Option<Instant>,
}

impl LastSign {
    /// Notes the counter, and returns whether it has grown lately.
    fn is_recent(&mut self, count: u64, now: Instant) -> bool {
        if std::mem::replace(&mut self.count, count) != count {
            self.at = Some(now);
        }
        self.at.is_some_and(|at| now - at < LINGER)
    }
}

impl LoadCheck {
    pub(super) fn check(&mut self, services: &Services, now: Instant) -> Vec<ProblemFinding> {
        let capacity = &services.capacity;
        let finding =
            |code, cause, remedy| ProblemFinding::new(code, SubjectKind::Node, services.fabric.node(), cause, remedy);
        let mut findings = Vec::new();
        if self.skipped.is_recent(capacity.skipped.load(Ordering::Relaxed), now) {
            let cause = "its workers are behind, and viewers have skipped frames";
            let remedy = "give it more CPU time or less work; if it has a `capacity…` key, lower that";
            findings.push(finding(ProblemCode::NodeOverloaded, cause, remedy));
        }
        let turned_away = capacity.refused.load(Ordering::Relaxed) + capacity.redirected.load(Ordering::Relaxed);
        if self.turned_away.is_recent(turned_away, now) || services.is_full() {
            let (cause, remedy) = if services.config.load().balance.has_capacity() {
                (
                    "it has reached its configured capacity, and turns new viewers away",
                    "add a node, or raise the `capacity…` key",
                )
            } else {
                ("its workers fall behind, so it turns new viewers away", "add a node, or give this one more cores")
            };
            findings.push(finding(ProblemCode::NodeFull, cause, remedy));
        }
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sign_lingers() {
        let mut sign = LastSign::default();
        let start = Instant::now();
        let seen = [(0, 0), (1, 5), (10, 5), (11, 5), (12, 6)]
            .map(|(second, count)| sign.is_recent(count, start + Duration::from_secs(second)));
        assert_eq!(seen, [false, true, true, false, true]);
    }
}
