//! Observations of one reader across all its connections.
//!
//! All publishers of a stream number their frames from a shared clock, like encoders fed by one camera. A missing
//! number is therefore a loss regardless of which publisher should have sent it, and a standby that repeats its latest
//! group causes none. Only a new frame ends a gap: a reader that receives old frames again still shows frozen video.

use std::collections::BTreeMap;
use std::ops::Range;

use hdrhistogram::Histogram;

use super::timeline::ReaderTimeline;
use crate::experiment::SECOND_NS;
use crate::experiment::schema::Protocol;
use crate::probe::reader::ReceivedFrame;
use crate::probe::stamp::Stamp;

/// Maximum number of gaps, repeats and interleaved frames recorded per reader.
const EVENTS_MAX: usize = 10_000;
/// Maximum age of a live frame.
const LIVE_NS: u64 = SECOND_NS;
/// How long after a reconnect frames without stamps are ignored, because they may be the node's buffered group.
const REPLAY_NS: u64 = SECOND_NS / 2;

#[derive(Debug)]
pub(crate) struct ReaderRecord {
    pub(crate) node: String,
    pub(crate) path: String,
    pub(crate) protocol: Protocol,
    /// Whether a step added this reader temporarily.
    pub(crate) is_added: bool,
    /// Whether it reads a pulled copy. Its frames carry the original publisher's stamps, whichever node pulled them.
    pub(crate) reads_copy: bool,
    /// Whether all publishers send the same slices, so that one may continue another's group.
    pub(crate) has_shared_encoder: bool,
    /// The rendition that it reads instead of the original.
    pub(crate) rendition: Option<String>,
    /// Whether its frames carry the publisher's stamps. Otherwise, each connection numbers them as they arrive.
    pub(crate) has_stamps: bool,
    /// The stream's nominal frame interval.
    pub(crate) frame_ns: u64,
    /// Inter-arrival times of new frames in nanoseconds.
    pub(crate) intervals: Histogram<u32>,
    /// Publisher-to-reader latencies in nanoseconds, excluding the buffered frames at the start of a connection.
    pub(crate) latencies: Histogram<u32>,
    /// Inter-arrival gaps long enough for a viewer to notice.
    gaps: Vec<Range<u64>>,
    pub(crate) disconnects: Vec<u64>,
    pub(crate) first_frame_ns: Option<u64>,
    pub(crate) behind_ns: Option<u64>,
    pub(crate) lost: u64,
    pub(crate) repeats: Vec<Repeat>,
    pub(crate) timeline: ReaderTimeline,
    pub(crate) corrupt: u64,
    /// Arrival times of frames from a different publisher in the middle of a group.
    pub(crate) interleaved: Vec<u64>,
    /// Not limited, because the checks of fencing and of recordings need all of them.
    pub(super) sources: Vec<FrameRun>,
    /// For the end of each fault, the arrival of the first live frame that was sent after it.
    recoveries: BTreeMap<u64, Option<u64>>,
    /// The last frame that it had not received before.
    newest: Option<ReceivedFrame>,
    highest_seq: Option<u32>,
    /// The previous frame on the current connection.
    previous: Option<Stamp>,
}

/// A frame whose sequence number repeated or went backwards for the same publisher.
#[derive(Debug)]
pub(crate) struct Repeat {
    pub(crate) arrived_ns: u64,
    pub(crate) stamp: Stamp,
    /// Sequence number of the previous frame.
    pub(crate) after: u32,
}

/// A run of consecutive frames from one publisher.
#[derive(Debug)]
pub(super) struct FrameRun {
    pub(super) publisher: u16,
    pub(super) sent: Range<u64>,
    pub(super) seqs: Range<u32>,
    /// Arrival time of the first frame.
    pub(super) arrived_ns: u64,
}

impl ReaderRecord {
    pub(crate) fn new(node: &str, path: &str, protocol: Protocol, fps: u32, is_added: bool) -> Self {
        Self {
            node: node.into(),
            path: path.into(),
            protocol,
            is_added,
            reads_copy: false,
            has_shared_encoder: false,
            rendition: None,
            has_stamps: true,
            frame_ns: SECOND_NS / u64::from(fps),
            intervals: Self::histogram(),
            latencies: Self::histogram(),
            gaps: Vec::new(),
            disconnects: Vec::new(),
            first_frame_ns: None,
            behind_ns: None,
            lost: 0,
            repeats: Vec::new(),
            timeline: ReaderTimeline::default(),
            corrupt: 0,
            interleaved: Vec::new(),
            sources: Vec::new(),
            recoveries: BTreeMap::new(),
            newest: None,
            highest_seq: None,
            previous: None,
        }
    }

