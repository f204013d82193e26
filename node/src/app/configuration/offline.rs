//! Commits a change to the state of a node that is not running.

use std::sync::Arc;

use weft_admin::api::WriteRequest;
use weft_cluster::Clock;
use weft_cluster::ownership::{EntryResponse, State};
use weft_config::{AcceptedEdit, Difference, Draft, Edit, EffectiveConfig, RevisionInfo};

use super::commit_plan::{PlanBasis, RequestedChange};

/// A change that has been applied to a state.
pub(crate) struct OfflineChange {
    pub(crate) differences: Vec<Difference>,
    pub(crate) outcome: AcceptedEdit,
}

impl OfflineChange {
    /// `config` is the one that `state` has.
    pub(crate) fn apply(state: &mut State, config: &Arc<EffectiveConfig>, edit: Edit) -> Result<Self, String> {
        let mut draft = Draft::new(config.clone());
        let outcome = draft.prepare(&edit).and_then(|prepared| draft.accept_with_plan(prepared, &edit));
        let change = Self { outcome: outcome.map_err(|error| error.to_string())?, differences: draft.differences() };
        let request = WriteRequest { is_privileged: true, ..WriteRequest::default() };
        let changes = [Arc::new(RequestedChange { edit, request })];
        let id = uuid::Uuid::new_v4().simple().to_string();
        let info = RevisionInfo { at_micros: Clock::start().wall().unix_micros(), ..RevisionInfo::default() };
        let basis = PlanBasis::new(config.clone(), false, state, std::iter::empty());
        let plan = basis.plan(&changes, (&id, info), |_| Ok(())).map_err(|error| error.to_string())?;
        plan.outcomes.into_iter().try_for_each(|outcome| outcome.map(drop)).map_err(|error| error.to_string())?;
        let Some(entry) = plan.entry else { return Ok(change) };
        state.raise_level_offline();
        match state.apply(config.revision + 1, &entry) {
            EntryResponse::Revision(_) => Ok(change),
            refusal => Err(format!("cannot store the settings: {refusal}")),
        }
    }
}
