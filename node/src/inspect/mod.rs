//! What a stream is, and who cannot play it. `weft inspect` asks a node about a path, or pulls a URL itself.
//!
//! [`watch`] reads the stream for some seconds, `meter` measures each track, and `advice` judges the figures.

mod advice;
mod meter;
#[cfg(test)]
mod tests;

use std::sync::atomic::Ordering;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use utoipa::ToSchema;
use weft_cluster::path::{Identity, SessionInfo};
use weft_cluster::stream::{Join, Start, Times, WorkerWaker};
use weft_cluster::{Fabric, SubscribeError};
use weft_proto::id::PathName;

use self::meter::StreamMeter;

/// How long a stream is watched unless somebody says otherwise, in seconds.
pub const SECONDS_DEFAULT: u64 = 5;

/// The most that may be asked for.
pub const SECONDS_MAX: u64 = 60;

/// The result of an inspection.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StreamReport {
    /// Seconds of media that were measured.
    pub seconds: f64,
    /// In the stream's order.
    pub tracks: Vec<TrackReport>,
    /// Frames of all tracks that were lost or damaged on their way here.
    pub lost_frames: u64,
    /// How often the publisher's clock leapt by more than 10 s. Only the path's owner sees that.
    pub clock_leaps: u64,
    /// Who will have trouble.
    pub findings: Vec<Finding>,
}

/// One track. What does not apply, or could not be measured, is null.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrackReport {
    /// `video`, `audio` or `data`.
    pub kind: String,
    /// As in the list of paths.
    pub codec: String,
    /// Such as `High`.
    pub profile: Option<String>,
    /// Such as `4.1`.
    pub level: Option<String>,
    /// In pixels.
    pub width: Option<u32>,
    /// In pixels.
    pub height: Option<u32>,
    /// In Hz.
    pub sample_rate: Option<u32>,
    /// Of audio.
    pub channel_count: Option<u32>,
    /// Frames that were seen.
    pub frames: u64,
    /// Frames per second.
    pub frame_rate: Option<f64>,
    /// Without the overhead of a protocol.
    pub bits_per_second: Option<u64>,
    /// The longest time from a keyframe to the next, or to the end of the inspection, in seconds.
    pub keyframe_interval: Option<f64>,
    /// Frames are shown in another order than they are sent.
    pub b_frames: bool,
    /// How often the timestamps skipped ahead.
    pub gaps: u64,
    /// The longest of these, in seconds.
    pub longest_gap: Option<f64>,
    /// Frames whose timestamp stood still or went back.
    pub stuck_frames: u64,
}

/// Something that will disappoint somebody.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Finding {
    /// Who.
    pub audience: String,
    /// What they will meet.
    pub problem: String,
    /// What to set in the encoder.
    pub fix: String,
}

impl StreamReport {
    /// With the finding that the stream ended during the inspection.
    pub fn ended_early(mut self, why: &str) -> Self {
        let problem = format!("the stream ended after {:.1} s: {why}", self.seconds);
        let fix = "check the network, and how many clients the camera allows".into();
        self.findings.push(Finding { audience: advice::ALL.into(), problem, fix });
        self
    }
}

/// Reads a path for `duration`, and longer if that has not shown a keyframe interval. Starts a source that is on demand.
pub async fn watch(fabric: &Fabric, path: PathName, duration: Duration) -> Result<StreamReport, SubscribeError> {
    let identity = Identity { user: String::new(), address: None };
    let info = SessionInfo { kind: "hidden", id: uuid::Uuid::new_v4().to_string(), identity };
    let (join, waker) = (Join { from: Start::Everything, times: Times::True, pace: None }, WorkerWaker::new());
    let mut subscription = match fabric.subscribe(path.clone(), info.clone(), join, &waker).await {
        Err(SubscribeError::TooManyReaders) => fabric.subscribe_internal(path, info, join, &waker).await?,
        subscribed => subscribed?,
    };
    let stream = subscription.stream().clone();
    let leaps = || stream.counters().clock_leaps.load(Ordering::Relaxed);
    let (mut meter, mut batch) = (StreamMeter::new(subscription.tracks().clone()), Vec::new());
    let (began, leaps_before) = (Instant::now(), leaps());
    let mut is_live = false;
    loop {
        let has_more = subscription.read(&mut batch).more;
        batch.drain(..).for_each(|delivery| meter.add(&delivery.entry));
        if !is_live {
            // A reader's start leaves out pictures up to a keyframe, which is no loss. That one may be still to come.
            meter.forget_losses();
            is_live = !has_more && meter.has_keyframes(1);
        }
        let limit = if meter.has_keyframes(2) { duration } else { duration.max(KEYFRAME_WITHIN) };
        if began.elapsed() >= limit || subscription.ended().is_some() {
            break;
        }
        sleep(if has_more { Duration::ZERO } else { READ_EVERY }).await;
    }
    let report = StreamReport { clock_leaps: leaps() - leaps_before, ..meter.report() };
    Ok(StreamReport { findings: advice::findings(&report), ..report })
}

/// x264 sends a keyframe every 10 s by default.
const KEYFRAME_WITHIN: Duration = Duration::from_secs(12);

/// Timestamps are measured, not arrivals, so nothing needs a wake-up.
const READ_EVERY: Duration = Duration::from_millis(100);
