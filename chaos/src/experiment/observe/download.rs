//! Checks the numbered frames of a downloaded recording.

use std::collections::BTreeSet;
use std::ops::Range;

use super::ReaderRecord;
use crate::probe::stamp::Stamp;

/// All recorded frames of one path.
#[derive(Debug)]
pub(in crate::experiment) struct Download {
    /// The numbers of the frames from the method's start until the end of the run.
    pub(crate) window: Range<u32>,
    pub(crate) frame_ns: u64,
    /// The frames of each item of `/list`.
    pub(crate) clips: Vec<Vec<RecordedFrame>>,
}

#[derive(Debug)]
pub(crate) struct RecordedFrame {
    pub(crate) stamp: Stamp,
    pub(crate) is_intact: bool,
}

impl Download {
    /// Counts the frames that one of `readers` received but the recording lacks. `None` if they received none.
    pub(in crate::experiment) fn lost<'a>(&self, readers: impl Iterator<Item = &'a ReaderRecord>) -> Option<usize> {
        let received = readers.flat_map(|reader| &reader.sources).flat_map(|run| run.seqs.clone());
        let received: BTreeSet<u32> = received.filter(|seq| self.window.contains(seq)).collect();
        (!received.is_empty()).then(|| received.difference(&self.seqs()).count())
    }

    /// Counts the frames that were recorded twice. A standby's frames are its own, even if their numbers repeat.
    pub(in crate::experiment) fn duplicated(&self) -> usize {
        let mut known = BTreeSet::new();
        self.stamps().filter(|stamp| !known.insert((stamp.path, stamp.seq))).count()
    }

    /// Counts the frames that were altered, or cannot be decoded because they do not follow their predecessor.
    pub(in crate::experiment) fn corrupt(&self) -> usize {
        let mut count = 0;
        for clip in &self.clips {
            let mut next = None;
            for RecordedFrame { stamp, is_intact } in clip {
                let follows = next.replace((stamp.path, stamp.seq + 1)) == Some((stamp.path, stamp.seq));
                count += usize::from(!(*is_intact && (stamp.key || follows)));
            }
        }
        count
    }

    /// Returns the longest time in the window without a recorded frame, whether or not one was published.
    pub(in crate::experiment) fn longest_gap_ns(&self) -> u64 {
        let (mut next, mut longest) = (self.window.start, 0);
        for seq in self.seqs().into_iter().chain([self.window.end]) {
            longest = longest.max(seq.saturating_sub(next));
            next = seq + 1;
        }
        u64::from(longest) * self.frame_ns
    }

    /// Counts the files that it takes to download the window.
    pub(in crate::experiment) fn clip_count(&self) -> usize {
        self.clips.iter().filter(|clip| clip.iter().any(|frame| self.window.contains(&frame.stamp.seq))).count()
    }

    fn stamps(&self) -> impl Iterator<Item = Stamp> {
        self.clips.iter().flatten().map(|frame| frame.stamp)
    }

    /// Returns the numbers of the recorded frames in the window.
    fn seqs(&self) -> BTreeSet<u32> {
        self.stamps().map(|stamp| stamp.seq).filter(|seq| self.window.contains(seq)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::reader::tests::reader_of;
    use super::*;

    /// Returns the lost, duplicated and corrupt frames, the longest gap in frames, and the clips.
    fn figures(clips: &[&[(u16, Range<u32>)]]) -> [usize; 5] {
        let frame = |path, seq| RecordedFrame {
            stamp: Stamp { path, seq, key: seq % 10 == 0, sent_ns: 0, pad_len: 0 },
            is_intact: true,
        };
        let mut download = Download { window: 5..45, frame_ns: 1, clips: Vec::new() };
        for runs in clips {
            let frames = runs.iter().flat_map(|(path, seqs)| seqs.clone().map(move |seq| frame(*path, seq)));
            download.clips.push(frames.collect());
        }
        let lost = download.lost([reader_of(&[(0, 0..18), (1, 20..50)])].iter()).unwrap();
        [lost, download.duplicated(), download.corrupt(), download.longest_gap_ns() as usize, download.clip_count()]
    }

    #[test]
    fn figures_follow_the_frames() {
        assert_eq!(figures(&[&[(0, 0..18), (1, 20..50)]]), [0, 0, 0, 2, 1], "nobody received the gap");
        assert_eq!(figures(&[&[(0, 0..18), (1, 10..50)]]), [0, 0, 0, 0, 1], "a standby repeats its latest group");
        assert_eq!(figures(&[&[(0, 0..3)], &[(1, 20..50)]]), [13, 0, 0, 15, 1]);
        assert_eq!(figures(&[&[(0, 0..18), (0, 10..18)], &[(1, 21..40)]]), [6, 8, 1, 5, 2]);
        assert_eq!(figures(&[]), [38, 0, 0, 40, 0]);
    }
}
