//! Terminal output for runs. Results go to stdout, progress and errors to stderr.

use std::io::{self, Write};

use super::journal::Journal;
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

/// Formats all probe results, followed by the verdict.
pub(crate) fn summary(journal: &Journal) -> String {
    let lines = journal
        .results()
        .map(|result| format!("  {:6}  {result}\n", if result.tolerance_met { "ok" } else { "FAILED" }));
    let reason = journal.weft.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
    format!("{}{} {}{reason}", lines.collect::<String>(), journal.weft.name, journal.verdict())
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
