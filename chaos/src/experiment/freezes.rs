//! Summarizes how long all readers froze, and finds those whose freezes no probe judges.
//!
//! The summary does not change the verdict. It keeps a pass from hiding what the file did not ask about.

use std::collections::BTreeMap;

use super::measure::readers_of;
use super::millis;
use super::observe::{Observations, ReaderRecord};
use super::schema::{Experiment, Measure, Protocol};
use crate::report::readers::{FreezeFigures, ReaderSummary, UnjudgedReaders};

pub(super) fn summarize(experiment: &Experiment, seen: &Observations, now_ns: u64) -> ReaderSummary {
    let mut protocols = Vec::new();
    for is_added in [false, true] {
        for protocol in Protocol::ALL {
            let in_group = |reader: &&ReaderRecord| reader.protocol == protocol && reader.is_added == is_added;
            let readers: Vec<_> = seen.readers.iter().filter(in_group).collect();
            protocols.extend(figures(&readers, now_ns));
        }
    }
    let unjudged = unjudged(experiment, seen);
    ReaderSummary { protocols, judged: seen.readers.len() - unjudged.len(), unjudged: by_place(&unjudged) }
}

/// Returns the readers that no `gap-max` or `recovery-time` probe measures. Other probes can miss a freeze: its frames
/// may arrive late instead of being lost, and the connection may survive it.
pub(super) fn unjudged<'a>(experiment: &Experiment, seen: &'a Observations) -> Vec<&'a ReaderRecord> {
    let mut unjudged: Vec<_> = seen.readers.iter().collect();
    for probe in experiment.probes() {
        let mut judged = readers_of(probe, seen);
        match probe.probe {
            Measure::GapMax => {}
            Measure::RecoveryTime => judged.retain(|reader| !reader.is_added),
            _ => continue,
        }
        unjudged.retain(|reader| !judged.iter().any(|other| std::ptr::eq(*reader, *other)));
    }
    unjudged
}

fn figures(readers: &[&ReaderRecord], now_ns: u64) -> Option<FreezeFigures> {
    let worst = readers.iter().max_by_key(|reader| reader.longest_gap_ns(now_ns))?;
    Some(FreezeFigures {
        protocol: worst.protocol,
        added: worst.is_added,
        gap_max_ms: millis(worst.longest_gap_ns(now_ns)),
        gap_max_at: place(worst),
        frames_lost: readers.iter().map(|reader| reader.lost).max()?,
        disconnects: readers.iter().map(|reader| reader.disconnects.len()).sum(),
    })
}

fn by_place(readers: &[&ReaderRecord]) -> Vec<UnjudgedReaders> {
    let mut places = BTreeMap::<_, Vec<Protocol>>::new();
    for reader in readers {
        places.entry((reader.is_added, place(reader))).or_default().push(reader.protocol);
    }
    places.into_iter().map(|((added, place), protocols)| UnjudgedReaders { place, added, protocols }).collect()
}

/// Names a reader's stream and node, such as `cam on a` or `cam (180p) on a`.
fn place(reader: &ReaderRecord) -> String {
    let rendition = reader.rendition.as_ref().map(|name| format!(" ({name})")).unwrap_or_default();
    format!("{}{rendition} on {}", reader.stream(), reader.node)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::experiment::SECOND_NS;
    use crate::experiment::observe::FaultRecord;
    use crate::experiment::observe::reader::tests::{deliver, reader_of};
    use crate::experiment::schema::{Action, parse};

    /// Summarizes a run in which node b was partitioned, and its reader froze from 1 s to 9 s.
    fn summary(probe: &str) -> ReaderSummary {
        let text = format!("metadata: {{name: x}}\nmethod: [{{action: reset}}]\nverdict: {{probes: [{probe}]}}");
        let mut frozen = reader_of(&[(0, 0..11)]);
        frozen.node = "b".into();
        frozen.disconnected(5 * SECOND_NS);
        deliver(&mut frozen, 90..91, 5, 9);
        let mut seen = Observations::default();
        seen.readers = vec![reader_of(&[(0, 0..91)]), frozen];
        seen.faults.push(FaultRecord::begin(0, Action::Partition, vec!["b".into()], SECOND_NS));
        summarize(&parse(&text).unwrap()[0], &seen, 9 * SECOND_NS)
    }

    #[test]
    fn figures_include_readers_that_were_hit() {
        let summary = summary("{probe: gap-max, tolerance: [0, 2000]}");
        let [figures] = &summary.protocols[..] else { panic!("{summary:?}") };
        assert!((8000.0..8100.0).contains(&figures.gap_max_ms), "{figures:?}");
        assert_eq!((figures.gap_max_at.as_str(), figures.frames_lost, figures.disconnects), ("cam on b", 79, 1));
    }

    #[test]
    fn names_readers_outside_the_freeze_probes() {
        for (probe, expected) in [
            ("{probe: gap-max, tolerance: 0}", &["cam on b"][..]),
            ("{probe: gap-max, readers: all, protocol: hls, tolerance: 0}", &["cam on a", "cam on b"]),
            ("{probe: readers-stalled, readers: all, tolerance: 0}", &["cam on a", "cam on b"]),
            ("{probe: recovery-time, tolerance: 0}", &[]),
        ] {
            let summary = summary(probe);
            let places: Vec<&str> = summary.unjudged.iter().map(|readers| readers.place.as_str()).collect();
            assert_eq!(places, expected, "{probe}");
            assert_eq!(summary.judged, 2 - expected.len(), "{probe}");
        }
    }
}
