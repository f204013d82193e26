//! Detects possible configuration changes: a modified file or certificate, or a `SIGHUP`.
//!
//! Folders are watched for replaced files. The files are watched too, because a file that is bind-mounted into a
//! container is written through a different folder. Some file systems (network mounts, Docker Desktop) send no
//! events, so the files are also polled.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use notify::event::ModifyKind;
use notify::{Event, EventKind, RecommendedWatcher, RecursiveMode, Watcher};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::warn;
use weft_base::sys;
use weft_base::sys::signal::ReloadSignal;
use weft_cluster::task::spawn_blocking;

/// Debounce time, because editors write a file in several steps.
const DEBOUNCE: Duration = Duration::from_millis(200);

/// Maximum debounce time, for busy folders that never become quiet.
const DEBOUNCE_MAX: Duration = Duration::from_secs(1);

/// How often the files are polled when no events arrive.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Watches the files that the configuration depends on.
pub(super) struct ConfigWatcher {
    /// Signals an event on a watched file or folder.
    events: mpsc::Receiver<()>,
    /// Stops watching when dropped.
    watcher: Option<RecommendedWatcher>,
    folders: BTreeSet<PathBuf>,
    files: Vec<PathBuf>,
    /// The names of the files, for the watcher's thread.
    names: Arc<Mutex<BTreeSet<OsString>>>,
    stamps: Vec<Option<FileFingerprint>>,
    hang_up: ReloadSignal,
}

/// Why the configuration is read again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReloadTrigger {
    /// A file has changed, or a `SIGHUP` has arrived.
    Change,
    /// Nothing has changed, but the last reload has failed.
    Retry,
}

/// The metadata used to detect that a file has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
struct FileFingerprint {
    /// The canonical path.
    place: PathBuf,
    bytes: u64,
    written: SystemTime,
    /// Whether the file is unlinked. It stays readable if it is bind-mounted into a container.
    is_deleted: bool,
}

impl ConfigWatcher {
    /// Starts listening for `SIGHUP`. No files are watched yet.
    pub(super) fn start() -> Self {
        // One pending message is enough to trigger a check.
        let (sender, events) = mpsc::channel(1);
        let names = Arc::<Mutex<BTreeSet<OsString>>>::default();
        let watched = names.clone();
        let handler = move |event: notify::Result<Event>| {
            if event.is_ok_and(|event| may_concern(&event, &watched.lock())) {
                let _ = sender.try_send(());
            }
        };
        let watcher = notify::recommended_watcher(handler)
            .inspect_err(|error| {
                warn!("cannot watch files ({error}): changes are detected within seconds, or after a SIGHUP");
            })
            .ok();
        let hang_up = ReloadSignal::listen();
        Self { events, watcher, folders: BTreeSet::new(), files: Vec::new(), names, stamps: Vec::new(), hang_up }
    }

    /// Replaces the set of watched files. Their folders are watched too, because editors and tools often replace a
    /// file, or the folder that it links to, instead of writing to it.
    pub(super) fn set(&mut self, files: Vec<PathBuf>) {
        *self.names.lock() = files.iter().filter_map(|file| file.file_name()).map(OsString::from).collect();
        let folders: BTreeSet<PathBuf> = files.iter().flat_map(|file| folders(file)).collect();
        if let Some(watcher) = &mut self.watcher {
            for gone in self.folders.difference(&folders) {
                let _ = watcher.unwatch(gone);
            }
            for new in folders.difference(&self.folders) {
                if let Err(error) = watcher.watch(new, RecursiveMode::NonRecursive) {
                    warn!("cannot watch {}: {error}", new.display());
                }
            }
        }
        self.folders = folders;
        if let Some(watcher) = &mut self.watcher {
            // Always watch again, because the name may now refer to a different file.
            self.files.iter().for_each(|file| drop(watcher.unwatch(file)));
            // Missing files are covered by their folders.
            files.iter().for_each(|file| drop(watcher.watch(file, RecursiveMode::NonRecursive)));
        }
        // Keep the old fingerprints, because a file may have changed again while it was being read.
        let known =
            |file: &PathBuf| self.files.iter().position(|watched| watched == file).map(|at| self.stamps[at].clone());
        self.stamps = files.iter().map(|file| known(file).unwrap_or_else(|| stamp(file))).collect();
        self.files = files;
    }

