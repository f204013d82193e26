//! Checks the data folder's disk and the certificates of the servers. `weft doctor` applies the same limits to a node that
//! does not run.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::time::sleep;
use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_base::state::{DataFolder, StateFault};
use weft_base::sys::resources;
use weft_base::text::{length, size};
use weft_cluster::limits::DISK_HUNG_AFTER;
use weft_cluster::task::{spawn_blocking, spawn_local};
use weft_cluster::{DiskCondition, Storage};
use weft_config::{Config, Mode};
use weft_serve::server::{RunningServer, ServedCertificates, TakenPort};

use super::SharedFindings;
use crate::app::certificates::{self, Validity};

/// The Raft log can reach 60 MB, and after a failure it is rewritten next to the old one.
pub(crate) const FREE_BYTES_MIN: u64 = 200_000_000;

/// The pause between two probes of a disk that is or may be slow.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// The pause between two looks at the free space and the certificates.
const SURVEY_INTERVAL: Duration = Duration::from_secs(8);

/// Judges the disk by the node's own writes.
pub(super) fn disk(node: &str, condition: &DiskCondition) -> Option<ProblemFinding> {
    let (code, cause, remedy) = if let Some(failure) = &condition.failure {
        (ProblemCode::DiskFailed, failure.clone(), "free some space or repair the disk; the node recovers by itself")
    } else if condition.waiting >= DISK_HUNG_AFTER {
        let cause = format!("a write to the data folder has not finished for {}", length(condition.waiting));
        (ProblemCode::DiskHung, cause, "check the disk and the kernel's log")
    } else {
        let millis = condition.slow_write?.as_millis();
        let cause = format!("a write to the data folder takes {millis} ms, which delays elections and new publishers");
        (ProblemCode::DiskSlow, cause, "move the data folder to a faster disk, or take other load off this one")
    };
    Some(ProblemFinding::new(code, SubjectKind::Node, node, cause, remedy))
}

/// Lists the files of the data folder whose latest read or write has failed.
pub(super) fn state_files(folder: &DataFolder) -> impl Iterator<Item = ProblemFinding> {
    folder.faults().into_iter().map(|StateFault { path, cause, remedy, .. }| {
        ProblemFinding::new(ProblemCode::StateUnusable, SubjectKind::File, path.display().to_string(), cause, remedy)
    })
}

/// Lists the ports that servers lack.
pub(in crate::app) fn taken_ports(servers: &[RunningServer], config: &Config, node: &str) -> Vec<ProblemFinding> {
    let finding = |TakenPort { declared, holder }: &TakenPort| {
        let cause = format!("{} is off on {node}: {holder}", declared.name);
        let remedy = format!("set `{}` to a free port, or stop that program and restart the node", declared.key);
        ProblemFinding::new(ProblemCode::PortTaken, SubjectKind::Setting, declared.key, cause, remedy)
    };
    servers.iter().flat_map(|server| server.taken_ports(config)).map(finding).collect()
}

/// Spawns the work that touches the disk on this thread. It is apart from the other checks, because it can hang.
pub(super) fn start(
    node: String,
    config: Arc<ArcSwap<Config>>,
    folder: DataFolder,
    storage: Option<Storage>,
    served: Arc<ServedCertificates>,
) -> SharedFindings {
    if let Some(storage) = storage {
        spawn_local(probe_disk(storage));
    }
    let findings = SharedFindings::default();
    let shared = findings.clone();
    spawn_local(async move {
        loop {
            let node = node.clone();
            let config = config.load_full();
            let folder = folder.clone();
            let served = served.clone();
            // A panic has been logged.
            shared.set(spawn_blocking(move || survey(&node, &config, &folder, &served)).await.unwrap_or_default());
            sleep(SURVEY_INTERVAL).await;
        }
    });
    findings
}

/// An idle node writes nothing, so a slow write would stay the latest one. A healthy disk is never probed.
async fn probe_disk(storage: Storage) {
    loop {
        sleep(PROBE_INTERVAL).await;
        if storage.condition().needs_probe {
            let storage = storage.clone();
            // A panic has been logged.
            let _ = spawn_blocking(move || storage.probe()).await;
        }
    }
}

/// Blocks.
fn survey(node: &str, config: &Config, folder: &DataFolder, served: &ServedCertificates) -> Vec<ProblemFinding> {
    let mut findings = Vec::new();
    if config.mode != Mode::Pool
        && let Some(Ok(volume)) = folder.path().map(resources::volume)
        && volume.free_bytes < FREE_BYTES_MIN
    {
        let cause = format!("the disk of the data folder has {} free", size(volume.free_bytes));
        let remedy = format!("keep at least {} free", size(FREE_BYTES_MIN));
        findings.push(ProblemFinding::new(ProblemCode::DiskAlmostFull, SubjectKind::Node, node, cause, remedy));
    }
    for (name, validity) in certificates::check_served(config, served) {
        let code = match validity {
            Validity::Valid { .. } => continue,
            Validity::Expiring { .. } => ProblemCode::CertificateExpiring,
            Validity::Expired { .. } | Validity::NotYet => ProblemCode::CertificateInvalid,
        };
        findings.push(ProblemFinding::new(code, SubjectKind::File, name, format!("it {validity}"), validity.remedy()));
    }
    findings
}
