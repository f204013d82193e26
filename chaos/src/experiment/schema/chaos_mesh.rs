//! Support for plain Chaos Mesh documents. Their `spec` becomes a single step with the default workload.

use std::time::Duration;

use super::{Action, Experiment, TimeRange};
use crate::experiment::Result;

/// In Chaos Mesh a fault without a duration lasts until its object is deleted. Here every fault ends.
const DEFAULT_DURATION: Duration = Duration::from_secs(10);

pub(super) fn check_kind(kind: Option<&str>) -> Result<()> {
    match kind {
        None | Some("Experiment" | "NetworkChaos" | "PodChaos") => Ok(()),
        Some(other) => Err(format!("kind {other:?} is not supported: use Experiment, NetworkChaos or PodChaos")),
    }
}

impl Experiment {
    pub(super) fn adopt_spec(&mut self) -> Result<()> {
        match (self.kind.as_deref(), self.spec.take()) {
            (None | Some("Experiment"), None) => {}
            (Some("NetworkChaos"), Some(mut step)) if step.action.is_on_network() => {
                step.duration.get_or_insert(TimeRange(DEFAULT_DURATION, DEFAULT_DURATION));
                self.method.push(step);
            }
            (Some("PodChaos"), Some(step)) if step.action == Action::NodeKill => self.method.push(step),
            _ => {
                return Err(
                    "NetworkChaos and PodChaos need a `spec` with a matching action; Experiment needs a `method`"
                        .into(),
                );
            }
        }
        for step in self.method.iter_mut().filter(|step| step.action == Action::NodeKill && step.grace_period > Some(0))
        {
            step.action = Action::NodeRestart;
        }
        Ok(())
    }
}
