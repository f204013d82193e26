//! Checks the paths that have an entry of their own and wait for a publisher, such as a camera that pushes.
//!
//! Every core node sees that a path has no owner. A path with a filler or a command is hosted: it has an owner even
//! without a publisher, so only that node can report it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use weft_admin::problems::{ProblemCode, ProblemFinding, SubjectKind};
use weft_cluster::ownership::PublisherKind;
use weft_config::{Config, PathSource};
use weft_proto::id::PathName;

use super::CheckedParts;
use super::inputs::CheckInputs;

/// Keeps its result until the replicated state or the configuration changes.
#[derive(Default)]
pub(super) struct PublisherCheck {
    inputs: CheckInputs,
    published: BTreeSet<PathName>,
    /// Since when each path lacks a publisher that it has had, or that it should record.
    absent: BTreeMap<PathName, SystemTime>,
    /// The recorded paths that this node hosts, and since when each lacks its publisher.
    hosted: BTreeMap<PathName, Option<SystemTime>>,
}

impl PublisherCheck {
    pub(super) fn check(
        &mut self,
        CheckedParts { board, cluster, services, .. }: &CheckedParts,
    ) -> Vec<ProblemFinding> {
        let config = services.config.load_full();
        let now = SystemTime::now();
        let mut has_changed = self.inputs.update(cluster, &config);
        if has_changed {
            let state = cluster.state().read();
            let owners = state.paths().iter().filter_map(|(path, it)| Some((path.clone(), it.owner?.kind))).collect();
            let mut hosted: Vec<_> = state.paths().owned_by(cluster.id()).map(|(path, _)| path.clone()).collect();
            drop(state);
            // An edge does not know all owners.
            if !cluster.is_edge() {
                self.update(&config, owners, now);
            }
            hosted.retain(|path| config.record(path).enabled && expects_publisher(&config, path));
            hosted.retain(|path| services.fabric.permitted_source(path).is_some());
            let mut before = std::mem::take(&mut self.hosted);
            for path in hosted {
                let since = before.remove(&path).flatten();
                self.hosted.insert(path, since);
            }
        }
        for (path, since) in &mut self.hosted {
            let is_absent = !services.fabric.is_online_here(path);
            if is_absent != since.is_some() {
                *since = is_absent.then_some(now);
                has_changed = true;
            }
        }
        let absent_here = || self.hosted.iter().filter_map(|(path, since)| Some((path.clone(), (*since)?)));
        if has_changed {
            board.set_absent_publishers(absent_here().chain(self.absent.clone()).collect());
        }
        let ownerless = self.absent.keys().filter(|path| config.record(path).enabled);
        let shared = ownerless.map(|path| ProblemFinding { is_shared: true, ..missing(path) });
        shared.chain(absent_here().map(|(path, _)| missing(&path))).collect()
    }

    fn update(&mut self, config: &Config, mut owners: BTreeMap<PathName, PublisherKind>, now: SystemTime) {
        let recorded = config.paths.records().filter(|(_, it)| it.enabled).flat_map(|(name, _)| PathName::new(name));
        for path in recorded.chain(std::mem::take(&mut self.published)) {
            self.absent.entry(path).or_insert(now);
        }
        self.absent.retain(|path, _| !owners.contains_key(path) && expects_publisher(config, path));
        owners.retain(|_, kind| *kind == PublisherKind::Pushed);
        self.published = owners.into_keys().collect();
    }
}

/// Under a pattern, publishers choose their names, and come and go.
fn expects_publisher(config: &Config, path: &PathName) -> bool {
    config.paths.has_name(path)
        && config.path(path).is_some_and(|(_, it)| {
            matches!(it.source, PathSource::Publisher) && !it.is_disabled && it.on_demand().is_none()
        })
}

fn missing(path: &PathName) -> ProblemFinding {
    let cause = "no camera or encoder is publishing to it";
    let remedy = "check the camera or encoder; for a stream that is only live at times, name its entry by a \
                  pattern, such as `~^live$`";
    ProblemFinding::new(ProblemCode::PublisherMissing, SubjectKind::Path, path.as_str(), cause, remedy)
}
