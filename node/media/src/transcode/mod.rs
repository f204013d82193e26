//! Transcoding with an installed ffmpeg.
//!
//! Each output is a path of its own, which the cluster assigns to a node like an on-demand source. [`Transcoders`]
//! follows those assignments. `original` makes all outputs of one path, `run` is one process with `input` as its reader,
//! and `output` publishes the result. `encoder` chooses between hardware and software, `schedule` the frames and
//! keyframes, and `rates` the bitrates.

mod arguments;
mod encoder;
mod input;
mod original;
mod output;
mod process;
mod rates;
mod run;
mod schedule;
mod status;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;
use tracing::{info, warn};
use weft_cluster::Fabric;
use weft_cluster::task::spawn_local;
use weft_config::Config;
use weft_config::transcode::TranscoderConfig;
use weft_proto::id::PathName;
use weft_proto::media::{Track, Unit};
use weft_proto::mp4;
use weft_proto::wire::load::TranscodeReport;

pub use self::encoder::{Encoder, EncoderChoice, choose_encoder};
use self::original::OriginalPlan;
pub use self::rates::OriginalRates;
use self::status::StatusBoard;
pub use self::status::{EncoderStatus, TranscoderStatus};

/// How often the configuration is looked at. Assignments are followed at once.
const CONFIG_INTERVAL: Duration = Duration::from_millis(200);

/// How often a node without a working encoder tries again, because ffmpeg may have been installed since.
const TRIAL_INTERVAL: Duration = Duration::from_secs(30);

/// How long one image may take.
const STILL_TIMEOUT: Duration = Duration::from_secs(8);

/// The transcoders of this node.
#[derive(Debug)]
pub struct Transcoders {
    fabric: Fabric,
    config: Arc<ArcSwap<Config>>,
    /// The result of the trials, and the settings that they ran with.
    encoders: Mutex<Option<(TranscoderConfig, Result<EncoderChoice, String>)>>,
    status: Mutex<StatusBoard>,
}

impl Transcoders {
    /// Creates them. Nothing happens until [`Self::run`].
    pub fn new(fabric: Fabric, config: Arc<ArcSwap<Config>>) -> Arc<Self> {
        Arc::new(Self { fabric, config, encoders: Mutex::default(), status: Mutex::default() })
    }

    /// Follows the assignments. Starting a process blocks, so this needs a thread without other work.
    pub async fn run(self: Arc<Self>) {
        spawn_local(self.clone().keep_encoder_chosen());
        let (mut assignments, mut originals) = (self.fabric.assignments(), BTreeMap::new());
        loop {
            let is_output = |assignment: &&weft_cluster::Assignment| assignment.path.is_transcoded();
            let outputs: Vec<PathName> =
                assignments.borrow_and_update().iter().filter(is_output).map(|it| it.path.clone()).collect();
            self.follow(outputs, &mut originals);
            if let Ok(Err(_)) = tokio::time::timeout(CONFIG_INTERVAL, assignments.changed()).await {
                return;
            }
        }
    }

    async fn keep_encoder_chosen(self: Arc<Self>) {
        let mut tried_at = tokio::time::Instant::now();
        loop {
            let (config, known) = (self.config.load_full(), self.encoder());
            let is_due = known.as_ref().is_none_or(|known| known.is_err() && tried_at.elapsed() > TRIAL_INTERVAL);
            if is_due && config.paths.has_transcoding() {
                let result = choose_encoder(&config.transcoder).await;
                match &result {
                    Err(_) if known.is_some() || config.transcoder.encoder == "none" => {}
                    Err(error) => warn!("this node cannot transcode: {error}"),
                    Ok(EncoderChoice { best, complaints, .. }) => {
                        for why in complaints {
                            if config.transcoder.encoder == "auto" {
                                info!("{why}");
                            } else {
                                warn!(encoder = best.name(), "transcoding in software: {why}");
                            }
                        }
                        info!(encoder = best.name(), "this node can transcode");
                    }
                }
                *self.encoders.lock() = Some((config.transcoder.clone(), result));
                tried_at = tokio::time::Instant::now();
            }
            tokio::time::sleep(CONFIG_INTERVAL).await;
        }
    }

    /// The result of the trials with the present settings, once there is one.
    fn encoder(&self) -> Option<Result<EncoderChoice, String>> {
        let known = self.encoders.lock();
        known
            .as_ref()
            .filter(|(settings, _)| *settings == self.config.load().transcoder)
            .map(|(_, result)| result.clone())
    }

