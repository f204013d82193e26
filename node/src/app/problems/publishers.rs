//! Checks the paths that have an entry of their own and wait for a publisher, such as a camera that pushes.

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
}

impl PublisherCheck {
    pub(super) fn check(
        &mut self,
        CheckedParts { board, cluster, services, .. }: &CheckedParts,
    ) -> Vec<ProblemFinding> {
        let config = services.config.load_full();
        if self.inputs.update(cluster, &config) {
            let state = cluster.state().read();
            let owners = state.paths().iter().filter_map(|(path, it)| Some((path.clone(), it.owner?.kind))).collect();
            drop(state);
            self.update(&config, owners, SystemTime::now());
            board.set_absent_publishers(self.absent.clone());
        }
        self.absent.keys().filter(|path| config.record(path).enabled).map(missing).collect()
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