    pub(crate) fn name(&self) -> String {
        format!("{} on {}", self.rendition.as_deref().unwrap_or_else(|| self.protocol.title()), self.node)
    }

    /// Returns its path without the run's prefix, which has two parts.
    pub(crate) fn stream(&self) -> &str {
        self.path.splitn(3, '/').last().unwrap_or(&self.path)
    }

    /// Creates a histogram that covers one microsecond to one day with 1 % precision.
    pub(crate) fn histogram() -> Histogram<u32> {
        Histogram::new_with_bounds(1000, 86_400 * SECOND_NS, 2).unwrap_or_else(|_| unreachable!("constants are valid"))
    }

    /// Resets the statistics collected during startup. Rule violations are kept.
    pub(super) fn begin(&mut self) {
        self.intervals.reset();
        self.latencies.reset();
        self.gaps.clear();
        self.disconnects.clear();
        self.lost = 0;
        self.timeline = ReaderTimeline::default();
    }

    /// Records a frame. `joining` spans from the connection's first request to its acceptance.
    pub(crate) fn frame(&mut self, frame: ReceivedFrame, joining: &Range<u64>) {
        let ReceivedFrame { stamp, arrived_ns, is_corrupt, .. } = frame;
        let is_new = self.is_new(frame, joining);
        self.corrupt += u64::from(is_corrupt);
        self.follow_source(stamp, arrived_ns);
        self.lost += self.highest_seq.map_or(0, |highest| stamp.seq.saturating_sub(highest + 1).into());
        self.highest_seq = self.highest_seq.max(Some(stamp.seq));
        if stamp.key {
            self.first_frame_ns.get_or_insert(arrived_ns - joining.start);
        }
        if stamp.sent_ns > joining.end {
            self.latencies.saturating_record(arrived_ns.saturating_sub(stamp.sent_ns));
            if self.has_stamps {
                self.timeline.add(stamp.seq, frame.timestamp, self.frame_ns);
            }
        }
        if is_new {
            self.end_gap(frame);
            self.note_recovery(frame);
        }
    }

    fn is_new(&self, frame: ReceivedFrame, joining: &Range<u64>) -> bool {
        if self.has_stamps {
            return self.highest_seq.is_none_or(|highest| frame.stamp.seq > highest);
        }
        let has_reconnected = self.newest.is_some_and(|newest| newest.arrived_ns < joining.end);
        !has_reconnected || frame.arrived_ns >= joining.end + REPLAY_NS
    }

    fn end_gap(&mut self, frame: ReceivedFrame) {
        let Some(before) = self.newest.replace(frame) else { return };
        let interval = frame.arrived_ns.saturating_sub(before.arrived_ns);
        self.intervals.saturating_record(interval);
        if interval > self.noticeable_ns() {
            self.note_gap(before.arrived_ns..frame.arrived_ns);
        }
    }

    /// Records a gap. In a long run, it may replace the shortest one.
    fn note_gap(&mut self, gap: Range<u64>) {
        self.gaps.push(gap);
        if self.gaps.len() > EVENTS_MAX
            && let Some((shortest, _)) = self.gaps.iter().enumerate().min_by_key(|(_, gap)| gap.end - gap.start)
        {
            self.gaps.remove(shortest);
        }
    }

    fn note_recovery(&mut self, ReceivedFrame { stamp, arrived_ns, .. }: ReceivedFrame) {
        if arrived_ns > stamp.sent_ns + LIVE_NS {
            return;
        }
        let latest_first = self.recoveries.range_mut(..=stamp.sent_ns).rev();
        for (_, recovered_ns) in latest_first.take_while(|(_, recovered_ns)| recovered_ns.is_none()) {
            *recovered_ns = Some(arrived_ns);
        }
    }

    /// Starts waiting for a live frame. An added reader does not wait, because it may have left on purpose.
    pub(super) fn fault_ended(&mut self, end_ns: u64) {
        if !self.is_added {
            self.recoveries.insert(end_ns, None);
        }
    }

    /// Returns when it had live frames after the fault that ended at `end_ns`, or `now_ns` if it still waits for them.
    pub(crate) fn recovered_ns(&self, end_ns: u64, now_ns: u64) -> Option<u64> {
        self.recoveries.get(&end_ns).map(|recovered_ns| recovered_ns.unwrap_or(now_ns))
    }

