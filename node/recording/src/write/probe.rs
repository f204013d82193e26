//! Finds out where this node cannot record, also while it records nothing, and tells the other nodes. Recorded sources
//! then go to a node that can.
//!
//! A disk counts as full shortly before its recorders would stop, so that their sources move in time.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};
use weft_base::sys;
use weft_base::text::size;
use weft_cluster::fitness::Task;
use weft_cluster::membership::{Cluster, LOAD_INTERVAL};
use weft_cluster::ownership::SourceRule;
use weft_cluster::task::spawn_blocking;
use weft_config::Config;
use weft_config::record::RecordConfig;
use weft_problems::{ProblemCode, SubjectKind};
use weft_proto::id::PathName;
use weft_proto::wire::load::{RecordKey, RecordReport};

use super::recorder::STALL_AFTER;
use super::writer::advice;
use super::{SpaceNeed, WriteContext};

/// How often a folder that works gets a test write.
const WRITE_INTERVAL: Duration = Duration::from_secs(30);

/// Checks the folders. Blocks.
struct FolderProbe {
    context: Arc<WriteContext>,
    folders: BTreeMap<RecordKey, ProbedFolder>,
    /// The paths whose own folder cannot be written, although the one above it can.
    paths: BTreeMap<PathName, (RecordKey, ProbedFolder)>,
}

struct ProbedFolder {
    name: String,
    written: Option<Instant>,
    fault: Option<FolderFault>,
    /// Whether a recorder has stopped in it, and has reported that.
    has_stopped_recorder: bool,
}

/// Why a folder cannot be recorded to.
struct FolderFault {
    cause: String,
    remedy: &'static str,
}

/// The settings of one path for each folder that this node may have to record to.
#[derive(Default)]
struct FoldersInUse {
    folders: Vec<RecordConfig>,
    config: Option<Arc<Config>>,
    placement: OwnPlacement,
}

/// The paths that this node may own.
#[derive(Default, PartialEq, Eq)]
struct OwnPlacement {
    /// The paths that name nodes or a zone, and whether this node is among them.
    named: BTreeMap<String, bool>,
    takes_others: bool,
}

/// Tells the cluster about changes at once, and repeats a report for as long as it has any keys.
struct ReportSender {
    cluster: Cluster,
    last: RecordReport,
    round: u32,
}

/// Runs until the node stops.
pub(crate) async fn report_unwritable(context: Arc<WriteContext>, cluster: Cluster) {
    let mut sender = ReportSender { cluster: cluster.clone(), last: RecordReport::default(), round: 0 };
    let mut probe = FolderProbe::new(context.clone());
    let mut in_use = FoldersInUse::default();
    loop {
        let config = context.files.config.load_full();
        let folders = in_use.update(&config, &cluster).to_vec();
        let keys: Vec<RecordKey> = folders.iter().map(|record| record.folder_key).collect();
        let begun = Instant::now();
        let mut job = spawn_blocking(move || {
            probe.check(&config, &folders);
            probe
        });
        probe = loop {
            match timeout(LOAD_INTERVAL, &mut job).await {
                // A panic has been logged.
                Ok(done) => break done.unwrap_or_else(|_| FolderProbe::new(context.clone())),
                Err(_) if begun.elapsed() < STALL_AFTER => sender.send(sender.last.clone()).await,
                Err(_) => sender.send(RecordReport::of(keys.iter().copied())).await,
            }
        };
        sender.send(probe.report()).await;
        sleep(LOAD_INTERVAL).await;
    }
}

impl FoldersInUse {
    /// Walks through all paths only if the configuration or this node's part in it has changed.
    fn update(&mut self, config: &Arc<Config>, cluster: &Cluster) -> &[RecordConfig] {
        let placement = OwnPlacement::of(config, cluster);
        let is_same_config = self.config.as_ref().is_some_and(|known| Arc::ptr_eq(known, config));
        if !is_same_config || placement != self.placement {
            let mut seen = BTreeSet::new();
            let recorded =
                config.paths.records().filter(|(name, it)| it.needs_recorder(false) && placement.may_own(name));
            let firsts = recorded.filter(|(_, record)| seen.insert(record.folder_key));
            self.folders = firsts.map(|(_, record)| record.clone()).collect();
            self.config = Some(config.clone());
            self.placement = placement;
        }
        &self.folders
    }
}

impl OwnPlacement {
    fn of(config: &Config, cluster: &Cluster) -> Self {
        let state = cluster.state().read();
        let me = cluster.id();
        if !Task::KeepFootage.suits(&state, me) {
            return Self::default();
        }
        let named = config.paths.node_rules().map(|(path, rule)| (path.to_string(), rule.permits(&state, me)));
        Self { named: named.collect(), takes_others: SourceRule::default().permits(&state, me) }
    }

    fn may_own(&self, path: &str) -> bool {
        self.named.get(path).copied().unwrap_or(self.takes_others)
    }
}

impl ReportSender {
    async fn send(&mut self, report: RecordReport) {
        let has_changed = report != self.last;
        if has_changed || !report.is_empty() {
            self.round = self.round.wrapping_add(1);
            self.cluster.report_recordings(report.clone(), (!has_changed).then_some(self.round)).await;
        }
        self.last = report;
    }
}

impl FolderProbe {
    const fn new(context: Arc<WriteContext>) -> Self {
        Self { context, folders: BTreeMap::new(), paths: BTreeMap::new() }
    }

