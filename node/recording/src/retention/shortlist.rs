//! Keeps the cost of making space independent of the archive's size: a search examines only the oldest files, and serves
//! many requests.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// A search examines at least this many files.
pub(super) const FILES_MIN: usize = 4096;

/// The ages and sizes of the oldest files that may be deleted.
pub(super) struct Shortlist {
    /// The youngest is on top.
    files: BinaryHeap<Reverse<(i64, u64)>>,
    bytes: u64,
    wanted: u64,
}

impl Shortlist {
    /// `wanted` is the least that the files must have together.
    pub(super) const fn new(wanted: u64) -> Self {
        Self { files: BinaryHeap::new(), bytes: 0, wanted }
    }

    /// Whether there are enough files that are older than this.
    pub(super) fn excludes(&self, age: i64) -> bool {
        self.is_full() && self.files.peek().is_some_and(|Reverse((youngest, _))| age < *youngest)
    }

    fn is_full(&self) -> bool {
        self.files.len() >= FILES_MIN && self.bytes >= self.wanted
    }

    pub(super) fn add(&mut self, age: i64, bytes: u64) {
        self.files.push(Reverse((age, bytes)));
        self.bytes += bytes;
        while self.files.len() > FILES_MIN
            && let Some(&Reverse((_, youngest))) = self.files.peek()
            && self.bytes - youngest >= self.wanted
        {
            self.files.pop();
            self.bytes -= youngest;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_files_of_a_large_archive_are_examined() {
        let mut shortlist = Shortlist::new(0);
        let mut examined = 0;
        for age in (0..100).flat_map(|_| (0..8640).rev()) {
            if !shortlist.excludes(age) {
                shortlist.add(age, 1 << 20);
                examined += 1;
            }
        }
        assert!(examined < 864_000 / 30, "{examined}");
        assert_eq!([8598, 8599].map(|age| shortlist.excludes(age)), [true, false]);
    }
}
