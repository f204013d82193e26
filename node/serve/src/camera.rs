//! Carries commands to the node that pulls a path's camera, and the camera's events to whoever records them.
//!
//! A source that can control its camera [registers](Cameras::register) while it is connected. Any node can then
//! [send](Cameras::send) it a command, which crosses the mesh as a query if another node owns the path.

mod status;
mod streams;

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use utoipa::ToSchema;
use weft_base::query::{self, Caller, Callers, PeerQuery, QueryRouter};
use weft_cluster::Fabric;
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::State;
use weft_proto::id::PathName;
use weft_proto::time::WallClock;

pub use self::status::{CameraEventState, CameraEvents, DeviceReport, EventHistory, WorkingEvents};
pub use self::streams::{SavedStream, SavedStreams};

/// How long a camera has for a command, and how much longer another node has.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(8);
const MESH_TIMEOUT: Duration = Duration::from_secs(1);

/// The longest move that one command can make.
pub const MOVE_DURATION_MAX: Duration = Duration::from_secs(10);

/// The commands that may wait for one camera.
const COMMANDS_QUEUED_MAX: usize = 8;

/// A request to a camera.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CameraCommand {
    /// Pan, tilt or zoom.
    Ptz(PtzCommand),
    /// Open the speaker for the coming publisher of the path's talk companion.
    OpenTalk,
    /// Fails unless the speaker is open.
    CheckTalk,
    /// Fails as unsupported if the camera says that it has no speaker.
    FindSpeaker,
}

/// A request that needs the permission `ptz`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PtzCommand {
    /// Move at these speeds of pan, tilt and zoom, and stop after this time unless the command is repeated.
    Move([f32; 3], Duration),
    /// Stop moving.
    Stop,
    /// List the presets.
    ListPresets,
    /// Move to the preset with this token.
    GoToPreset(String),
    /// Save the position under this name.
    SavePreset(String),
}

/// A saved position.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PtzPreset {
    /// Identifies it in requests.
    pub token: String,
    /// Its name in the camera.
    pub name: String,
}

/// The reason that a command has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "camelCase")]
pub enum CameraError {
    /// No node is connected to the camera.
    #[error("the camera is not connected")]
    Offline,
    /// The camera or its node has not answered.
    #[error("the camera does not answer")]
    Silent,
    /// The camera cannot do that.
    #[error("{0}")]
    Unsupported(String),
    /// The camera is in use, or has reported an error.
    #[error("{0}")]
    Failed(String),
}

/// The result of a command. Only [`PtzCommand::ListPresets`] has presets.
pub type CameraResult = Result<Vec<PtzPreset>, CameraError>;

/// A command, and where its result goes.
pub type CameraRequest = (CameraCommand, oneshot::Sender<CameraResult>);

/// A command from another node.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct CameraQuery {
    /// The path.
    camera_of: String,
    command: CameraCommand,
}

impl PeerQuery for CameraQuery {
    const NAME: &str = "cameraOf";
    const CALLERS: Callers = Callers::Any;
    const IS_FLAT: bool = true;
    type Response = CameraResult;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        caller.scope.contains(&self.camera_of)
    }
}

/// A camera that has answered a search.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DiscoveredCamera {
    /// The value for `source`, without user and password.
    pub source: String,
    /// The name that the camera gives itself; may be empty.
    pub name: String,
    /// Its model; may be empty.
    pub model: String,
}

/// Why a camera's path is recorded for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClipCause {
    /// The camera has detected something.
    Event,
    /// Its events are down, so anything may be happening.
    Fallback,
    /// Names what the camera has detected, for searches. The clip is that of [`Self::Event`].
    Label(CameraLabel),
}

/// One thing that a camera has detected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CameraLabel {
    /// The id of its event.
    pub id: uuid::Uuid,
    /// Such as `motion`.
    pub kind: &'static str,
    /// When it began.
    pub date: WallClock,
    /// Whether it has been reported before, and only its length is new.
    pub has_ended: bool,
}

/// Records a clip of a path until this time has passed.
type ClipRecorder = Box<dyn Fn(PathName, ClipCause, Duration) + Send + Sync>;

/// The cameras that this node is connected to, and the way to those of other nodes.
#[derive(Default)]
pub struct Cameras {
    /// The paths whose events have ever worked.
    pub history: EventHistory,
    /// The last stream that worked for each path.
    pub streams: SavedStreams,
    connected: Mutex<HashMap<PathName, mpsc::Sender<CameraRequest>>>,
    node: OnceLock<(Cluster, ClipRecorder)>,
}

/// Receives the commands for one camera until it is dropped.
pub struct CameraInbox {
    /// The commands.
    pub requests: mpsc::Receiver<CameraRequest>,
    cameras: Arc<Cameras>,
    path: PathName,
}

impl Cameras {
    /// Connects to the other nodes and to the recorder. `record` is called on workers, and must not block.
    pub fn start(&self, cluster: Cluster, record: impl Fn(PathName, ClipCause, Duration) + Send + Sync + 'static) {
        self.node.get_or_init(|| (cluster, Box::new(record)));
    }

    /// Whether events have any effect. They have none while a source is only tried or inspected.
    pub fn takes_events(&self) -> bool {
        self.node.get().is_some()
    }

    /// Starts or extends a path's clip.
    pub fn record_clip(&self, path: &PathName, cause: ClipCause, length: Duration) {
        self.node.get().inspect(|(_, record)| record(path.clone(), cause, length));
    }

    /// Takes over the commands for a path.
    pub fn register(self: &Arc<Self>, path: &PathName) -> CameraInbox {
        let (sender, requests) = mpsc::channel(COMMANDS_QUEUED_MAX);
        self.connected.lock().insert(path.clone(), sender);
        CameraInbox { requests, cameras: self.clone(), path: path.clone() }
    }

    /// Has the path's owner carry a command out.
    pub async fn send(&self, fabric: &Fabric, path: &PathName, command: CameraCommand) -> CameraResult {
        let owner = fabric.owner(path).filter(|_| !fabric.is_online_here(path));
        let Some((owner, (cluster, _))) = owner.zip(self.node.get()).filter(|(owner, it)| *owner != it.0.id()) else {
            return self.run(path, command).await;
        };
        let query = CameraQuery { camera_of: path.to_string(), command };
        query::ask(cluster, owner, &query, COMMAND_TIMEOUT + MESH_TIMEOUT).await.map_err(|_| CameraError::Silent)?
    }

    /// Carries out the commands of other nodes.
    pub fn add_queries(self: &Arc<Self>, router: &mut QueryRouter) {
        router.add(self, async |cameras, _, CameraQuery { camera_of, command }| {
            Some(cameras.run(&PathName::new(&camera_of).ok()?, command).await)
        });
    }

    async fn run(&self, path: &PathName, command: CameraCommand) -> CameraResult {
        let camera = self.connected.lock().get(path).cloned().ok_or(CameraError::Offline)?;
        let (reply, result) = oneshot::channel();
        camera.try_send((command, reply)).map_err(|_| CameraError::Silent)?;
        timeout(COMMAND_TIMEOUT, result).await.map_err(|_| CameraError::Silent)?.map_err(|_| CameraError::Offline)?
    }
}

impl Drop for CameraInbox {
    fn drop(&mut self) {
        self.requests.close();
        let mut connected = self.cameras.connected.lock();
        // A successor may have registered already.
        if connected.get(&self.path).is_some_and(mpsc::Sender::is_closed) {
            connected.remove(&self.path);
        }
    }
}