    fn follow(
        self: &Arc<Self>,
        mut outputs: Vec<PathName>,
        originals: &mut BTreeMap<PathName, watch::Sender<OriginalPlan>>,
    ) {
        self.status.lock().assign(&outputs);
        let (config, mut plans) = (self.config.load(), BTreeMap::<PathName, OriginalPlan>::new());
        let encoders = match self.encoder() {
            Some(Ok(encoders)) => encoders,
            Some(Err(error)) => {
                originals.clear();
                return self.status.lock().fail(&outputs, &error);
            }
            // Running outputs go on during the trials.
            None => return originals.retain(|_, plan| plan.borrow().outputs.keys().any(|path| outputs.contains(path))),
        };
        // Nodes can hand out the last slot twice. The running outputs keep theirs.
        outputs.sort_by_key(|path| !originals.values().any(|plan| plan.borrow().outputs.contains_key(path)));
        let excess = outputs.split_off(outputs.len().min(slots(&config.transcoder) as usize));
        self.status.lock().fail(&excess, "all transcoding slots of its node are taken");
        for path in outputs {
            let Some(((original, _), profile)) = path.split_transcoded().zip(config.transcode_profile(&path)) else {
                continue;
            };

            let plan = plans.entry(original).or_insert(OriginalPlan {
                settings: config.transcoder.clone(),
                encoders: encoders.clone(),
                outputs: BTreeMap::new(),
            });
            plan.outputs.insert(path, profile.clone());
        }
        for path in originals.extract_if(.., |path, _| !plans.contains_key(path)).map(|(path, _)| path) {
            info!(%path, "transcoder stopped");
        }
        for (path, plan) in plans {
            let sender = originals.entry(path.clone()).or_insert_with(|| {
                let (sender, plans) = watch::channel(plan.clone());
                spawn_local(original::supervise(self.clone(), path, plans));
                sender
            });
            sender.send_if_modified(|known| std::mem::replace(known, plan.clone()) != plan);
        }
    }

    /// This node's report for placement; `None` if no path has `transcode`. During the trials it expects them to succeed.
    pub fn report(&self) -> Option<TranscodeReport> {
        let config = self.config.load();
        let slots =
            if self.problem().is_some() || config.transcoder.encoder == "none" { 0 } else { slots(&config.transcoder) };
        config
            .paths
            .has_transcoding()
            .then(|| TranscodeReport { slots, is_overloaded: self.status.lock().is_overloaded() })
    }

    /// The result of the trials. They run once a path has `transcode`.
    pub fn encoder_status(&self) -> EncoderStatus {
        self.encoder().map(EncoderStatus::from).unwrap_or_default()
    }

    /// Why this node cannot transcode.
    pub fn problem(&self) -> Option<String> {
        self.encoder()?.err()
    }

    /// The outputs on this node.
    pub fn outputs(&self) -> BTreeMap<PathName, TranscoderStatus> {
        self.status.lock().all(self.fabric.node()).map(|(path, status)| (path.clone(), status)).collect()
    }

    /// Each output on this node, and whether it should go to another node if there is one.
    pub fn struggling(&self) -> Vec<(PathName, bool)> {
        self.status.lock().struggling().map(|(path, is_struggling)| (path.clone(), is_struggling)).collect()
    }

    /// The state of an output if it runs here, or the reason if no node can start it.
    pub fn status(&self, output: &PathName) -> Option<TranscoderStatus> {
        self.outputs().remove(output).or_else(|| {
            let refusal = self.fabric.transcoder_vacancy(output).err()?.to_string();
            let own = self.problem().map(|problem| format!("{refusal}; on {}: {problem}", self.fabric.node()));
            Some(TranscoderStatus { last_error: own.or(Some(refusal)), ..TranscoderStatus::default() })
        })
    }

    /// How often an output has failed, and how many frames were skipped.
    pub fn totals(&self) -> (u64, u64) {
        let status = self.status.lock();
        (status.failures, status.skipped_frames)
    }

    /// Whether [`Self::still`] may be used for a path.
    pub(crate) fn decodes(&self, path: &PathName) -> bool {
        self.config.load().transcoded_fallback(path).is_some() && self.problem().is_none()
    }

    /// Turns a keyframe into a JPEG image of at most this width and height.
    pub(crate) async fn still(
        &self,
        track: &Track,
        keyframe: &Unit,
        [width, height]: [u32; 2],
    ) -> Result<Bytes, String> {
        let (units, durations) = ([keyframe], mp4::durations(track, &[keyframe], None));
        let run = mp4::TrackRun { number: 1, track, units: &units, durations: &durations };
        let (init, fragment) =
            mp4::init([track]).zip(mp4::fragment(1, &[run])).ok_or("its parameters are missing or invalid")?;
        let (config, input) = (self.config.load_full(), [init, fragment].concat());
        process::complete(
            &config.transcoder.program,
            &arguments::still(&track.codec, width, height),
            &input,
            STILL_TIMEOUT,
        )
        .await
        .map(Bytes::from)
    }
}

fn slots(config: &TranscoderConfig) -> u32 {
    config.slots.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, |cores| cores.get() as u32))
}