    /// Waits until a file changes or a `SIGHUP` arrives, or until the first poll after `retry_at`. Cancel-safe.
    pub(super) async fn changed(&mut self, retry_at: Option<Instant>) -> ReloadTrigger {
        loop {
            if self.poll_files().await != self.stamps {
                // The file may still be being written.
                self.settle().await;
                let now = self.poll_files().await;
                let is_deleted = |stamps: &[Option<FileFingerprint>], at: usize| {
                    stamps[at].as_ref().is_some_and(|stamp| stamp.is_deleted)
                };
                for (at, file) in self.files.iter().enumerate().filter(|(at, _)| is_deleted(&now, *at)) {
                    if !is_deleted(&self.stamps, at) {
                        warn!(
                            "{} was replaced on the host, but this container still sees the old file: mount its \
                             folder instead, or restart the container",
                            file.display()
                        );
                    }
                }
                self.stamps = now;
                return ReloadTrigger::Change;
            }
            // A retry follows a poll, so that it does not read a file that is being written.
            if retry_at.is_some_and(|at| at <= Instant::now()) {
                return ReloadTrigger::Retry;
            }
            tokio::select! {
                () = self.hang_up.received() => {
                    self.stamps = self.stamped();
                    return ReloadTrigger::Change;
                }
                Some(()) = self.events.recv() => {}
                () = sleep(POLL_INTERVAL) => {}
            }
        }
    }

    fn stamped(&self) -> Vec<Option<FileFingerprint>> {
        self.files.iter().map(|file| stamp(file)).collect()
    }

    /// Takes the fingerprints on the blocking pool, because a network file system can block.
    async fn poll_files(&self) -> Vec<Option<FileFingerprint>> {
        let files = self.files.clone();
        let polled = spawn_blocking(move || files.iter().map(|file| stamp(file)).collect());
        polled.await.unwrap_or_else(|_| self.stamps.clone())
    }

    async fn settle(&mut self) {
        let limit = Instant::now() + DEBOUNCE_MAX;
        let quiet = async { while timeout(DEBOUNCE, self.events.recv()).await.is_ok_and(|some| some.is_some()) {} };
        let _ = timeout_at(limit, quiet).await;
    }
}

/// Whether an event may affect one of these files. Filters out writes to other files, such as a log in the same folder.
fn may_concern(event: &Event, names: &BTreeSet<OsString>) -> bool {
    match event.kind {
        EventKind::Access(_) => false,
        EventKind::Modify(ModifyKind::Data(_)) => {
            event.paths.iter().filter_map(|path| path.file_name()).any(|name| names.contains(name))
        }
        _ => true,
    }
}

/// Returns the file's folder and the folder of its symlink target.
fn folders(file: &Path) -> impl Iterator<Item = PathBuf> {
    let own = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let real = file.canonicalize().ok().and_then(|real| real.parent().map(Path::to_owned));
    own.canonicalize().into_iter().chain(real)
}

