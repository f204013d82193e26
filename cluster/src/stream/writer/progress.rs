//! Where a writer's times and numbers start: after another node's progress, or above any that were used before.

use std::time::Duration;

use weft_proto::media::marks::{Numbers, Stamper};
use weft_proto::time::Now;
use weft_proto::wire::relay::PathProgress;

use super::super::time_origin::EARLIEST;
use super::{FIRST_NUMBERS, Writer};

/// The shortest duration of a part, unless the configuration asks for less.
const PART_MIN: Duration = Duration::from_millis(100);

/// Players that outlive a restart go on only if the count of discontinuities has grown, so each restart skips this many.
const DISCONTINUITIES_PER_RESTART: u64 = 100;

/// The count wraps after this many restarts, because hls.js 1.7.0 to 1.7.4 walk an array of its length at each reload.
const RESTARTS_MAX: u64 = 100;

impl Writer {
    /// Adopts another node's progress if it is further along.
    pub(crate) fn reached_elsewhere(&mut self, reached: &PathProgress) {
        self.latest_epoch = self.latest_epoch.max(reached.epoch);
        if self.latest_micros.is_none_or(|latest| reached.path_micros > latest) {
            self.latest_micros = Some(reached.path_micros);
            self.stamper = Stamper::new(self.cadence, reached.numbers, true);
        }
    }

    /// Starts a path without known history. Players may still poll an earlier path of this name, so numbers start above
    /// any that it could have used. Has no effect once numbering has begun.
    pub(crate) fn begin_new(&mut self, now: Now) {
        if self.latest_micros.is_none() && self.stamper.numbers() == FIRST_NUMBERS {
            self.first = self.highest(now);
            self.stamper = Stamper::new(self.cadence, self.first, false);
        }
    }

    /// Resumes a path whose progress was lost, with numbers above any that it could have used. Has no effect if this
    /// node knows the progress.
    pub(crate) fn resume_without_progress(&mut self, now: Now) {
        if self.latest_micros.is_none() {
            self.stamper = Stamper::new(self.cadence, self.highest(now), true);
        }
    }

    /// Returns an upper bound for the segment and part numbers of any earlier path.
    fn highest(&self, now: Now) -> Numbers {
        let shortest = self.cadence.part.clamp(Duration::from_millis(1), PART_MIN);
        let longest = self.dating.wall(now).unix_micros().saturating_sub(EARLIEST.unix_micros());
        // The path's age is the fallback if the wall clock is unset.
        let longest = u128::try_from(longest).unwrap_or(0).max(self.origin.age(now).as_micros());
        let highest = u64::try_from(longest / shortest.as_micros()).unwrap_or(0);
        let discontinuities = self.restarts % RESTARTS_MAX * DISCONTINUITIES_PER_RESTART;
        Numbers { segment: highest, part: highest, discontinuities, ..FIRST_NUMBERS }
    }

    /// See [`Stamper::skip_to`]. Only a publisher on this node numbers segments, and no honest number has 53 bits.
    pub(crate) const fn skip_to(&mut self, segment: u64) {
        if self.session.is_some() && segment < 1 << 53 {
            self.stamper.skip_to(segment);
        }
    }

    /// Whether the next segment would get the number that follows the log's last one.
    pub(crate) const fn knows_numbers(&self) -> bool {
        self.stamper.is_in_step()
    }

    /// The progress from which another node can continue, or `None` before the first unit.
    pub fn reached(&self) -> Option<PathProgress> {
        let path_micros = self.latest_micros?;
        // An epoch that was granted but has no unit would make the next owner believe that it lacks some.
        Some(PathProgress { epoch: self.latest_epoch, path_micros, numbers: self.stamper.numbers() })
    }
}