    fn report(&self) -> RecordReport {
        let folders = self.folders.iter().filter(|(_, folder)| folder.fault.is_some()).map(|(key, _)| *key);
        RecordReport::of(folders.chain(self.paths.values().map(|(key, _)| *key)))
    }

    fn check(&mut self, config: &Config, folders: &[RecordConfig]) {
        let stopped = self.context.files.problems.subjects(ProblemCode::NotRecorded);
        let stopped: BTreeSet<PathName> = stopped.iter().filter_map(|subject| PathName::new(subject).ok()).collect();
        let suspects: BTreeSet<RecordKey> = stopped.iter().map(|path| config.record(path).folder_key).collect();

        let mut earlier = std::mem::take(&mut self.folders);
        for record in folders {
            let mut folder = earlier.remove(&record.folder_key).unwrap_or_else(|| ProbedFolder::new(record));
            folder.has_stopped_recorder = suspects.contains(&record.folder_key);
            folder.fault = folder.check(record, &self.context).err();
            self.folders.insert(record.folder_key, folder);
        }

        for path in std::mem::take(&mut self.paths).into_keys().chain(stopped.clone()) {
            let record = config.record(&path);
            let works_above = self.folders.get(&record.folder_key).is_some_and(|folder| folder.fault.is_none());
            let Ok(template) = &record.template else { continue };
            if !works_above {
                continue;
            }
            let name = template.root(Some(&path)).folder;
            if let Err(fault) = try_write(&name) {
                let has_stopped_recorder = stopped.contains(&path);
                let folder = ProbedFolder { name, written: None, fault: Some(fault), has_stopped_recorder };
                self.paths.insert(path.clone(), (record.folder_key.target(&path).path, folder));
            }
        }
        self.raise_problems();
    }

    /// The problems of stopped recorders already name the cause.
    fn raise_problems(&self) {
        let problems = &self.context.files.problems;
        let folders = self.folders.values().chain(self.paths.values().map(|(_, folder)| folder));
        let unreported = folders.filter(|folder| !folder.has_stopped_recorder);
        let faults: BTreeMap<&str, _> = unreported.filter_map(|it| Some((&*it.name, it.fault.as_ref()?))).collect();
        problems.resolve_if(ProblemCode::CannotRecord, |name| !faults.contains_key(name));
        for (name, FolderFault { cause, remedy }) in faults {
            let cause = format!("recorded cameras go to other nodes, because {name} {cause}");
            problems.set(ProblemCode::CannotRecord, SubjectKind::File, name, Some(cause), remedy);
        }
    }
}

impl ProbedFolder {
    fn new(record: &RecordConfig) -> Self {
        let name = record.template.as_ref().map(crate::local::folder_of).unwrap_or_default();
        Self { name, written: None, fault: None, has_stopped_recorder: false }
    }

    fn check(&mut self, record: &RecordConfig, context: &WriteContext) -> Result<(), FolderFault> {
        let is_suspect = self.has_stopped_recorder || self.fault.is_some();
        check_space(nearest_existing(&self.name), record, is_suspect, context)?;
        if is_suspect || self.written.is_none_or(|at| at.elapsed() >= WRITE_INTERVAL) {
            try_write(&self.name)?;
            self.written = Some(Instant::now());
        }
        Ok(())
    }
}

/// A folder that `is_suspect` needs as much space as a stopped recorder does. Only then is old footage deleted for it.
fn check_space(
    folder: &Path,
    record: &RecordConfig,
    is_suspect: bool,
    context: &WriteContext,
) -> Result<(), FolderFault> {
    let Some(volume) = sys::resources::volume(folder).ok().filter(|volume| volume.total_bytes > 0) else {
        return Ok(());
    };
    let need = SpaceNeed::of(&context.files, folder, volume.total_bytes, record);
    let is_short = if is_suspect { volume.free_bytes < need.wanted() } else { need.is_due(volume.free_bytes) };
    let can_free = || {
        let (requests, need) = (&context.space_requests, SpaceNeed { needed: need.wanted(), ..need.clone() });
        !is_suspect || requests.disk_of(folder).is_some_and(|disk| requests.demand(&disk, &need, false, true))
    };
    if !is_short || record.deletes_oldest && can_free() {
        return Ok(());
    }
    let cause = format!("has {} free, and `recordMinFree` reserves {}", size(volume.free_bytes), size(need.reserve));
    Err(FolderFault { cause, remedy: "free some space, or lower `recordDeleteAfter`" })
}

/// Writes a file without a name where the folder is, or would be created.
fn try_write(folder: &str) -> Result<(), FolderFault> {
    let written = tempfile::tempfile_in(nearest_existing(folder)).and_then(|mut file| file.write_all(&[0; 4096]));
    written.map_err(|error| {
        // The kind of this error reads "uncategorized error".
        let is_exhausted = sys::descriptors::are_exhausted(&error);
        let reason = if is_exhausted { "too many open files".into() } else { error.kind().to_string() };
        FolderFault { cause: format!("cannot be written: {reason}"), remedy: advice(&error) }
    })
}

/// The result may be a file or a broken link, which is then in the folder's way.
fn nearest_existing(folder: &str) -> &Path {
    let mut above = Path::new(folder).components().as_path().ancestors();
    above.find(|path| path.symlink_metadata().is_ok()).unwrap_or(Path::new("."))
}
