//! The state of each output on this node, for the API, the metrics and placement.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use utoipa::ToSchema;
use weft_proto::id::PathName;

use super::encoder::{Encoder, EncoderChoice};

/// The speed is taken over this many measurements.
const MEASUREMENTS: usize = 10;

/// An output below this speed is too slow.
const SPEED_MIN: f64 = 0.9;

/// A node counts as overloaded for this long after an output was too slow, so that moved outputs do not come straight back.
const OVERLOAD_MEMORY: Duration = Duration::from_secs(60);

/// An output that has failed for this long may do better on another node.
const FAILING_MAX: Duration = Duration::from_secs(10);

/// The state of a transcoded output.
#[derive(Clone, Debug, Default, PartialEq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TranscoderStatus {
    /// The node that runs it; empty if none does.
    pub node: String,
    /// ffmpeg's name for the encoder in use, such as `libx264` or `h264_vaapi`.
    pub encoder: Option<&'static str>,
    /// The share of the original's recent frames that it has kept up with: 1 in real time, and 0 while it is not running.
    pub speed: f64,
    /// Why it last failed or skipped frames, or why it cannot start.
    pub last_error: Option<String>,
}

impl std::fmt::Display for TranscoderStatus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.node.as_str(), self.encoder) {
            ("", _) => f.write_str("cannot start")?,
            (node, None) => write!(f, "starting on {node}")?,
            (node, Some(encoder)) => write!(f, "on {node} with {encoder}, speed {:.2}", self.speed)?,
        }
        self.last_error.iter().try_for_each(|error| write!(f, "; last error: {error}"))
    }
}

/// The result of a node's trials of its encoders.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct EncoderStatus {
    /// ffmpeg's name for the encoder that the node uses. `null` if none works, or if none has been tried yet.
    pub encoder: Option<String>,
    /// Why each of the others that it has tried does not work.
    pub errors: Vec<String>,
}

impl From<Result<EncoderChoice, String>> for EncoderStatus {
    fn from(result: Result<EncoderChoice, String>) -> Self {
        match result {
            Ok(choice) => Self { encoder: Some(choice.best.name().to_owned()), errors: choice.complaints },
            Err(error) => Self { encoder: None, errors: vec![error] },
        }
    }
}

/// The outputs that are assigned to this node.
#[derive(Debug, Default)]
pub(super) struct StatusBoard {
    outputs: BTreeMap<PathName, OutputState>,
    overloaded_at: Option<Instant>,
    pub(super) failures: u64,
    pub(super) skipped_frames: u64,
}

#[derive(Debug, Default)]
struct OutputState {
    encoder: Option<Encoder>,
    /// The frames that were taken and skipped in each recent interval.
    frames: VecDeque<(u64, u64)>,
    last_error: Option<String>,
    failing_since: Option<Instant>,
}

impl OutputState {
    fn speed(&self) -> f64 {
        let (fed, skipped) = self.frames.iter().fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
        match self.encoder.filter(|_| self.failing_since.is_none()) {
            None => 0.0,
            Some(_) if skipped == 0 => 1.0,
            Some(_) => (fed * 100 / (fed + skipped)) as f64 / 100.0,
        }
    }

    fn is_slow(&self) -> bool {
        self.frames.iter().filter(|(_, skipped)| *skipped > 0).count() > 1 && self.speed() < SPEED_MIN
    }
}

impl StatusBoard {
    /// Keeps exactly these outputs.
    pub(super) fn assign(&mut self, paths: &[PathName]) {
        self.outputs.retain(|path, _| paths.contains(path));
        paths.iter().for_each(|path| _ = self.outputs.entry(path.clone()).or_default());
    }

    /// Notes that a process has begun to feed an output.
    pub(super) fn begin(&mut self, path: &PathName, encoder: Encoder) {
        if let Some(state) = self.outputs.get_mut(path) {
            (state.encoder, state.failing_since) = (Some(encoder), None);
        }
    }

    pub(super) fn fail<'a>(&mut self, paths: impl IntoIterator<Item = &'a PathName>, error: &str) {
        for path in paths {
            let Some(state) = self.outputs.get_mut(path) else { continue };
            self.failures += u64::from(state.failing_since.is_none());
            state.failing_since.get_or_insert_with(Instant::now);
            state.last_error = Some(error.to_owned());
        }
    }

    /// Notes why outputs have no frames, if another node would do no better.
    pub(super) fn explain(&mut self, paths: &[PathName], reason: &str) {
        for path in paths {
            if let Some(state) = self.outputs.get_mut(path) {
                state.last_error = Some(reason.to_owned());
            }
        }
    }

    /// Adds a measurement of one process. Returns whether the node has just become overloaded.
    pub(super) fn measure(&mut self, paths: &[PathName], fed: u64, skipped: u64) -> bool {
        let was_overloaded = self.is_overloaded();
        self.skipped_frames += skipped;
        for path in paths {
            let Some(state) = self.outputs.get_mut(path) else { continue };
            state.frames.push_back((fed, skipped));
            state.frames.drain(..state.frames.len().saturating_sub(MEASUREMENTS));
            if skipped > 0 {
                state.last_error = Some("ffmpeg is too slow, so frames are skipped up to the next keyframe".to_owned());
            }
            self.overloaded_at = state.is_slow().then(Instant::now).or(self.overloaded_at);
        }
        self.is_overloaded() && !was_overloaded
    }

    pub(super) fn is_overloaded(&self) -> bool {
        self.overloaded_at.is_some_and(|at| at.elapsed() < OVERLOAD_MEMORY)
    }

    /// Each output, and whether it should go to another node if there is one.
    pub(super) fn struggling(&self) -> impl Iterator<Item = (&PathName, bool)> {
        let has_failed = |state: &OutputState| state.failing_since.is_some_and(|since| since.elapsed() > FAILING_MAX);
        self.outputs.iter().map(move |(path, state)| (path, state.is_slow() || has_failed(state)))
    }

    pub(super) fn all<'a>(&'a self, node: &'a str) -> impl Iterator<Item = (&'a PathName, TranscoderStatus)> {
        self.outputs.iter().map(|(path, state)| {
            let (encoder, last_error) = (state.encoder.map(Encoder::name), state.last_error.clone());
            (path, TranscoderStatus { node: node.to_owned(), encoder, speed: state.speed(), last_error })
        })
    }
}
