//! The storage thread. It performs all durable writes in order, with fsync.

mod durable_log;
mod faults;
mod health;
mod log_file;
mod read_only;
mod reserve;
mod set_aside;

use std::fs;
use std::io;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use weft_proto::wire::entry::NodeId;
use weft_proto::wire::hello::ClusterId;

use self::durable_log::DurableLog;
use self::health::DiskHealth;
use self::log_file::LogFile;
use crate::raft::{Disk, DiskFailure, DiskImage, DiskLatency, Write, WriteCallback};
use crate::state_files::{self, Durability, EDGE, LOG, LOG_USED, NODE, PROBE, VIEW};
use crate::sys;

pub use self::faults::{DiskFault, DiskFaultLease, DiskFaults};
pub use self::health::DiskCondition;
pub use self::read_only::ReadOnlyDisk;
pub use self::reserve::DiskReserve;

/// A node's identity, which persists across restarts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeState {
    /// Randomly chosen once and never reused.
    pub id: NodeId,
    /// Counts the starts of this node.
    pub incarnation: u64,
    /// Every epoch issued before this start is at or below this value.
    pub epoch_base: u64,
    /// The node's cluster, or `None` if it has always been standalone.
    pub cluster: Option<ClusterId>,
    /// Whether the node founded that cluster, or was about to when it stopped.
    pub founder: bool,
}

/// A handle to the storage thread. The thread exits after its last handle is dropped and its queue is empty.
#[derive(Clone, Debug)]
pub struct Storage {
    jobs: mpsc::Sender<Job>,
    folder: Arc<Path>,
    health: Arc<DiskHealth>,
}

enum Job {
    /// Replace a file of the data folder.
    Replace { file: PathBuf, bytes: Vec<u8>, done: oneshot::Sender<io::Result<()>> },
    /// Read the log.
    Load(mpsc::SyncSender<io::Result<DiskImage>>),
    /// Write to the log.
    Write(Write, WriteCallback),
    /// Copy the log to a new file.
    CopyLog(PathBuf, oneshot::Sender<io::Result<()>>),
    /// Erase the log, as if it had never been written.
    EraseLog(oneshot::Sender<io::Result<()>>),
    /// Replace an edge's view, and erase the log.
    View(Vec<u8>, WriteCallback),
    /// Close the log, and exit.
    Stop(oneshot::Sender<()>),
}

/// The way out for a node whose log is lost or damaged.
pub(crate) const LOST_LOG_ADVICE: &str = "remove this node with `weft cluster remove`, and join it again with a new data \
                                          folder; if it is the only node, restore a backup into a new one";

impl Storage {
    /// Starts the thread on a data folder, creating it with mode 0750 if necessary. Fails if another process uses the
    /// folder.
    pub fn start(folder: &Path) -> io::Result<Self> {
        sys::create_private_folder(folder)?;
        let health = Arc::<DiskHealth>::default();
        let log = match folder.join(EDGE).exists() {
            true => DurableLog::open_or_discard(&folder.join(LOG), &health)?,
            false => DurableLog::open(&folder.join(LOG), health.clone())?,
        };
        sys::remove_drafts(folder, |name| state_files::ALL.iter().any(|entry| entry.name == name));
        DiskReserve::in_folder(folder).refill();
        let (jobs, queue) = mpsc::channel::<Job>();
        let folder: Arc<Path> = folder.into();
        let place = folder.clone();
        let shared_health = health.clone();
        thread::Builder::new().name("storage".into()).spawn(move || run(&place, log, &shared_health, &queue))?;
        Ok(Self { jobs, folder, health })
    }

    /// Finishes the queued writes and unlocks the folder. Other handles fail from then on.
    pub async fn stop(self) {
        let (done, stopped) = oneshot::channel();
        let _ = self.jobs.send(Job::Stop(done));
        // An error means that the thread has ended already.
        let _ = stopped.await;
    }

    /// Whether a node has stored its identity in a folder.
    pub fn has_node(folder: &Path) -> bool {
        folder.join(NODE).exists()
    }

    /// The data folder.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Whether the folder holds any Raft state. Blocks.
    pub fn has_log(&self) -> io::Result<bool> {
        Ok(self.load()? != DiskImage::default())
    }

    /// Whether a log has ever been written in this folder.
    pub(crate) fn has_had_log(&self) -> bool {
        self.folder.join(LOG_USED).exists()
    }

    /// The handle for injecting disk faults.
    pub fn faults(&self) -> DiskFaults {
        self.health.faults.clone()
    }

    /// What the writes so far have shown about the disk.
    pub fn condition(&self) -> DiskCondition {
        self.health.condition()
    }

    /// Measures one durable write, for a node that writes nothing else. Blocks. It bypasses the storage thread, where it
    /// would delay votes and entries.
    pub fn probe(&self) {
        let path = self.folder.join(PROBE);
        // A disk that fails is reported by the writes that matter.
        let _ = self.health.write(|| {
            let mut file = sys::private_file_options().write(true).create(true).truncate(true).open(&path)?;
            file.write_all(&[0])?;
            sys::sync_file(&file)
        });
        let _ = fs::remove_file(path);
    }