fn stamp(file: &Path) -> Option<FileFingerprint> {
    let place = file.canonicalize().ok()?;
    let facts = std::fs::metadata(&place).ok()?;
    Some(FileFingerprint {
        place,
        bytes: facts.len(),
        written: facts.modified().ok()?,
        is_deleted: sys::fs::is_stale_mount(&facts),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn notices(act: impl FnOnce(&Path)) -> bool {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("weft.yml");
        std::fs::write(&file, "old").unwrap();
        let mut watch = ConfigWatcher::start();
        watch.set(vec![file.clone()]);
        act(&file);
        timeout(Duration::from_secs(10), watch.changed(None)).await.is_ok()
    }

    #[tokio::test]
    async fn writing_is_noticed() {
        assert!(notices(|file| std::fs::write(file, "newer").unwrap()).await);
    }

    #[test]
    fn adjacent_log_writes_are_ignored() {
        let names = BTreeSet::from(["weft.yml".into()]);
        let written = EventKind::Modify(ModifyKind::Data(notify::event::DataChange::Any));
        let concerns = |kind, path: &str| may_concern(&Event::new(kind).add_path(path.into()), &names);
        assert!(concerns(written, "/etc/weft/weft.yml") && !concerns(written, "/etc/weft/weft.log"));
        assert!(concerns(EventKind::Modify(ModifyKind::Any), "/etc/weft/..data"), "how Kubernetes replaces it");
    }

    #[tokio::test]
    async fn change_between_waits_is_noticed() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("weft.yml");
        std::fs::write(&file, "old").unwrap();
        let mut watch = ConfigWatcher::start();
        watch.set(vec![file.clone()]);
        // The file changes again during a reload, before the watched files are set again.
        std::fs::write(&file, "newer").unwrap();
        watch.set(vec![file.clone()]);
        assert!(timeout(Duration::from_secs(10), watch.changed(None)).await.is_ok());
    }

    #[tokio::test]
    async fn replacing_is_noticed() {
        let replace = |file: &Path| {
            let new = file.with_extension("new");
            std::fs::write(&new, "newer").unwrap();
            std::fs::rename(&new, file).unwrap();
        };
        assert!(notices(replace).await);
    }

    #[tokio::test]
    async fn writing_through_another_folder_is_noticed() {
        // As with a bind-mounted file, the write goes through a folder that is not watched.
        let elsewhere = tempfile::tempdir().unwrap();
        let other = elsewhere.path().join("host.yml");
        let write = |file: &Path| {
            std::fs::hard_link(file, &other).unwrap();
            std::fs::write(&other, "newer").unwrap();
        };
        assert!(notices(write).await);
    }

    #[tokio::test]
    async fn polling_works_without_events() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("weft.yml");
        std::fs::write(&file, "old").unwrap();
        let mut watch = ConfigWatcher::start();
        watch.watcher = None;
        watch.set(vec![file.clone()]);
        let write = async {
            sleep(Duration::from_millis(50)).await;
            std::fs::write(&file, "newer").unwrap();
        };
        let (noticed, ()) = tokio::join!(timeout(Duration::from_secs(60), watch.changed(None)), write);
        assert!(noticed.is_ok());
    }

    #[tokio::test]
    async fn symlinked_folder_swap_is_noticed() {
        // Kubernetes mounts ConfigMaps this way: the file is a symlink into a symlinked folder.
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        for (version, text) in [("1", "old"), ("2", "newer")] {
            std::fs::create_dir(at(version)).unwrap();
            std::fs::write(at(version).join("weft.yml"), text).unwrap();
        }
        sys::fs::symlink("1", at("data")).unwrap();
        sys::fs::symlink("data/weft.yml", at("weft.yml")).unwrap();
        let mut watch = ConfigWatcher::start();
        watch.set(vec![at("weft.yml")]);
        sys::fs::symlink("2", at("next")).unwrap();
        std::fs::rename(at("next"), at("data")).unwrap();
        assert!(timeout(Duration::from_secs(10), watch.changed(None)).await.is_ok());
    }

    #[test]
    fn reading_does_not_change_fingerprint() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("weft.yml");
        std::fs::write(&file, "old").unwrap();
        let before = stamp(&file);
        std::fs::read(&file).unwrap();
        std::fs::write(file.with_extension("other"), "b").unwrap();
        assert!(before.is_some() && before == stamp(&file));
    }
}
