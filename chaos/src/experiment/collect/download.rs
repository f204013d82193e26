//! Downloads the workload's recordings from a playback server.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;

use super::recording::RecordedStretch;
use crate::experiment::observe::{Download, RecordedFrame};
use crate::experiment::state::Run;
use crate::experiment::target::{ApiClient, Node, retry};
use crate::experiment::{Result, SECOND_NS};
use crate::probe::clock::now_ns;
use crate::probe::hls::fragment;
use crate::probe::stamp::Stamp;

/// Time for the newest frames to reach the disk. Those that take longer count as lost.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// A playback server waits up to 5 s for other nodes.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(10);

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
        let Some(mut clips) = latest else { return };
        if stream.shared_encoder {
            // All connections carry the same frames, so one may continue another's group, but not repeat it.
            clips.iter_mut().flatten().for_each(|frame| frame.stamp.path = 0);
        }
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