    /// Atomically replaces a file in the data folder. The receiver completes once it is durable.
    pub fn replace(&self, file: impl Into<PathBuf>, bytes: Vec<u8>) -> oneshot::Receiver<io::Result<()>> {
        let (done, result) = oneshot::channel();
        // A send fails only when the thread is gone; then `done` is dropped and the caller sees that.
        let _ = self.jobs.send(Job::Replace { file: file.into(), bytes, done });
        result
    }

    /// Loads the node's state, increments its incarnation and stores it durably.
    pub async fn begin(&self, new_id: NodeId, wall_micros: u64) -> io::Result<NodeState> {
        let state = next_start(&self.folder, new_id, wall_micros)?;
        self.remember(&state).await?;
        Ok(state)
    }

    /// Reads the node's stored state.
    pub fn recall(&self) -> io::Result<NodeState> {
        recall(&self.folder)
    }

    /// Stores the node's state durably. Blocks, so it must not be called inside a runtime.
    pub fn remember_now(&self, state: &NodeState) -> io::Result<()> {
        self.write_state(state).blocking_recv().map_err(io::Error::other)?
    }

    /// Stores a new incarnation durably.
    pub async fn count(&self, incarnation: u64) -> io::Result<()> {
        self.remember(&NodeState { incarnation, ..self.recall()? }).await
    }

    /// Stores the node's state durably.
    pub async fn remember(&self, state: &NodeState) -> io::Result<()> {
        self.write_state(state).await.map_err(io::Error::other)?
    }

    fn write_state(&self, state: &NodeState) -> oneshot::Receiver<io::Result<()>> {
        let NodeState { id, incarnation, epoch_base, cluster, founder } = state;
        let mut text = format!("id={id}\nincarnation={incarnation}\nepochBase={epoch_base}\nfounder={founder}\n");
        if let Some(ClusterId(bytes)) = cluster {
            let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            text += &format!("cluster={hex}\n");
        }
        self.replace(NODE, text.into_bytes())
    }
}

/// Reads the stored state of a node, and advances it by one start.
fn next_start(folder: &Path, new_id: NodeId, wall_micros: u64) -> io::Result<NodeState> {
    let is_lost = |error: &io::Error| matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::InvalidData);
    let new = NodeState { id: new_id, incarnation: 0, epoch_base: 0, cluster: None, founder: false };
    let known = match recall(folder) {
        Ok(state) => state,
        // An edge learns its id from its certificate, and the rest when it checks in.
        Err(error) if is_lost(&error) && folder.join(EDGE).exists() => {
            NodeState { cluster: Some(ClusterId::NONE), ..new }
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound && !folder.join(LOG_USED).exists() => new,
        Err(error) if is_lost(&error) => {
            let file = folder.join(NODE);
            return Err(io::Error::new(error.kind(), format!("{}: {error}: {LOST_LOG_ADVICE}", file.display())));
        }
        Err(error) => return Err(error),
    };
    Ok(NodeState {
        incarnation: known.incarnation + 1,
        // Exceeds every epoch of the previous run, even if the wall clock has been set back.
        epoch_base: wall_micros.max(known.epoch_base + EPOCHS_PER_START),
        ..known
    })
}

fn recall(folder: &Path) -> io::Result<NodeState> {
    let text = fs::read_to_string(folder.join(NODE))?;
    parse(&text).ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "node file is damaged"))
}

/// More epochs than a node can issue in one run: 100,000 per second for a year is 3.2e12.
const EPOCHS_PER_START: u64 = 4_000_000_000_000;

/// The most writes in one commit, which bounds the wait of the first.
const COMMIT_WRITES_MAX: usize = 1024;

/// How often the disk reserve is topped up.
const REFILL_INTERVAL: Duration = Duration::from_secs(5);

