//! The state of this node's forwards, for the log, the API and the metrics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use aws_lc_rs::digest::{SHA256, digest};
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::json;
use tokio::time::Instant;
use tracing::{info, warn};
use utoipa::ToSchema;
use weft_base::clock::rfc3339;
use weft_config::forward::Destination;
use weft_proto::id::PathName;

use super::health::{ForwardHealth, LinkReport};
use super::shows::ShowTimes;
use crate::pull::host_and_port;
use crate::retry::RetryLogThrottle;
use crate::session::registry::{Collection, CollectionKind, CollectionRow};

/// The list through which nodes ask each other for a path's destinations. A row has them in `items`.
pub const FORWARDS_BY_PATH: CollectionKind = CollectionKind::by_path("forwards", "destination");

/// The list that has a row for each destination, for the metrics.
const FORWARDS_BY_ID: CollectionKind = CollectionKind::by_id("forwarddests", "destination");

/// The destinations of the paths that this node forwards. Cheap to clone.
#[derive(Clone)]
pub struct ForwardRegistry {
    node: Arc<str>,
    started: SystemTime,
    paths: Arc<Mutex<BTreeMap<PathName, Vec<Arc<ForwardStatus>>>>>,
    shows: Arc<ShowTimes>,
}

/// A destination of a path.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ForwardView {
    /// Its id, which is the same on all nodes.
    id: String,
    /// Its position in `forward`, from 1.
    pos: usize,
    /// When its node began to forward the path there; otherwise when the answering node started.
    #[schema(format = DateTime)]
    created: String,
    conf: DestinationView,
    /// `rtmp`, `rtsp`, `srt`, `udp` or `webRTC`; empty if the scheme is not supported.
    #[serde(rename = "type")]
    kind: &'static str,
    /// The connection, while the state is `forwarding`.
    type_specific: Option<ForwardConnectionView>,
    /// The URL's scheme, without the name of a tunnel; empty if it is not supported.
    protocol: &'static str,
    /// `idle`, `forwarding` or `error`.
    state: &'static str,
    /// The cause of the state `error`.
    last_error: String,
    /// Bytes that its node has sent.
    outbound_bytes: u64,
    /// Frames that its node has skipped because the destination was too slow.
    outbound_frames_discarded: u64,
    /// Bits per second over the last two seconds.
    outbound_bitrate: u64,
    /// Packets that an SRT or WHIP destination has reported missing. Most are resent.
    outbound_packets_lost: u64,
    /// SRT packets that were given up.
    outbound_packets_dropped: u64,
    /// How far sending is behind the stream.
    backlog_seconds: f64,
    /// Why the destination gets less than it should, although it is connected; empty if all is well.
    degraded: String,
    /// The node that forwards the path; empty if none does.
    node: String,
}

/// The connection to a destination.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct ForwardConnectionView {
    /// The host of `dest`, with its port if it has one.
    remote_addr: String,
    outbound_bytes: u64,
}

/// An entry of `forward`, without its secrets.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct DestinationView {
    dest: String,
    dest_fingerprint: String,
    #[serde(rename = "whipBearerToken")]
    bearer_token: &'static str,
    audio_track: String,
    rendition: String,
    disabled: bool,
}

/// The status of one forward. It persists across attempts.
pub(super) struct ForwardStatus {
    pub(super) path: PathName,
    pub(super) destination: Destination,
    /// The destination for the log.
    pub(super) label: String,
    created: SystemTime,
    state: Mutex<ForwardState>,
    logged: Mutex<RetryLogThrottle>,
    pub(super) health: Mutex<ForwardHealth>,
}

#[derive(Clone, PartialEq, Eq)]
enum ForwardState {
    Idle,
    Forwarding,
    Failed(String),
}

impl ForwardRegistry {
    /// Creates an empty registry for the node with this label.
    pub fn new(node: &str) -> Self {
        Self { node: node.into(), started: SystemTime::now(), paths: Arc::default(), shows: Arc::default() }
    }

    /// When paths last had a publisher, on any node.
    pub fn shows(&self) -> &ShowTimes {
        &self.shows
    }

