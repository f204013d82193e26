//! Analyzes a stream and reports playback problems. `weft inspect` queries a node about a path, or pulls a URL itself.
//!
//! [`watch`] reads the stream for a few seconds, `meter` measures each track, and `advice` evaluates the results.

mod advice;
mod meter;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use utoipa::ToSchema;
use weft_cluster::path::{Identity, SessionInfo};
use weft_cluster::stream::{Delivery, Join, Start, Times, WorkerWaker};
use weft_cluster::{Fabric, SubscribeError};
use weft_config::audio::AudioTarget;
use weft_proto::id::PathName;
use weft_proto::media::TimedMessage;

use self::meter::StreamMeter;
use crate::convert::{Conversions, source_track};

/// Default inspection duration, in seconds.
pub const SECONDS_DEFAULT: u64 = 5;

/// Maximum inspection duration, in seconds.
pub const SECONDS_MAX: u64 = 60;

/// The result of an inspection.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StreamReport {
    /// Seconds of media that were measured.
    pub seconds: f64,
    /// The tracks, in stream order.
    pub tracks: Vec<TrackReport>,
    /// Frames lost or damaged in transit, across all tracks.
    pub lost_frames: u64,
    /// Number of times the publisher's clock jumped by more than 10 s. Only the path's owner detects this.
    pub clock_leaps: u64,
    /// The audio conversions that readers can get.
    #[serde(default)]
    pub conversions: Vec<ConversionReport>,
    /// The path's renditions, best first.
    #[serde(default)]
    pub renditions: Vec<RenditionReport>,
    /// The timed data that arrived meanwhile.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data: Vec<DataReport>,
    /// Problems that will affect viewers.
    pub findings: Vec<Finding>,
}

/// The messages of one name.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DataReport {
    /// The name.
    pub name: String,
    /// Their rate.
    pub messages_per_second: f64,
    /// The rate of their payloads.
    pub bytes_per_second: f64,
}

/// A rendition of the inspected path.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RenditionReport {
    /// Its name.
    pub name: String,
    /// The path that carries it.
    pub path: String,
    /// Its position among the video tracks of that path, from 1.
    pub track: u8,
    /// The ids of the sessions that read it now, on all nodes.
    pub readers: Vec<String>,
}

/// An audio conversion that runs while a reader needs it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ConversionReport {
    /// The original codec, named as in the path list.
    pub from: String,
    /// The codec that readers get.
    pub to: String,
    /// The number of readers that get it now, on all nodes.
    pub readers: u64,
}

/// Measurements of one track. Fields that do not apply or could not be measured are null.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrackReport {
    /// `video`, `audio` or `data`.
    pub kind: String,
    /// Codec name, as in the path list.
    pub codec: String,
    /// Codec profile, such as `High`.
    pub profile: Option<String>,
    /// Codec level, such as `4.1`.
    pub level: Option<String>,
    /// Width in pixels.
    pub width: Option<u32>,
    /// Height in pixels.
    pub height: Option<u32>,
    /// Sample rate in Hz.
    pub sample_rate: Option<u32>,
    /// Number of audio channels.
    pub channel_count: Option<u32>,
    /// Number of frames received.
    pub frames: u64,
    /// Frames per second.
    pub frame_rate: Option<f64>,
    /// Bitrate, excluding protocol overhead.
    pub bits_per_second: Option<u64>,
    /// The longest time from a keyframe to the next, or to the end of the inspection, in seconds.
    pub keyframe_interval: Option<f64>,
    /// Whether presentation order differs from decoding order.
    pub b_frames: bool,
    /// Number of forward jumps in the timestamps.
    pub gaps: u64,
    /// The longest jump, in seconds.
    pub longest_gap: Option<f64>,
    /// Number of frames whose timestamp repeated or went backwards.
    pub stuck_frames: u64,
}

/// A problem that affects some viewers.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Finding {
    /// The affected viewers.
    pub audience: String,
    /// A description of the problem.
    pub problem: String,
    /// The encoder setting that fixes it.
    pub fix: String,
}

impl StreamReport {
    /// Adds a finding that the stream ended during the inspection.
    pub fn ended_early(mut self, why: &str) -> Self {
        let problem = format!("the stream ended after {:.1} s: {why}", self.seconds);
        let fix = "check the network, and how many clients the camera allows".into();
        self.findings.push(Finding { audience: advice::ALL.into(), problem, fix });
        self
    }
}

/// Reads a path for `duration`, or longer if needed to see a keyframe interval. Starts an on-demand source.
pub async fn watch(
    fabric: &Fabric,
    conversions: &Conversions,
    path: PathName,
    duration: Duration,
) -> Result<StreamReport, SubscribeError> {
    let converts = conversions.settings(&path).is_some();
    let identity = Identity { user: String::new(), address: None };
    let info = SessionInfo { kind: "hidden", id: uuid::Uuid::new_v4().to_string(), identity };
    let (join, waker) = (Join { from: Start::Everything, times: Times::True, pace: None }, WorkerWaker::new());
    let subscription = match fabric.subscribe(path.clone(), info.clone(), join, &waker).await {
        Err(SubscribeError::TooManyReaders) => fabric.subscribe_internal(path, info, join, &waker).await?,
        subscribed => subscribed?,
    };
    let mut subscription = subscription.with_covered_audio().with_messages();
    let mut messages = BTreeMap::<String, [usize; 2]>::new();
    let stream = subscription.stream().clone();
    let leaps = || stream.counters().clock_leaps.load(Ordering::Relaxed);
    let (mut meter, mut batch) = (StreamMeter::new(subscription.tracks().clone()), Vec::new());
    let (began, leaps_before) = (Instant::now(), leaps());
    let mut is_live = false;
    loop {
        let has_more = subscription.read(&mut batch).more;
        for Delivery { entry, .. } in batch.drain(..) {
            meter.add(&entry);
            if let Some(TimedMessage { content, .. }) = entry.message() {
                let [count, bytes] = messages.entry(content.name).or_default();
                *count += 1;
                *bytes += content.payload.len();
            }
        }
        if !is_live {
            // A new reader skips video up to the first keyframe, which may not have arrived yet. That is not loss.
            meter.forget_losses();
            is_live = !has_more && meter.has_keyframes(1);
        }
        let limit = if meter.has_keyframes(2) { duration } else { duration.max(KEYFRAME_WAIT) };
        if began.elapsed() >= limit || subscription.ended().is_some() {
            break;
        }
        sleep(if has_more { Duration::ZERO } else { POLL_INTERVAL }).await;
    }
    let tracks = stream.tracks().filter(|_| converts);
    let conversions = AudioTarget::ALL.into_iter().filter_map(|target| {
        let from = source_track(target, tracks.as_ref()?)?.1.codec.label().to_owned();
        Some(ConversionReport { from, to: target.label().to_owned(), readers: 0 })
    });
    let report =
        StreamReport { clock_leaps: leaps() - leaps_before, conversions: conversions.collect(), ..meter.report() };
    let data = messages.into_iter().map(|(name, sums)| {
        let [messages_per_second, bytes_per_second] = sums.map(|sum| sum as f64 / report.seconds.max(1.0));
        DataReport { name, messages_per_second, bytes_per_second }
    });
    Ok(StreamReport { findings: advice::findings(&report), data: data.collect(), ..report })
}

/// x264 sends a keyframe every 10 s by default.
const KEYFRAME_WAIT: Duration = Duration::from_secs(12);

/// Polling is enough, because the meter uses timestamps rather than arrival times.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
