//! Finds the cluster's paths for `viewer`, and tells cameras from their renditions and from names that have only footage.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use tokio::sync::Mutex;
use tokio::time::Instant;
use utoipa::ToSchema;
use weft_cluster::task::spawn_blocking;
use weft_config::Config;
use weft_proto::id::PathName;
use weft_recording::Recording;
use weft_recording::archive::ArchiveScope;

use super::aggregate::Aggregator;
use super::disk_allowance::DiskAllowance;
use super::{ConfigSource, Console};

/// How long all callers share one list of the paths in use, and of those with recordings.
const NAMES_LIFETIME: Duration = Duration::from_secs(2);
const RECORDED_LIFETIME: Duration = Duration::from_secs(300);

/// How long all callers share the state of the disks. The nodes count their files for it.
const ALLOWANCE_LIFETIME: Duration = Duration::from_secs(10);

/// A second storage that hangs must not hold up the live paths.
const RECORDED_TIMEOUT: Duration = Duration::from_secs(2);

/// Finds the paths of the cluster.
pub(super) struct PathCatalog {
    pub(super) aggregator: Aggregator,
    pub(super) console: Arc<Console>,
    pub(super) config: Arc<dyn ConfigSource>,
    recording: Arc<Recording>,
    /// Its version is the configuration's revision, so that a new or renamed path is listed at once.
    known: CachedNames<CatalogPaths>,
    /// Its version is the last rename.
    recorded: CachedNames<BTreeSet<PathName>>,
    /// Its version is the configuration's revision.
    allowances: CachedNames<BTreeMap<String, DiskAllowance>>,
}

/// The paths at one moment.
#[derive(Default)]
pub(super) struct CatalogPaths {
    /// In the order in which people count.
    pub(super) names: Vec<PathName>,
    /// Those with an entry of their own or an owner.
    in_use: BTreeSet<PathName>,
    recorded: Arc<BTreeSet<PathName>>,
    /// For each rendition, the paths that name it.
    originals: BTreeMap<PathName, Vec<PathName>>,
}

/// The role of a path for a viewer.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) enum ViewerPathKind {
    /// It has an entry of its own, or a publisher.
    Camera,
    /// It is a version of another path that the viewer sees.
    Rendition,
    /// It has at most recordings.
    Footage,
}

/// A value, and the time and version at which it was loaded.
#[derive(Default)]
struct CachedNames<T>(Mutex<Option<(Instant, u64, Arc<T>)>>);

impl PathCatalog {
    pub(super) fn new(
        aggregator: Aggregator,
        console: Arc<Console>,
        config: Arc<dyn ConfigSource>,
        recording: Arc<Recording>,
    ) -> Self {
        let (known, recorded, allowances) = Default::default();
        Self { aggregator, console, config, recording, known, recorded, allowances }
    }

    /// How much footage the disks allow each recorded path.
    pub(super) async fn allowances(&self) -> Arc<BTreeMap<String, DiskAllowance>> {
        let load = async {
            let status = self.recording.status(ArchiveScope::Cluster).await;
            status.map(|status| DiskAllowance::of_all(&status)).unwrap_or_default()
        };
        self.allowances.get(ALLOWANCE_LIFETIME, self.config.in_force().revision, load).await
    }

    pub(super) async fn known(&self) -> Arc<CatalogPaths> {
        let in_force = self.config.in_force();
        let revision = in_force.revision;
        let recorded = async {
            let paths = tokio::time::timeout(RECORDED_TIMEOUT, self.recording.archive().paths(ArchiveScope::Cluster));
            paths.await.ok().and_then(Result::ok).unwrap_or_default().found
        };
        let all = async {
            let console = self.console.clone();
            let version = in_force.config.paths.last_rename().cast_unsigned();
            let recorded = self.recorded.get(RECORDED_LIFETIME, version, recorded).await;
            let collect = move || CatalogPaths::new(console.path_names().collect(), recorded, &in_force.config);
            spawn_blocking(collect).await.unwrap_or_default()
        };
        self.known.get(NAMES_LIFETIME, revision, all).await
    }
}

impl CatalogPaths {
    fn new(in_use: BTreeSet<PathName>, recorded: Arc<BTreeSet<PathName>>, config: &Config) -> Self {
        let mut names = Vec::from_iter(in_use.iter().chain(&*recorded).cloned());
        names.sort_by_cached_key(|name| (natural_key(name.as_str()), name.clone()));
        names.dedup();
        let mut originals = BTreeMap::<_, Vec<_>>::new();
        for path in &in_use {
            for rendition in config.listed_renditions(path).into_iter().filter(|rendition| rendition.path != *path) {
                originals.entry(rendition.path).or_default().push(path.clone());
            }
        }
        Self { names, in_use, recorded, originals }
    }

    pub(super) fn has_footage(&self, path: &PathName) -> bool {
        self.recorded.contains(path)
    }

    /// The first visible path that has this one as a rendition.
    pub(super) fn original(&self, path: &PathName, visible: &HashSet<&PathName>) -> Option<&PathName> {
        self.originals.get(path)?.iter().find(|original| visible.contains(original))
    }

    /// A rendition is the camera for a viewer who may not see its original.
    pub(super) fn kind(&self, path: &PathName, visible: &HashSet<&PathName>, config: &Config) -> ViewerPathKind {
        // A pattern may start a stream on demand, under any name that it matches.
        let starts_on_demand = || config.path(path).is_some_and(|(_, found)| found.on_demand().is_some());
        if self.original(path, visible).is_some() {
            ViewerPathKind::Rendition
        } else if self.in_use.contains(path) || starts_on_demand() {
            ViewerPathKind::Camera
        } else {
            ViewerPathKind::Footage
        }
    }
}

/// Sorts `cam2` before `cam10`: a run of digits counts as one number.
fn natural_key(name: &str) -> Vec<(usize, Vec<u8>)> {
    let runs = name.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    runs.map(|run| (if run[0].is_ascii_digit() { run.len() } else { usize::MAX }, run.to_ascii_lowercase())).collect()
}

impl<T> CachedNames<T> {
    async fn get(&self, lifetime: Duration, version: u64, load: impl Future<Output = T>) -> Arc<T> {
        let mut cached = self.0.lock().await;
        match cached.as_ref().filter(|(at, cached, _)| at.elapsed() < lifetime && *cached == version) {
            Some((.., names)) => names.clone(),
            None => {
                let names = Arc::new(load.await);
                cached.insert((Instant::now(), version, names)).2.clone()
            }
        }
    }
}
