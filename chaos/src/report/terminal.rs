//! Terminal output for runs. Results go to stdout, progress and errors to stderr.

use std::io::{self, Write};

use super::journal::{Journal, ProbeResult};
use super::readers::FreezeFigures;
use crate::experiment::schema::Metadata;

const COLUMNS: usize = 80;

pub(crate) fn print(text: &str) {
    write(io::stdout(), text);
}

pub(crate) fn print_error(text: &str) {
    write(io::stderr(), text);
}

/// Replaces control characters, so that text from a file or node cannot inject escape sequences. Write errors are
/// ignored, so that a closed pipe does not end an experiment.
fn write(mut to: impl Write, text: &str) {
    let _ = writeln!(to, "{}", text.replace(|letter: char| letter.is_control() && letter != '\n', "\u{fffd}"));
}

/// Formats the verdict and its reasons on one line.
pub(crate) fn headline(journal: &Journal) -> String {
    let verdict = format!("{}, seed {}: {}", journal.weft.name, journal.weft.seed, journal.verdict());
    [vec![verdict], journal.problems()].concat().join("; ")
}

/// Formats all probe results and the readers' figures, one per line.
pub(crate) fn results(journal: &Journal) -> Vec<String> {
    let line = |result: &ProbeResult| format!("  {:6}  {result}", if result.tolerance_met { "ok" } else { "FAILED" });
    journal.results().map(line).chain(readers(journal)).collect()
}

/// Formats the figures of each protocol, followed by the readers that no probe judges.
pub(crate) fn readers(journal: &Journal) -> Vec<String> {
    let Some(summary) = &journal.weft.readers else { return Vec::new() };
    let figures = summary.protocols.iter().map(|figures| {
        let FreezeFigures { gap_max_ms, gap_max_at, frames_lost, disconnects, .. } = figures;
        let freeze = format!("longest freeze {gap_max_ms:.0} ms ({gap_max_at})");
        format!("  {:8}  {freeze}, frames lost {frames_lost}, disconnects {disconnects}", figures.title())
    });
    let unjudged = summary.unjudged_lines().into_iter().map(|line| format!("  not judged for freezes: {line}"));
    figures.chain(unjudged).collect()
}

/// Formats the last line of a run.
pub(crate) fn verdict(journal: &Journal) -> String {
    let reason = journal.weft.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
    format!("{} {}{reason}", journal.weft.name, journal.verdict())
}

/// Formats an experiment's name and labels, with its wrapped description below.
pub(crate) fn listing(Metadata { name, description, labels }: &Metadata) -> String {
    let mut text = labels.iter().fold(name.clone(), |text, (key, value)| format!("{text}  {key}={value}"));
    let mut column = COLUMNS;
    for word in description.split_whitespace() {
        if column + 1 + word.len() > COLUMNS {
            (text, column) = (text + "\n   ", 3);
        }
        (text, column) = (text + " " + word, column + 1 + word.len());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::readers::ReaderSummary;

    #[test]
    fn pass_without_judged_readers_says_so() {
        let mut journal = Journal::default();
        journal.weft.name = "x".into();
        for (judged, expected) in [(0, "x passed, but judged no reader for freezes"), (1, "x passed")] {
            journal.weft.readers = Some(ReaderSummary { judged, ..ReaderSummary::default() });
            assert_eq!(verdict(&journal), expected);
        }
    }

    #[test]
    fn journal_without_reader_summary_loads() {
        let mut saved = serde_json::to_value(Journal::default()).unwrap();
        saved["weft"].as_object_mut().unwrap().remove("readers").unwrap();
        assert_eq!(serde_json::from_value::<Journal>(saved).unwrap().verdict(), "passed");
    }
}