fn run(folder: &Path, mut log: DurableLog, health: &DiskHealth, queue: &mpsc::Receiver<Job>) {
    let (reserve, mut refill_at, mut next) = (DiskReserve::in_folder(folder), Instant::now() + REFILL_INTERVAL, None);
    let mut is_marked = folder.join(LOG_USED).exists();
    loop {
        // While the log is being rewritten, it needs the space itself.
        if log.retry_in().is_none() && Instant::now() >= refill_at {
            reserve.refill();
            refill_at = Instant::now() + REFILL_INTERVAL;
        }
        let job =
            match next.take().map_or_else(|| queue.recv_timeout(log.idle_timeout().unwrap_or(REFILL_INTERVAL)), Ok) {
                Ok(job) => job,
                Err(mpsc::RecvTimeoutError::Disconnected) => return,
                Err(mpsc::RecvTimeoutError::Timeout) => {
                    log.on_idle();
                    continue;
                }
            };
        match job {
            Job::Replace { file, bytes, done } => {
                // The caller may have stopped waiting. The write has happened regardless.
                let _ = done.send(health.write(|| reserve.retry(|| write_durably(folder, &file, &bytes))));
            }
            Job::View(bytes, done) => {
                let stored = health.write(|| reserve.retry(|| write_durably(folder, VIEW, &bytes)));
                done(stored.and_then(|()| log.erase()));
            }
            Job::CopyLog(file, done) => {
                let _ = done.send(log.load().and_then(|image| LogFile::open(&file)?.fill(&image)));
            }
            Job::EraseLog(done) => {
                is_marked = false;
                let _ = done.send(remove_if_present(&folder.join(LOG_USED)).and_then(|()| log.erase()));
            }
            Job::Stop(done) => {
                drop(log);
                let _ = done.send(());
                return;
            }
            Job::Load(reply) => {
                let _ = reply.send(log.load());
            }
            Job::Write(write, done) => {
                let (mut writes, mut waiting) = (vec![write], vec![done]);
                // Batch all queued writes, because an fsync costs the same for one as for a thousand.
                while writes.len() < COMMIT_WRITES_MAX {
                    match queue.try_recv() {
                        Ok(Job::Write(write, done)) => {
                            writes.push(write);
                            waiting.push(done);
                        }
                        other => {
                            next = other.ok();
                            break;
                        }
                    }
                }
                log.commit(writes, waiting);
                is_marked = is_marked || log.retry_in().is_none() && write_durably(folder, LOG_USED, &[]).is_ok();
            }
        }
    }
}

impl Disk for Storage {
    fn load(&self) -> io::Result<DiskImage> {
        let (reply, image) = mpsc::sync_channel(1);
        self.jobs.send(Job::Load(reply)).map_err(gone)?;
        image.recv().map_err(gone)?
    }

    fn write(&self, write: Write, done: WriteCallback) {
        if let Err(mpsc::SendError(Job::Write(_, done))) = self.jobs.send(Job::Write(write, done)) {
            done(Err(gone(())));
        }
    }

    fn failure(&self) -> Option<DiskFailure> {
        self.health.failure()
    }

    fn latency(&self) -> DiskLatency {
        self.health.latency()
    }

    fn stand_alone(&self) {
        self.health.stand_alone();
    }

    fn load_view(&self) -> Option<Vec<u8>> {
        fs::read(self.folder.join(VIEW)).ok()
    }

    fn store_view(&self, view: Vec<u8>, done: WriteCallback) {
        if let Err(mpsc::SendError(Job::View(_, done))) = self.jobs.send(Job::View(view, done)) {
            done(Err(gone(())));
        }
    }
}

/// The error for a stopped thread. The caller still holds a handle, so the thread must have panicked.
fn gone<E>(_: E) -> io::Error {
    io::Error::other("the storage thread has stopped")
}

fn parse(text: &str) -> Option<NodeState> {
    let value = |key: &str| text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
    let cluster = match value("cluster") {
        Some(hex) => Some(ClusterId(u128::from_str_radix(hex, 16).ok()?.to_be_bytes())),
        None => None,
    };
    Some(NodeState {
        id: NodeId(u64::from_str_radix(value("id")?, 16).ok()?),
        incarnation: value("incarnation")?.parse().ok()?,
        epoch_base: value("epochBase")?.parse().ok()?,
        cluster,
        founder: value("founder") == Some("true"),
    })
}

pub(crate) fn remove_if_present(file: &Path) -> io::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

fn write_durably(folder: &Path, file: impl AsRef<Path>, bytes: &[u8]) -> io::Result<()> {
    sys::write_whole(&folder.join(file), bytes, sys::private_file_options(), Durability::Synced)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn restart_raises_incarnation_and_epochs() {
        let folder = tempfile::tempdir().unwrap();
        let storage = Storage::start(folder.path()).unwrap();
        let first = storage.begin(NodeId(1), 1_000_000).await.unwrap();
        assert_eq!((first.id, first.incarnation, first.epoch_base), (NodeId(1), 1, 4_000_000_000_000));
        let joined = NodeState { cluster: Some(ClusterId([7; 16])), founder: true, ..first.clone() };
        storage.remember(&joined).await.unwrap();
        let second = storage.begin(NodeId(2), 5).await.unwrap();
        let expected = NodeState { incarnation: 2, epoch_base: second.epoch_base, ..joined };
        assert_eq!(second, expected);
        assert!(second.epoch_base > first.epoch_base);
    }

    #[tokio::test]
    async fn damaged_state_file_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(NODE), "id=x\n").unwrap();
        let storage = Storage::start(folder.path()).unwrap();
        assert_eq!(storage.begin(NodeId(2), 5).await.unwrap_err().kind(), io::ErrorKind::InvalidData);
    }

    #[test]
    fn folder_is_locked() {
        let folder = tempfile::tempdir().unwrap();
        let _storage = Storage::start(folder.path()).unwrap();
        assert_eq!(Storage::start(folder.path()).unwrap_err().kind(), io::ErrorKind::ResourceBusy);
    }
}
