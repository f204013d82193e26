//! The series of the list of problems.

use super::page::{LabelSet, MetricsPage};
use crate::problems::{ProblemBoard, ProblemCode};

pub(super) const FAMILY: &str = "weft_problems";

pub(super) fn write(page: &mut MetricsPage, board: &ProblemBoard) {
    let counts = board.counts();
    let mut family = page.gauge(FAMILY, "Paths, nodes or other subjects that have each problem.");
    for code in ProblemCode::ALL {
        let labels = LabelSet::new([("code", code.name()), severity_label(code.name())]);
        family.series(&labels, counts.get(code).copied().unwrap_or(0));
    }
}

/// The code of a newer edge counts as a warning.
pub(super) fn severity_label(code: &str) -> (&'static str, &'static str) {
    ("severity", ProblemCode::parse(code).map(ProblemCode::severity).unwrap_or_default().name())
}
