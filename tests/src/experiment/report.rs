//! Aggregates readers' results over the runs of an experiment.

use std::collections::BTreeMap;
use std::time::Duration;

use super::reader::Protocol;
use crate::continuity::Continuity;
use crate::figures::Figures;

/// The number of violation messages to keep.
const MESSAGES_MAX: usize = 20;

/// The figures of one experiment.
#[derive(Debug)]
pub struct Report {
    name: String,
    rows: BTreeMap<Protocol, Row>,
    /// Other times that were measured.
    others: BTreeMap<String, Figures>,
    messages: Vec<String>,
    broken: usize,
}

#[derive(Debug)]
struct Row {
    gaps: Figures,
    lost: Vec<u32>,
}

impl Report {
    /// Creates an empty report.
    pub fn new(name: &str) -> Self {
        let (rows, others) = (BTreeMap::new(), BTreeMap::new());
        Self { name: name.to_owned(), rows, others, messages: Vec::new(), broken: 0 }
    }

    /// Adds one reader's results.
    pub fn add(&mut self, protocol: Protocol, verdict: &Continuity) {
        let row = self
            .rows
            .entry(protocol)
            .or_insert_with(|| Row { gaps: Figures::new(&format!("{}, {protocol}", self.name)), lost: Vec::new() });
        row.gaps.add(verdict.gap);
        row.lost.push(verdict.lost);
    }

    /// Adds a named duration.
    pub fn time(&mut self, what: &str, took: Duration) {
        let name = format!("{}, {what}", self.name);
        self.others.entry(what.to_owned()).or_insert_with(|| Figures::new(&name)).add(took);
    }

    /// Records a violation. It is printed immediately, because a long run may never finish.
    pub fn broken(&mut self, what: String) {
        crate::failure::report_fatal(&format!("{}: {what}", self.name));
        self.broken += 1;
        if self.messages.len() < MESSAGES_MAX {
            self.messages.push(what);
        }
    }

    /// Prints the report.
    #[expect(clippy::print_stdout, reason = "figures are for people")]
    pub fn print(&self) {
        for row in self.rows.values() {
            let lost = row.lost.iter().sum::<u32>();
            let most = row.lost.iter().max().copied().unwrap_or_default();
            row.gaps.print_with(&format!("(one a reader); {lost} frames came from nobody, {most} at most"));
        }
        self.others.values().for_each(Figures::print);
        println!("{}: {} rules broken", self.name, self.broken);
    }

    /// Prints the report. Fails on any violation, or if the median gap of an unsegmented protocol exceeds `median_max`.
    pub fn finish(&self, median_max: Duration) {
        self.print();
        assert!(self.broken == 0, "{}: {} rules broken: {:#?}", self.name, self.broken, self.messages);
        self.judged().for_each(|gaps| gaps.assert_median(median_max));
    }

    /// Whether the gaps are too long, but there are too few samples to rule out a slow machine.
    pub(super) fn is_in_doubt(&self, median_max: Duration) -> bool {
        self.judged().any(|gaps| gaps.is_in_doubt(median_max))
    }

    /// The gaps of unsegmented protocols.
    fn judged(&self) -> impl Iterator<Item = &Figures> {
        let protocols = [Protocol::RtspTcp, Protocol::RtspUdp, Protocol::Rtmp];
        protocols.into_iter().filter_map(|protocol| self.rows.get(&protocol)).map(|row| &row.gaps)
    }
}
