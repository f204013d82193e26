//! Arithmetic on intervals of time.

use std::ops::Range;

/// Whether two intervals have any time in common.
pub fn overlap(one: &Range<i64>, other: &Range<i64>) -> bool {
    one.start.max(other.start) < one.end.min(other.end)
}

/// Returns the parts of an interval that none of the others covers, in order. Sorts `others`.
pub(crate) fn subtract(interval: &Range<i64>, others: &mut [Range<i64>]) -> Vec<Range<i64>> {
    others.sort_by_key(|other| other.start);
    let mut parts = Vec::new();
    let mut start = interval.start;
    for other in others.iter().filter(|other| overlap(other, interval)) {
        parts.push(start..other.start);
        start = start.max(other.end);
    }
    parts.push(start..interval.end);
    parts.retain(|part| !part.is_empty());
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_and_outer_intervals_are_subtracted() {
        assert_eq!(subtract(&(0..20), &mut [12..15, -5..2, 4..9, 5..6, 20..30, 7..7]), [2..4, 9..12, 15..20]);
        assert_eq!(subtract(&(0..20), &mut [-1..30, 3..4]), []);
    }
}