    /// Describes the destinations of a path that no node forwards.
    pub fn idle(&self, path: &PathName, destinations: &[Destination]) -> Vec<ForwardView> {
        let status = |destination| ForwardStatus { created: self.started, ..ForwardStatus::new(path, destination) };
        views(&destinations.iter().map(|destination| Arc::new(status(destination))).collect::<Vec<_>>(), "")
    }

    /// The list of [`FORWARDS_BY_PATH`]. It has no listener, and so no routes of its own.
    pub fn by_path(&self) -> Collection {
        let this = self.clone();
        Collection::read_only(FORWARDS_BY_PATH, "", move || {
            let row = |(path, statuses): (PathName, Vec<_>)| {
                let node = this.node.clone();
                CollectionRow::named(path.to_string(), move || json!({"items": views(&statuses, &node)}))
            };
            this.all().into_iter().map(row).collect()
        })
    }

    /// A list with a row for each destination.
    pub fn by_id(&self) -> Collection {
        let this = self.clone();
        Collection::read_only(FORWARDS_BY_ID, "", move || {
            let mut rows = Vec::new();
            for (path, statuses) in this.all() {
                for view in views(&statuses, &this.node) {
                    let mut item = json!(view);
                    item["path"] = path.as_str().into();
                    rows.push(CollectionRow::named(view.id, move || item.clone()));
                }
            }
            rows
        })
    }

    /// Describes each path's destinations that fail, or get less than they should.
    pub fn failures(&self) -> Vec<(PathName, Vec<String>)> {
        let mut failures = Vec::new();
        for (path, statuses) in self.all() {
            let describe = |(number, status): (usize, &Arc<ForwardStatus>)| {
                Some(format!("destination {number}, {}", status.describe_failure()?))
            };
            let described: Vec<String> = (1..).zip(&statuses).filter_map(describe).collect();
            if !described.is_empty() {
                failures.push((path, described));
            }
        }
        failures
    }

    /// Sets a path's destinations, in the order of its configuration.
    pub(super) fn set(&self, path: &PathName, statuses: Vec<Arc<ForwardStatus>>) {
        self.paths.lock().insert(path.clone(), statuses);
    }

    pub(super) fn remove(&self, path: &PathName) {
        self.paths.lock().remove(path);
    }

    fn all(&self) -> BTreeMap<PathName, Vec<Arc<ForwardStatus>>> {
        self.paths.lock().clone()
    }
}

impl ForwardStatus {
    pub(super) fn new(path: &PathName, destination: &Destination) -> Self {
        Self {
            path: path.clone(),
            destination: destination.clone(),
            label: destination.shown_url(),
            created: SystemTime::now(),
            state: Mutex::new(destination.mistake.clone().map_or(ForwardState::Idle, ForwardState::Failed)),
            logged: Mutex::default(),
            health: Mutex::default(),
        }
    }

    /// Records that the destination has accepted the stream.
    pub(super) fn start(&self) {
        let before = std::mem::replace(&mut *self.state.lock(), ForwardState::Forwarding);
        // A server that accepts each retry and then hangs up would otherwise fill the log.
        if self.logged.lock().should_log_recovery(Instant::now()) || before == ForwardState::Idle {
            info!(path = %self.path, dest = self.label, "forward started");
        }
    }

    /// Records that the connection has ended through no fault of the destination.
    pub(super) fn stop(&self, reason: impl std::fmt::Display) {
        if std::mem::replace(&mut *self.state.lock(), ForwardState::Idle) == ForwardState::Forwarding {
            info!(path = %self.path, dest = self.label, "forward stopped: {reason}");
        }
    }

    /// Records a failure. The reason must hold no secret.
    pub(super) fn fail(&self, reason: &str) {
        *self.state.lock() = ForwardState::Failed(reason.to_owned());
        if self.should_log(reason) {
            warn!(path = %self.path, dest = self.label, "forward failed: {reason}");
        }
    }

