//! Remembers when paths last had a publisher, for the forwards with `fillerFor`. Pure.
//!
//! Raft does not know whether a path with a filler has a publisher. Its owner therefore tells the other nodes, so that
//! the one that takes the path over sends the filler only for the rest of the time.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use weft_proto::id::PathName;

/// When each path last had a publisher on any node. A path without an entry has had none lately.
#[derive(Default)]
pub struct ShowTimes(Mutex<BTreeMap<PathName, Instant>>);

impl ShowTimes {
    /// Records that a path had a publisher at this time. Reports may arrive in any order.
    pub fn note(&self, path: &PathName, online_at: Instant) {
        let mut times = self.0.lock();
        let known = times.entry(path.clone()).or_insert(online_at);
        *known = online_at.max(*known);
    }

    /// How much of `limit` remains for a path whose publisher is away; `None` if nothing does.
    pub(super) fn time_left(&self, path: &PathName, limit: Duration, now: Instant) -> Option<Duration> {
        let absence = now.saturating_duration_since(*self.0.lock().get(path)?);
        limit.checked_sub(absence).filter(|left| !left.is_zero())
    }

    /// Returns for how long each path has had no publisher, and forgets those that have reached their limit.
    pub fn update(
        &self,
        now: Instant,
        is_online: impl Fn(&PathName) -> bool,
        limit: impl Fn(&PathName) -> Option<Duration>,
    ) -> Vec<(PathName, Duration)> {
        let mut absences = Vec::new();
        self.0.lock().retain(|path, online_at| {
            if is_online(path) {
                *online_at = now;
            }
            let absence = now.saturating_duration_since(*online_at);
            let is_kept = limit(path).is_some_and(|limit| absence <= limit);
            if is_kept {
                absences.push((path.clone(), absence));
            }
            is_kept
        });
        absences
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(60);

    fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    #[test]
    fn time_runs_from_the_latest_report() {
        let shows = ShowTimes::default();
        let path = PathName::new("stage").unwrap();
        let start = Instant::now();
        assert_eq!(shows.time_left(&path, LIMIT, start), None, "before the first show");
        shows.note(&path, start + seconds(10));
        shows.note(&path, start);
        assert_eq!(shows.time_left(&path, LIMIT, start + seconds(30)), Some(seconds(40)));
        assert_eq!(shows.time_left(&path, LIMIT, start + seconds(70)), None);
        assert_eq!(shows.time_left(&path, Duration::ZERO, start + seconds(10)), None);
    }

    #[test]
    fn show_outlasts_the_limit_and_is_then_forgotten() {
        let shows = ShowTimes::default();
        let path = PathName::new("stage").unwrap();
        let start = Instant::now();
        let update = |at, is_online| shows.update(start + seconds(at), |_| is_online, |_| Some(LIMIT));
        shows.note(&path, start);
        assert_eq!(update(1_000, true), [(path.clone(), Duration::ZERO)]);
        assert_eq!(update(1_059, false), [(path.clone(), seconds(59))]);
        assert_eq!(update(1_061, false), []);
        // A longer limit does not restart a broadcast that has ended.
        assert_eq!(shows.time_left(&path, LIMIT * 10, start + seconds(1_062)), None);
    }
}
