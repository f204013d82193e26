//! Notices that the configuration may have changed: its file, a certificate, or a `SIGHUP`.
//!
//! Folders tell of files that are replaced, files of those that are written into: who mounts one file into a container writes
//! to it through another folder. Some disks (networks, Docker Desktop) tell of nothing: there a look now and then finds it.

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

use crate::sys;
use crate::sys::signal::ReloadSignal;

/// Editors write a file in several steps; it is read when nothing has happened for so long.
const QUIET: Duration = Duration::from_millis(200);

/// Where something always happens, as in a busy folder, this is long enough to wait.
const QUIET_MAX: Duration = Duration::from_secs(1);

/// How often files are looked at although nothing is told of them.
const LOOK: Duration = Duration::from_secs(5);

/// Watches files.
pub(super) struct ConfigWatcher {
    /// Something happened to one of the files or in one of the folders.
    stirred: mpsc::Receiver<()>,
    /// Stops watching when dropped.
    watcher: Option<RecommendedWatcher>,
    folders: BTreeSet<PathBuf>,
    files: Vec<PathBuf>,
    /// The names of the files, for the watcher's thread.
    names: Arc<Mutex<BTreeSet<OsString>>>,
    stamps: Vec<Option<FileFingerprint>>,
    hang_up: ReloadSignal,
}

/// What tells one state of a file from another.
#[derive(Clone, Debug, PartialEq, Eq)]
struct FileFingerprint {
    /// Where it really is.
    place: PathBuf,
    bytes: u64,
    written: SystemTime,
    /// No folder has it any more. That it can be read all the same is so where it is mounted into a container alone.
    is_lost: bool,
}

impl ConfigWatcher {
    /// Watches nothing yet but for `SIGHUP`.
    pub(super) fn start() -> Self {
        // One message is enough to say that something has happened.
        let (sender, stirred) = mpsc::channel(1);
        let names = Arc::<Mutex<BTreeSet<OsString>>>::default();
        let watched = names.clone();
        let handler = move |event: notify::Result<Event>| {
            if event.is_ok_and(|event| may_concern(&event, &watched.lock())) {
                let _ = sender.try_send(());
            }
        };
        let watcher = notify::recommended_watcher(handler)
            .inspect_err(|error| {
                warn!("cannot watch files ({error}): changes are found within seconds, or after a SIGHUP");
            })
            .ok();
        let hang_up = ReloadSignal::listen();
        Self { stirred, watcher, folders: BTreeSet::new(), files: Vec::new(), names, stamps: Vec::new(), hang_up }
    }

    /// Watches these files from now on, and no others. Their folders are watched as well, for editors and tools replace files,
    /// or the folders that they link to, rather than write into them.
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
            // Anew each time: there may be another file of the same name.
            self.files.iter().for_each(|file| drop(watcher.unwatch(file)));
            // Those that do not exist come with their folders.
            files.iter().for_each(|file| drop(watcher.watch(file, RecursiveMode::NonRecursive)));
        }
        // What was watched before keeps its stamp: it may have changed again while it was read.
        let known =
            |file: &PathBuf| self.files.iter().position(|watched| watched == file).map(|at| self.stamps[at].clone());
        self.stamps = files.iter().map(|file| known(file).unwrap_or_else(|| stamp(file))).collect();
        self.files = files;
    }

    /// Waits until one of the files is another than it was, or somebody asks by `SIGHUP`. Who stops waiting misses nothing.
    pub(super) async fn changed(&mut self) {
        loop {
            if self.look().await != self.stamps {
                // Something happened while nobody waited; it may go on.
                self.settle().await;
                let now = self.look().await;
                let is_lost = |stamps: &[Option<FileFingerprint>], at: usize| {
                    stamps[at].as_ref().is_some_and(|stamp| stamp.is_lost)
                };
                for (at, file) in self.files.iter().enumerate().filter(|(at, _)| is_lost(&now, *at)) {
                    if !is_lost(&self.stamps, at) {
                        warn!(
                            "{} was replaced on the host, but this container still sees the old file: mount its \
                             folder instead, or restart the container",
                            file.display()
                        );
                    }
                }
                self.stamps = now;
                return;
            }
            tokio::select! {
                () = self.hang_up.received() => {
                    self.stamps = self.stamped();
                    return;
                }
                Some(()) = self.stirred.recv() => {}
                () = sleep(LOOK) => {}
            }
        }
    }

    fn stamped(&self) -> Vec<Option<FileFingerprint>> {
        self.files.iter().map(|file| stamp(file)).collect()
    }

    /// The same from another thread: a disk behind a network may keep who asks.
    async fn look(&self) -> Vec<Option<FileFingerprint>> {
        let files = self.files.clone();
        let looked = tokio::task::spawn_blocking(move || files.iter().map(|file| stamp(file)).collect());
        looked.await.unwrap_or_else(|_| self.stamps.clone())
    }

    async fn settle(&mut self) {
        let limit = Instant::now() + QUIET_MAX;
        let quiet = async { while timeout(QUIET, self.stirred.recv()).await.is_ok_and(|some| some.is_some()) {} };
        let _ = timeout_at(limit, quiet).await;
    }
}

