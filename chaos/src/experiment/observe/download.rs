//! Downloads the workload's recordings from a playback server, and checks the numbered frames in them.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;

use super::ReaderRecord;
use super::recording::RecordedStretch;
use crate::experiment::run::Run;
use crate::experiment::target::{ApiClient, Node, retry};
use crate::experiment::{Result, SECOND_NS};
use crate::probe::clock::now_ns;
use crate::probe::hls::fragment;
use crate::probe::stamp::Stamp;

/// Time for the newest frames to reach the disk. Those that take longer count as lost.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// A playback server waits up to 5 s for other nodes.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(10);

/// All recorded frames of one path.
#[derive(Debug)]
pub(in crate::experiment) struct Download {
    /// The numbers of the frames from the method's start until the end of the run.
    window: Range<u32>,
    frame_ns: u64,
    /// The frames of each item of `/list`.
    clips: Vec<Vec<RecordedFrame>>,
}

#[derive(Debug)]
struct RecordedFrame {
    stamp: Stamp,
    is_intact: bool,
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

/// Downloads the recorded streams, if a probe asks for it.
pub(in crate::experiment) fn fetch_all(run: &Run) {
    if !run.experiment.probes().any(|probe| probe.probe.needs_download()) {
        return;
    }
    let (zero_ns, time) = {
        let seen = run.seen.lock();
        (seen.publishers.first().map_or(0, |first| first.time.start), seen.began_ns()..now_ns())
    };
    let mut downloads = Vec::new();
    for stream in run.experiment.workload.streams.iter().filter(|stream| stream.is_recorded()) {
        let (path, fps) = (run.path(&stream.path), u64::from(stream.fps));
        let next_seq = |at_ns: u64| (at_ns.saturating_sub(zero_ns) * fps / SECOND_NS + 1) as u32;
        let (window, mut latest) = (next_seq(time.start)..next_seq(time.end), None);
        let waited = retry(WRITE_TIMEOUT, || {
            let clips = latest.insert(fetch(run, &path)?);
            let is_written = clips.iter().flatten().any(|frame| frame.stamp.seq >= window.end);
            if is_written { Ok(()) } else { Err("the newest frames are missing".into()) }
        });
        if let Err(error) = waited {
            run.log_progress(&format!("cannot download the whole recording of {}: {error}", stream.path));
        }
        // Without figures, all probes fail.
        let Some(clips) = latest else { return };
        downloads.push((path, Download { window, frame_ns: SECOND_NS / fps, clips }));
    }
    run.seen.lock().downloads.extend(downloads);
}

fn fetch(run: &Run, path: &str) -> Result<Vec<Vec<RecordedFrame>>> {
    let node = bystander(run, path).ok_or("no node is running")?;
    let playback = node.playback.as_ref().ok_or("the playback server is off")?;
    let items: Vec<RecordedStretch> = playback.get(&format!("/list?path={path}"))?;
    items.iter().map(|item| fetch_clip(playback, path, item)).collect()
}

/// Prefers a node that no fault has hit, and then one that does not own the path.
fn bystander(run: &Run, path: &str) -> Option<Arc<Node>> {
    let (nodes, seen) = (run.running_nodes(), run.seen.lock());
    let owner = seen.owners().get(path).and_then(|epochs| Some(epochs.values().next_back()?.0));
    let hit = seen.hit_nodes();
    nodes.into_iter().min_by_key(|node| (hit.contains(&node.name), owner == Some(node.name.as_str())))
}

fn fetch_clip(playback: &ApiClient, path: &str, item: &RecordedStretch) -> Result<Vec<RecordedFrame>> {
    let start = item.start.parse::<Timestamp>().map_err(|error| error.to_string())?;
    let route = format!("/get?path={path}&start={start}&duration={}", item.duration);
    let response = playback.request("GET", &route, &Value::Null, DOWNLOAD_TIMEOUT)?;
    if response.status != 200 {
        return Err(format!("{route}: {} {:.200}", response.status, String::from_utf8_lossy(&response.body)));
    }
    let mut frames = Vec::new();
    fragment::units(&response.body, |sei, _| {
        let is_intact = |stamp: Stamp| sei.len() == stamp.sei_len() && stamp.matches(0, sei);
        frames.extend(Stamp::find(sei).map(|stamp| RecordedFrame { stamp, is_intact: is_intact(stamp) }));
    });
    Ok(frames)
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