    fn follow_source(&mut self, stamp: Stamp, arrived_ns: u64) {
        let previous = self.previous.replace(stamp);
        let same = previous.filter(|previous| previous.path == stamp.path);
        // Like a standby, a new pull begins with the newest keyframe.
        let may_repeat = self.reads_copy && stamp.key;
        let later = same.filter(|previous| stamp.seq <= previous.seq && !may_repeat && self.repeats.len() < EVENTS_MAX);
        self.repeats.extend(later.map(|previous| Repeat { arrived_ns, stamp, after: previous.seq }));
        // Over UDP, the new publisher's first keyframe may have been lost.
        let may_lose = matches!(self.protocol, Protocol::RtspUdp | Protocol::Webrtc);
        let continues = self.has_shared_encoder && previous.is_some_and(|previous| stamp.seq == previous.seq + 1);
        let can_begin = stamp.key || may_lose || continues;
        if previous.is_some() && same.is_none() && !can_begin && self.interleaved.len() < EVENTS_MAX {
            self.interleaved.push(arrived_ns);
        }
        match self.sources.last_mut() {
            Some(run) if same.is_some_and(|previous| stamp.seq == previous.seq + 1) => {
                (run.sent.end, run.seqs.end) = (stamp.sent_ns, stamp.seq + 1);
            }
            _ => {
                let (sent, seqs) = (stamp.sent_ns..stamp.sent_ns, stamp.seq..stamp.seq + 1);
                self.sources.push(FrameRun { publisher: stamp.path, sent, seqs, arrived_ns });
            }
        }
    }

    pub(crate) fn disconnected(&mut self, now_ns: u64) {
        self.timeline.disconnected();
        if self.previous.take().is_some() {
            self.disconnects.push(now_ns);
        }
    }

    /// Returns the time since the last new frame, or 0 for an added reader, which may have left on purpose.
    pub(crate) fn silence_ns(&self, now_ns: u64) -> u64 {
        self.newest.filter(|_| !self.is_added).map_or(0, |newest| now_ns.saturating_sub(newest.arrived_ns))
    }

    /// Returns the longest time without a new frame, including a gap that is still open.
    pub(crate) fn longest_gap_ns(&self, now_ns: u64) -> u64 {
        self.intervals.max().max(self.silence_ns(now_ns))
    }

    /// Returns the longest wait for the first keyframe or between two frames.
    pub(crate) fn longest_wait_ns(&self) -> Option<u64> {
        self.first_frame_ns.map(|first_ns| first_ns.max(self.intervals.max()))
    }

    /// Returns all gaps, including one that is still open.
    pub(crate) fn gaps(&self, now_ns: u64) -> impl Iterator<Item = Range<u64>> {
        let open = Some(self.silence_ns(now_ns)).filter(|silence| *silence > self.noticeable_ns());
        self.gaps.iter().cloned().chain(open.map(|silence| now_ns - silence..now_ns))
    }

    /// Whether the reader has received no frame that was sent within the last second.
    pub(crate) fn is_stalled(&self, now_ns: u64) -> bool {
        !self.is_added && self.newest.is_none_or(|newest| newest.stamp.sent_ns + LIVE_NS < now_ns)
    }

    /// Returns the gap threshold: two frame intervals, plus an allowance for the 200 ms parts of HLS.
    fn noticeable_ns(&self) -> u64 {
        2 * self.frame_ns + if self.protocol == Protocol::Hls { SECOND_NS / 4 } else { 0 }
    }
}

#[cfg(test)]
pub(in crate::experiment) mod tests {
    use super::*;

    /// Builds a reader on node a that received these frames without delay, at 10 fps with a keyframe every tenth frame.
    pub(in crate::experiment) fn reader_of(runs: &[(u16, Range<u32>)]) -> ReaderRecord {
        let mut reader = ReaderRecord::new("a", "cam", Protocol::Rtsp, 10, false);
        for (path, seq) in runs.iter().flat_map(|(path, seqs)| seqs.clone().map(|seq| (*path, seq))) {
            let stamp = Stamp { path, seq, key: seq % 10 == 0, sent_ns: u64::from(seq) * SECOND_NS / 10, pad_len: 0 };
            reader.frame(ReceivedFrame { stamp, arrived_ns: stamp.sent_ns, timestamp: 0, is_corrupt: false }, &(0..0));
        }
        reader
    }