    /// Logs a warning, at most once an hour.
    pub(super) fn warn(&self, message: &str) {
        if self.should_log(message) {
            warn!(path = %self.path, dest = self.label, "{message}");
        }
    }

    pub(super) fn count_sent(&self, bytes: usize) {
        self.health.lock().count_sent(bytes, Instant::now().into());
    }

    pub(super) fn count_skipped(&self, units: u64) {
        if units > 0 {
            self.health.lock().count_skipped(units, Instant::now().into());
            self.warn("forward is too slow, frames skipped");
        }
    }

    pub(super) fn report_link(&self, link: LinkReport) {
        if self.health.lock().report(link, Instant::now().into()) {
            self.warn(
                "forward loses packets: the receiver is gone, or the link is too slow or too lossy for the latency",
            );
        }
    }

    /// Records why the destination does not get the audio that it should, or that it does.
    pub(super) fn set_audio_problem(&self, problem: Option<String>) {
        if let Some(problem) = &problem {
            self.warn(&format!("forward is degraded: {problem}"));
        }
        self.health.lock().audio_problem = problem;
    }

    fn describe_failure(&self) -> Option<String> {
        let state = self.state.lock().clone();
        let reason = match state {
            ForwardState::Idle => return None,
            ForwardState::Forwarding => self.health.lock().degradation(Instant::now().into())?,
            ForwardState::Failed(reason) => reason,
        };
        Some(format!("{}: {reason}", self.label))
    }

    fn should_log(&self, message: &str) -> bool {
        self.logged.lock().should_log_failure(message, Instant::now())
    }
}

fn views(statuses: &[Arc<ForwardStatus>], node: &str) -> Vec<ForwardView> {
    let view = |(index, status): (usize, &Arc<ForwardStatus>)| {
        let (state, last_error) = match status.state.lock().clone() {
            ForwardState::Idle => ("idle", String::new()),
            ForwardState::Forwarding => ("forwarding", String::new()),
            ForwardState::Failed(reason) => ("error", reason),
        };
        let similar = statuses[..index].iter().filter(|earlier| earlier.label == status.label).count();
        let (health, now) = (status.health.lock(), Instant::now().into());
        ForwardView {
            id: id(&status.path, &status.label, similar),
            pos: index + 1,
            created: rfc3339(status.created),
            conf: DestinationView {
                dest: status.label.clone(),
                dest_fingerprint: status.destination.fingerprint.clone(),
                bearer_token: status.destination.shown_token(),
                audio_track: status.destination.audio_track.clone(),
                rendition: status.destination.rendition.clone(),
                disabled: status.destination.is_disabled,
            },
            kind: kind(status.destination.protocol().unwrap_or_default()),
            type_specific: (state == "forwarding").then(|| ForwardConnectionView {
                remote_addr: host_and_port(&status.label),
                outbound_bytes: health.bytes,
            }),
            protocol: status.destination.protocol().unwrap_or_default(),
            state,
            last_error,
            outbound_bytes: health.bytes,
            outbound_frames_discarded: health.frames_skipped,
            outbound_bitrate: health.bitrate(now),
            outbound_packets_lost: health.packets_lost,
            outbound_packets_dropped: health.packets_dropped,
            backlog_seconds: health.backlog(now).as_millis() as f64 / 1e3,
            degraded: health.degradation(now).filter(|_| state == "forwarding").unwrap_or_default(),
            node: node.to_owned(),
        }
    };
    statuses.iter().enumerate().map(view).collect()
}

/// MediaMTX's name for the protocol of a scheme.
fn kind(scheme: &'static str) -> &'static str {
    match scheme.trim_end_matches('s') {
        "whip" => "webRTC",
        plain => plain,
    }
}

/// Derives an id that survives a failover. Secrets are left out, because their hash would allow guessing them.
fn id(path: &PathName, shown_url: &str, similar: usize) -> String {
    let hash = digest(&SHA256, format!("{path} {similar} {shown_url}").as_bytes());
    uuid::Builder::from_random_bytes(hash.as_ref().first_chunk().copied().unwrap_or_default()).into_uuid().to_string()
}
