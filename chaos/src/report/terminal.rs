//! Runs as the terminal shows them. Results go to stdout, progress and errors to stderr.

use std::io::{self, Write};

use super::journal::Journal;
use crate::experiment::schema::Metadata;

const COLUMNS: usize = 80;

pub(crate) fn print(text: &str) {
    write(io::stdout(), text);
}

pub(crate) fn complain(text: &str) {
    write(io::stderr(), text);
}

/// Text from a file or a node never steers the terminal, and a closed pipe ends no experiment.
fn write(mut to: impl Write, text: &str) {
    let _ = writeln!(to, "{}", text.replace(|letter: char| letter.is_control() && letter != '\n', "\u{fffd}"));
}

/// One line: the verdict, and its reasons.
pub(crate) fn headline(journal: &Journal) -> String {
    let verdict = format!("{}, seed {}: {}", journal.weft.name, journal.weft.seed, journal.verdict());
    [vec![verdict], journal.problems()].concat().join("; ")
}

/// All probes, and the verdict.
pub(crate) fn summary(journal: &Journal) -> String {
    let lines = journal
        .results()
        .map(|result| format!("  {:6}  {result}\n", if result.tolerance_met { "ok" } else { "FAILED" }));
    let reason = journal.weft.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
    format!("{}{} {}{reason}", lines.collect::<String>(), journal.weft.name, journal.verdict())
}

/// An experiment's name and labels, and below them what it is for.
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
