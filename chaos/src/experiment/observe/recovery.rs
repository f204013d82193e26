//! The time from the end of a fault until readers have live frames.
//!
//! Faults may overlap, and a reader need not recover from one while another is active. The time during other faults
//! therefore does not count. Steps that only add readers are no such excuse.

use std::ops::Range;

use super::{Observations, ReaderRecord};

/// Returns the longest recovery of any of `readers` from any fault. `None` if no fault has ended for them.
pub(crate) fn longest_ns(seen: &Observations, readers: &[&ReaderRecord], now_ns: u64) -> Option<u64> {
    let disturbed = disturbed_times(seen, now_ns);
    let ended = seen.faults.iter().filter(|fault| fault.is_over && fault.action.is_fault());
    let recoveries = ended.filter_map(|fault| {
        let end_ns = fault.time.end;
        let recovered_ns = readers.iter().filter_map(|reader| reader.recovered_ns(end_ns, now_ns)).max()?;
        Some(calm_ns(&disturbed, end_ns..recovered_ns))
    });
    recoveries.max()
}

/// Returns the times during which a fault was active, in order and without overlaps.
fn disturbed_times(seen: &Observations, now_ns: u64) -> Vec<Range<u64>> {
    let mut times: Vec<Range<u64>> = Vec::new();
    // Faults are recorded in the order in which they begin.
    for fault in seen.faults.iter().filter(|fault| fault.action.is_fault() && !fault.action.adds_readers()) {
        let end_ns = if fault.is_over { fault.time.end } else { now_ns };
        match times.last_mut() {
            Some(last) if fault.time.start <= last.end => last.end = last.end.max(end_ns),
            _ => times.push(fault.time.start..end_ns),
        }
    }
    times
}

/// Returns how much of `time` is outside `disturbed`.
fn calm_ns(disturbed: &[Range<u64>], time: Range<u64>) -> u64 {
    let first = disturbed.partition_point(|fault| fault.end <= time.start);
    let overlapping = disturbed[first..].iter().take_while(|fault| fault.start < time.end);
    let excused_ns: u64 = overlapping.map(|fault| fault.end.min(time.end) - fault.start.max(time.start)).sum();
    time.end.saturating_sub(time.start + excused_ns)
}

#[cfg(test)]
mod tests {
    use super::super::FaultRecord;
    use super::super::reader::tests::{deliver, reader_of};
    use super::*;
    use crate::experiment::SECOND_NS;
    use crate::experiment::schema::Action;

    /// Builds a run with two readers that froze at 1 s, and these finished faults.
    fn frozen_run(faults: &[(Action, Range<u64>)]) -> Observations {
        let readers = vec![reader_of(&[(0, 0..11)]), reader_of(&[(0, 0..11)])];
        let mut seen = Observations { readers, ..Observations::default() };
        for (index, (action, seconds)) in faults.iter().enumerate() {
            seen.faults.push(FaultRecord::begin(index, *action, Vec::new(), seconds.start * SECOND_NS));
            seen.end_fault(index, seconds.end * SECOND_NS);
            seen.faults[index].is_over = true;
        }
        seen
    }

    fn longest_s(seen: &Observations, now_s: u64) -> Option<u64> {
        let readers: Vec<_> = seen.readers.iter().collect();
        longest_ns(seen, &readers, now_s * SECOND_NS).map(|time_ns| time_ns / SECOND_NS)
    }

    #[test]
    fn slowest_reader_decides() {
        let mut seen = frozen_run(&[(Action::Partition, 1..5)]);
        deliver(&mut seen.readers[0], 60..61, 0, 6);
        assert_eq!(longest_s(&seen, 7), Some(2), "the other reader still waits");
        deliver(&mut seen.readers[1], 80..81, 0, 8);
        assert_eq!(longest_s(&seen, 30), Some(3));
    }

    #[test]
    fn only_live_frames_end_a_recovery() {
        let mut seen = frozen_run(&[(Action::Partition, 1..5)]);
        seen.readers.truncate(1);
        deliver(&mut seen.readers[0], 45..46, 0, 5);
        assert_eq!(longest_s(&seen, 7), Some(2), "sent before the fault ended");
        deliver(&mut seen.readers[0], 55..56, 0, 8);
        assert_eq!(longest_s(&seen, 9), Some(4), "too old");
        deliver(&mut seen.readers[0], 95..96, 0, 10);
        assert_eq!(longest_s(&seen, 30), Some(5));
    }

    #[test]
    fn earlier_fault_is_not_forgotten() {
        let mut seen = frozen_run(&[(Action::Partition, 1..2), (Action::NodeKill, 20..21)]);
        for reader in &mut seen.readers {
            deliver(reader, 90..91, 0, 9);
            deliver(reader, 220..221, 0, 22);
        }
        assert_eq!(longest_s(&seen, 30), Some(7));
    }

    #[test]
    fn time_during_other_faults_is_excused() {
        let faults = [(Action::Partition, 1..2), (Action::NodeKill, 3..8), (Action::NodePause, 4..6)];
        assert_eq!(longest_s(&frozen_run(&faults), 10), Some(3));
        let harmless = [(Action::Partition, 1..2), (Action::ReaderStorm, 3..8), (Action::Wait, 8..9)];
        assert_eq!(longest_s(&frozen_run(&harmless), 10), Some(8));
    }

    #[test]
    fn unfinished_fault_is_not_measured() {
        let mut seen = frozen_run(&[(Action::Wait, 0..1), (Action::PublisherFlap, 1..2)]);
        seen.faults[1].is_over = false;
        assert_eq!(longest_s(&seen, 10), None);
    }
}