    #[test]
    fn distinguishes_loss_repeats_and_interleaving() {
        let counts = |runs| {
            Some(reader_of(runs))
                .map(|reader| [reader.lost, reader.repeats.len() as u64, reader.interleaved.len() as u64])
                .unwrap()
        };
        assert_eq!(counts(&[(0, 0..15), (1, 10..30)]), [0, 0, 0], "a standby starts with its latest group");
        assert_eq!(counts(&[(0, 0..15), (1, 20..30)]), [5, 0, 0]);
        assert_eq!(counts(&[(0, 0..15), (0, 14..30)]), [0, 1, 0]);
        assert_eq!(counts(&[(0, 0..10), (1, 10..12), (0, 12..13), (1, 12..20)]), [0, 0, 2]);
    }

    #[test]
    fn pause_detected_despite_buffered_frames() {
        for first_read in [1, 5] {
            let mut reader = ReaderRecord::new("a", "cam", Protocol::Rtsp, 10, true);
            // Two frames sent before the reader joined at 1 s, then a live frame after the skip.
            for (seq, sent, read) in [(0, 0, first_read), (1, 0, 5), (50, 5, 5)] {
                let stamp = Stamp { path: 0, seq, key: seq % 10 == 0, sent_ns: sent * SECOND_NS, pad_len: 0 };
                let frame = ReceivedFrame { stamp, arrived_ns: read * SECOND_NS, timestamp: 0, is_corrupt: false };
                reader.frame(frame, &(SECOND_NS..SECOND_NS));
            }
            assert_eq!(reader.longest_wait_ns().map(|wait_ns| wait_ns / SECOND_NS), Some(4));
        }
    }

    /// Delivers the frames `seqs` of a stream at 10 fps all at once, on a connection that began at `joined_s`.
    pub(in crate::experiment) fn deliver(reader: &mut ReaderRecord, seqs: Range<u32>, joined_s: u64, arrived_s: u64) {
        let joined_ns = joined_s * SECOND_NS;
        for seq in seqs {
            let sent_ns = u64::from(seq) * SECOND_NS / 10;
            let stamp = Stamp { path: 0, seq, key: seq % 10 == 0, sent_ns, pad_len: 0 };
            let frame = ReceivedFrame { stamp, arrived_ns: arrived_s * SECOND_NS, timestamp: 0, is_corrupt: false };
            reader.frame(frame, &(joined_ns..joined_ns));
        }
    }

    fn gap_seconds(reader: &ReaderRecord, now_s: u64) -> Vec<(u64, u64)> {
        reader.gaps(now_s * SECOND_NS).map(|gap| (gap.start / SECOND_NS, gap.end / SECOND_NS)).collect()
    }

    #[test]
    fn old_frames_do_not_end_a_gap() {
        let mut reader = reader_of(&[(0, 0..21)]);
        reader.disconnected(14 * SECOND_NS);
        deliver(&mut reader, 20..21, 14, 14);
        assert_eq!(gap_seconds(&reader, 20), [(2, 20)]);
        deliver(&mut reader, 270..271, 14, 27);
        assert_eq!(gap_seconds(&reader, 27), [(2, 27)]);
        assert_eq!(reader.intervals.max() / SECOND_NS, 25);
    }

    #[test]
    fn unstamped_replay_does_not_end_a_gap() {
        let mut reader = reader_of(&[(0, 0..21)]);
        reader.has_stamps = false;
        reader.disconnected(14 * SECOND_NS);
        deliver(&mut reader, 0..5, 14, 14);
        deliver(&mut reader, 5..6, 14, 27);
        assert_eq!(gap_seconds(&reader, 27), [(2, 27)]);
    }

    #[test]
    fn end_of_a_long_run_is_recorded() {
        let mut runs: Vec<_> = (0..=EVENTS_MAX as u32).map(|n| (0, n * 10..n * 10 + 1)).collect();
        runs.push((1, 200_000..200_010));
        let reader = reader_of(&runs);
        let gaps = gap_seconds(&reader, 20_001);
        assert_eq!((gaps.len(), gaps.last()), (EVENTS_MAX, Some(&(10_000, 20_000))));
        assert_eq!(reader.sources.last().unwrap().seqs, 200_000..200_010);
    }

    #[test]
    fn open_gap_is_reported() {
        let reader = reader_of(&[(0, 0..11), (0, 20..31)]);
        let gaps: Vec<_> = reader.gaps(9 * SECOND_NS).map(|gap| gap.start / SECOND_NS..gap.end / SECOND_NS).collect();
        assert_eq!(gaps, [1..2, 3..9]);
        assert!(reader.is_stalled(9 * SECOND_NS) && !reader.is_stalled(3 * SECOND_NS));
    }
}