/// Whether an event may have changed a file of these names. Each line of a log in the same folder is an event, too.
fn may_concern(event: &Event, names: &BTreeSet<OsString>) -> bool {
    match event.kind {
        EventKind::Access(_) => false,
        EventKind::Modify(ModifyKind::Data(_)) => {
            event.paths.iter().filter_map(|path| path.file_name()).any(|name| names.contains(name))
        }
        _ => true,
    }
}

/// The folder that the file is in, and the one that it really is in.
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
        is_lost: sys::fs::is_unlinked(&facts),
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
        timeout(Duration::from_secs(10), watch.changed()).await.is_ok()
    }

    #[tokio::test]
    async fn writing_is_noticed() {
        assert!(notices(|file| std::fs::write(file, "newer").unwrap()).await);
    }

    #[test]
    fn a_log_beside_the_file_stirs_nothing() {
        let names = BTreeSet::from(["weft.yml".into()]);
        let written = EventKind::Modify(ModifyKind::Data(notify::event::DataChange::Any));
        let concerns = |kind, path: &str| may_concern(&Event::new(kind).add_path(path.into()), &names);
        assert!(concerns(written, "/etc/weft/weft.yml") && !concerns(written, "/etc/weft/weft.log"));
        assert!(concerns(EventKind::Modify(ModifyKind::Any), "/etc/weft/..data"), "how Kubernetes replaces it");
    }

    #[tokio::test]
    async fn a_change_while_nobody_waits_is_noticed() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("weft.yml");
        std::fs::write(&file, "old").unwrap();
        let mut watch = ConfigWatcher::start();
        watch.set(vec![file.clone()]);
        // Somebody reads it for the change before, and then says again what is to be watched.
        std::fs::write(&file, "newer").unwrap();
        watch.set(vec![file.clone()]);
        assert!(timeout(Duration::from_secs(10), watch.changed()).await.is_ok());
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
        // As with a file that is mounted alone: the folder that is watched is not the one in which it is written.
        let elsewhere = tempfile::tempdir().unwrap();
        let other = elsewhere.path().join("host.yml");
        let write = |file: &Path| {
            std::fs::hard_link(file, &other).unwrap();
            std::fs::write(&other, "newer").unwrap();
        };
        assert!(notices(write).await);
    }

    #[tokio::test]
    async fn what_nobody_tells_of_is_found_all_the_same() {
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
        let (noticed, ()) = tokio::join!(timeout(Duration::from_secs(60), watch.changed()), write);
        assert!(noticed.is_ok());
    }

    #[tokio::test]
    async fn the_folder_behind_a_link_is_noticed() {
        // As Kubernetes mounts its ConfigMaps: the file is a link into a folder that is a link.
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
        assert!(timeout(Duration::from_secs(10), watch.changed()).await.is_ok());
    }

    #[test]
    fn reading_leaves_a_file_as_it_is() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("weft.yml");
        std::fs::write(&file, "old").unwrap();
        let before = stamp(&file);
        std::fs::read(&file).unwrap();
        std::fs::write(file.with_extension("other"), "b").unwrap();
        assert!(before.is_some() && before == stamp(&file));
    }
}
