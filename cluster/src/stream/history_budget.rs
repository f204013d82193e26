//! Shares a node's budget for optional history: older groups that only a possible HLS viewer or relay would use.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use weft_proto::time::Now;

use super::{BacklogHold, Bookmark, Stream};

/// The size of all logs with optional history. It covers 16 streams of 2 Mbit/s.
const BUDGET_BYTES: usize = 18_000_000;

/// A history stays whole for this long after its last hold, so that a relay can reconnect and resume.
const HOLD_LINGER: Duration = Duration::from_secs(10);

/// Keeps a stream's whole history, outside the budget.
#[derive(Debug)]
#[must_use]
pub struct HistoryHold {
    _counted: Arc<()>,
    _extension: Option<Bookmark>,
}

/// The demand for one stream's history.
#[derive(Debug, Default)]
pub(super) struct HistoryDemand {
    /// See [`crate::Policy::history_min`].
    min: Option<Duration>,
    holds: Arc<()>,
    /// A hold was created since the last review.
    has_new_hold: bool,
    held_at: Option<Now>,
    watched_at: Option<Now>,
}

impl HistoryDemand {
    /// Returns the stream's priority, or `None` if its history is not optional now.
    fn review(&mut self, has_viewer: bool, now: Now) -> Option<(Option<Now>, Option<Now>)> {
        if std::mem::take(&mut self.has_new_hold) || Arc::strong_count(&self.holds) > 1 {
            self.held_at = Some(now);
        }
        if has_viewer {
            self.watched_at = Some(now);
        }
        let is_optional = self.min.is_some() && self.held_at.is_none_or(|at| now.since(at) > HOLD_LINGER);
        is_optional.then_some((self.held_at, self.watched_at))
    }
}

impl Stream {
    /// Stops shortening the history, for a reader that looks back in the log or resumes at a position.
    pub fn hold_history(&self) -> HistoryHold {
        let mut demand = self.history_demand.lock();
        demand.has_new_hold = true;
        self.log.write().shorten_history(None);
        HistoryHold { _counted: demand.holds.clone(), _extension: None }
    }

    /// Stops shortening the history for [`HOLD_LINGER`].
    pub(crate) fn restore_history(&self) {
        drop(self.hold_history());
    }

    /// Like [`Self::hold_history`], and keeps at least this much, even if the log's own time limit is shorter.
    pub fn extend_history(&self, length: Duration) -> HistoryHold {
        HistoryHold { _extension: Some(self.holding_bookmark(BacklogHold::firm(length))), ..self.hold_history() }
    }

    /// Whether the history has been held within this time, as far as the reviews show.
    #[cfg(test)]
    pub(crate) fn was_held_within(&self, time: Duration, now: Now) -> bool {
        self.history_demand.lock().held_at.is_some_and(|at| now.since(at) < time)
    }

    /// Sets how much history remains without a share of the budget. With `None`, all of it does.
    pub(crate) fn set_history_min(&self, min: Option<Duration>) {
        let mut demand = self.history_demand.lock();
        if std::mem::replace(&mut demand.min, min) != min {
            self.log.write().shorten_history(None);
        }
    }
}

/// Decides which streams keep their optional history. If not all fit, those that were held most recently come first, then
/// those that were watched most recently, and the others get none. Each stream comes with whether it has a viewer.
pub(crate) fn share_history_budget<'a>(streams: impl Iterator<Item = (&'a Stream, bool)>, now: Now) {
    let mut candidates: Vec<_> = streams
        .filter_map(|(stream, has_viewer)| Some((stream.history_demand.lock().review(has_viewer, now)?, stream)))
        .collect();
    candidates.sort_unstable_by_key(|(priority, stream)| (Reverse(*priority), stream.key));
    // The last stream may exceed the budget, so that a node's only stream fits at any bitrate.
    let costs = candidates.iter().rev().skip(1).map(|(_, stream)| stream.log.read().history_cost());
    let all_fit = costs.fold(0, usize::saturating_add) < BUDGET_BYTES;
    let mut spent = 0_usize;
    for (priority, stream) in candidates {
        let demand = stream.history_demand.lock();
        let mut log = stream.log.write();
        let was_used = priority != (None, None);
        let stays_whole = all_fit || was_used && spent < BUDGET_BYTES || demand.has_new_hold;
        log.shorten_history(if stays_whole { None } else { demand.min });
        spent = spent.saturating_add(log.history_cost());
    }
}

#[cfg(test)]
mod tests {
    use weft_proto::id::{Epoch, PathName};
    use weft_proto::media::marks::Cadence;
    use weft_proto::time::WallClock;

    use super::super::testing::{at, tracks, unit};
    use super::super::{Budget, LogLimits, StreamSettings, TimeOrigin};
    use super::*;

    /// Four streams at 25 fps with a keyframe each second.
    struct Node {
        streams: [Arc<Stream>; 4],
        frame_bytes: usize,
        frames: std::ops::RangeFrom<u64>,
    }

    impl Node {
        /// Creates streams of which `fitting` use up the budget.
        fn new(fitting: f64) -> Self {
            let settings = StreamSettings { log: LogLimits::default(), cadence: Cadence::default() };
            let origin = TimeOrigin::new(at(0), WallClock::default());
            let budget = Budget::new(usize::MAX);
            let streams = [(); 4].map(|()| {
                let stream = Stream::new(PathName::new("cam").unwrap(), Epoch(1), origin, &settings, &budget);
                stream.set_history_min(Some(Duration::ZERO));
                stream.begin(tracks());
                stream
            });
            Self { streams, frame_bytes: (BUDGET_BYTES as f64 / fitting / 100.0) as usize, frames: 0.. }
        }

        /// Runs for six seconds, and returns the streams that have their whole history.
        fn run(&mut self, watched: &[usize]) -> Vec<usize> {
            for n in self.frames.by_ref().take(150) {
                let frame = unit(0, n as i64 * 3600, n % 25 == 0, self.frame_bytes);
                for stream in &self.streams {
                    stream.push(stream.generation(), &mut vec![frame.clone()], at(n)).unwrap();
                }
                share_history_budget((0..4).map(|index| (&*self.streams[index], watched.contains(&index))), at(n));
            }
            assert!(self.streams.iter().all(|stream| stream.has_group()), "every player starts at once");
            (0..4).filter(|index| self.streams[*index].read_log(|log| log.head() - log.first() >= 100)).collect()
        }
    }

    #[test]
    fn small_node_keeps_all_history() {
        assert_eq!(Node::new(4.0).run(&[]), [0, 1, 2, 3]);
        assert_eq!(Node::new(0.9).run(&[1, 2]), [1]);
    }

    #[test]
    fn recently_watched_streams_come_first() {
        let mut node = Node::new(2.0);
        assert!(node.run(&[]).is_empty());
        assert_eq!(node.run(&[0, 1]), [0, 1]);
        assert_eq!(node.run(&[3]), [0, 3]);
        assert_eq!(node.run(&[2]), [2, 3]);
        assert_eq!(node.run(&[]), [2, 3]);
    }

    #[test]
    fn held_and_configured_history_is_outside_the_budget() {
        let mut node = Node::new(1.0);
        assert_eq!(node.run(&[0]), [0]);
        node.streams[2].set_history_min(None);
        let hold = node.streams[3].hold_history();
        assert_eq!(node.run(&[0]), [0, 2, 3]);
        drop(hold);
        assert_eq!(node.run(&[0]), [0, 2, 3], "a relay may come back");
        assert_eq!(node.run(&[0]), [2, 3], "a recent hold outranks a viewer that needs no history");
    }
}
