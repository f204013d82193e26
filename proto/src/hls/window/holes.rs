//! Tracks the segments that this node lacks and may fetch from its peers.
//!
//! Listed segments never change, so the playlist stops before a hole until it is filled or given up. A segment becomes
//! a gap only if no node has it.

use super::{Segment, Window};

impl Window {
    /// Returns the numbers of the segments to fetch from peers: first holes, oldest first, then listed segments
    /// without bodies, newest first.
    pub fn wanted(&self) -> impl Iterator<Item = u64> {
        let wanted = |broken: bool| self.segments.iter().filter(move |s| s.is_wanted() && s.broken == broken);
        wanted(true).chain(wanted(false).rev()).map(|segment| segment.mark.number)
    }

    /// Returns the first segment whose content is undecided. Neither it nor later segments are listed yet.
    pub fn held_back(&self) -> Option<u64> {
        self.segments.iter().find(|segment| segment.is_held_back()).map(|segment| segment.mark.number)
    }

    /// Whether this segment is damaged and directly follows a damaged one that was given up. The link is then losing
    /// data repeatedly, and waiting for each segment would stall the playlist.
    pub fn is_lost_again(&self, number: u64) -> bool {
        let began_here = |number| self.segment(number).filter(|segment| segment.broken && segment.tracks.is_some());
        let before = number.checked_sub(1).and_then(began_here);
        began_here(number).is_some() && before.is_some_and(|before| before.given_up)
    }

    /// Returns the first hole: a finished segment that blocks the playlist until it is fetched or given up.
    pub fn hole(&self) -> Option<u64> {
        self.segments.iter().find(|segment| segment.broken && segment.is_wanted()).map(|segment| segment.mark.number)
    }

    /// Whether this segment is a hole.
    pub fn is_hole(&self, number: u64) -> bool {
        self.position(number).is_some_and(|at| self.segments[at].broken && self.segments[at].is_wanted())
    }

    /// Whether all listed segments are available locally and a segment is in progress.
    pub fn is_whole(&self) -> bool {
        let is_open = self.segments.back().is_some_and(|last| last.duration_micros.is_none());
        is_open && !self.listed().any(Segment::is_wanted)
    }

    /// Returns the segment that was cut short and has no agreed end yet.
    pub fn open_end(&self) -> Option<u64> {
        self.segments.iter().find(|segment| segment.open_end).map(|segment| segment.mark.number)
    }

    /// Resolves a segment that was cut short by choosing the longest version among the local one and `others`. All
    /// nodes that compare their versions reach the same result.
    pub fn close_end(&mut self, number: u64, others: Vec<Segment>) {
        let Some(at) = self.position(number) else { return };
        let known = &mut self.segments[at];
        // A node that saw the next segment start has the complete version.
        let of_the_same = |other: &Segment| other.mark.is_same(&known.mark) && other.id == known.id && !other.broken;
        let best = others.into_iter().filter(of_the_same).max_by_key(Segment::extent);
        if let Some(best) = best.filter(|best| known.broken || best.extent() > known.extent()) {
            *known = Segment { place: known.place, mark: known.mark, ..best };
        }
        known.open_end = false;
        let duration = known.duration_micros.unwrap_or_default();
        self.raise_target(duration);
        self.count_discontinuities_from(at + 1);
    }

    /// Inserts a segment fetched from a peer, if it is wanted and fits.
    pub fn fill(&mut self, segment: Segment) {
        if !self.takes(&segment) {
            return;
        }
        let (Some(at), Some(duration)) = (self.position(segment.mark.number), segment.duration_micros) else { return };
        self.part_target_micros =
            segment.parts.iter().map(|part| part.duration_micros).fold(self.part_target_micros, i64::max);
        let known = &mut self.segments[at];
        if known.broken {
            *known = Segment { place: known.place, ..segment };
        } else {
            // Already listed; only the bodies were missing.
            (known.parts, known.streams) = (segment.parts, segment.streams);
        }
        self.raise_target(duration);
        self.count_discontinuities_from(at.max(1));
    }

    /// Whether a peer's segment is wanted here and fits.
    pub fn takes(&self, segment: &Segment) -> bool {
        let known = self.place_of(segment);
        known.is_some_and(|at| self.segments[at].tracks.is_some() || self.fits(at, segment))
    }

    /// Whether a peer's segment is missing here but does not fit, because this node listed other media for that time.
    pub fn refuses(&self, segment: &Segment) -> bool {
        let known = self.place_of(segment);
        known.is_some_and(|at| self.segments[at].tracks.is_none() && !self.fits(at, segment))
    }

    /// Turns a wanted segment into a gap, because no peer has it.
    pub fn give_up(&mut self, number: u64) {
        if let Some(known) = self.position(number).map(|at| &mut self.segments[at])
            && known.is_wanted()
        {
            known.give_up();
        }
    }

    /// Drops a segment that no peer has, and all earlier ones. Only valid before the first playlist is served.
    pub fn begin_behind(&mut self, number: u64) {
        if let Some(at) = self.position(number) {
            self.drop_oldest(at + 1);
        }
    }

    /// Starts the playlist at the first complete segment that `can_start` accepts, and returns whether there is one.
    /// Only valid before the first playlist is served.
    pub fn start_at_first(&mut self, can_start: impl Fn(&Segment) -> bool) -> bool {
        let Some(index) = self.listed().position(|it| it.duration_micros.is_some() && can_start(it)) else {
            return false;
        };
        if index > 0 {
            let unlisted = self.segments.len() - self.listed().len();
            self.drop_oldest(unlisted + index);
        }
        true
    }

    fn position(&self, number: u64) -> Option<usize> {
        self.segments.iter().position(|segment| segment.mark.number == number)
    }

    /// Returns the index at which a peer's segment is wanted, ignoring its timestamps. A different segment with the
    /// same number keeps its content and name. A placeholder only accepts the epoch of one of its neighbours.
    fn place_of(&self, segment: &Segment) -> Option<usize> {
        let at = self.position(segment.mark.number)?;
        let known = &self.segments[at];
        let is_it = match (&known.tracks, known.broken) {
            (None, _) => self.is_of_epochs_beside(at, segment.id),
            (Some(_), true) => known.id == segment.id,
            (Some(_), false) => known.whole_id() == segment.whole_id(),
        };
        (known.is_wanted() && !segment.broken && is_it).then_some(at)
    }

    fn is_of_epochs_beside(&self, at: usize, id: u64) -> bool {
        let known = |segment: &&Segment| segment.tracks.is_some();
        let (before, after) = (self.segments.range(..at).rev().find(known), self.segments.range(at + 1..).find(known));
        let mut beside = before.into_iter().chain(after).peekable();
        beside.peek().is_none() || beside.any(|beside| beside.id == id)
    }
}
