//! The journal's summary of all readers, whether or not a probe measures them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::experiment::schema::Protocol;

/// Maximum number of places in a list of unjudged readers. The journal has all of them.
const PLACES_MAX: usize = 12;

#[derive(Debug, Default, Deserialize, Serialize)]
pub(crate) struct ReaderSummary {
    pub(crate) protocols: Vec<FreezeFigures>,
    /// The number of readers whose freezes a probe judges.
    pub(crate) judged: usize,
    pub(crate) unjudged: Vec<UnjudgedReaders>,
}

/// Results for the readers of one protocol on all nodes.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct FreezeFigures {
    pub(crate) protocol: Protocol,
    /// Whether these are the readers that steps added, instead of the workload's.
    pub(crate) added: bool,
    pub(crate) gap_max_ms: f64,
    /// The stream and node of the reader that had the longest gap.
    pub(crate) gap_max_at: String,
    /// Frames lost by the worst affected reader.
    pub(crate) frames_lost: u64,
    pub(crate) disconnects: usize,
}

/// The readers of one stream on one node whose freezes no probe judges.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct UnjudgedReaders {
    pub(crate) place: String,
    pub(crate) added: bool,
    /// The protocol of each reader.
    pub(crate) protocols: Vec<Protocol>,
}

impl ReaderSummary {
    /// Names the unjudged readers, one line for each place.
    pub(super) fn unjudged_lines(&self) -> Vec<String> {
        let mut lines: Vec<String> = self.unjudged.iter().take(PLACES_MAX).map(UnjudgedReaders::line).collect();
        if self.unjudged.len() > PLACES_MAX {
            lines.push(format!("and {} more, which the journal lists", self.unjudged.len() - PLACES_MAX));
        }
        lines
    }
}

impl FreezeFigures {
    pub(super) fn title(&self) -> String {
        format!("{}{}", self.protocol.title(), if self.added { ", added" } else { "" })
    }
}

impl UnjudgedReaders {
    fn line(&self) -> String {
        let protocols: BTreeSet<&Protocol> = self.protocols.iter().collect();
        let titles: Vec<&str> = protocols.into_iter().map(|protocol| protocol.title()).collect();
        format!("{}{}: {}", self.place, if self.added { ", added" } else { "" }, titles.join(", "))
    }
}
