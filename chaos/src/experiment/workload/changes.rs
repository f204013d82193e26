//! Changes the shared configuration and verifies that every acknowledged change is durable.
//!
//! Each change adds a path. It is verified later by deleting the path, because a deletion is confirmed by a quorum
//! while a read could be stale. This also keeps the configuration small during a soak.

use std::time::Duration;

use serde_json::json;

use crate::experiment::Result;
use crate::experiment::state::Run;
use crate::experiment::target::{Node, retry};

/// Number of changes left unverified, so that each has to survive some faults before it is checked.
const UNVERIFIED_MAX: usize = 50;

/// Makes a change at every interval, rotating through the nodes.
pub(super) fn keep_changing(run: &Run, every: Duration) {
    let mut in_doubt = Vec::new();
    for number in (0..).take_while(|_| run.over.sleep(every) && !run.seen.lock().changes.is_closed) {
        let (nodes, name) = (run.running_nodes(), format!("{}change-{number}", run.prefix));
        let Some(node) = nodes.get(number % nodes.len().max(1)) else { continue };
        if node.api.add_path(&name, &json!({})).is_err() {
            in_doubt.push(name);
            continue;
        }
        let oldest = {
            let changes = &mut run.seen.lock().changes;
            changes.acknowledged += 1;
            changes.unverified.push_back(name);
            (changes.unverified.len() > UNVERIFIED_MAX).then(|| changes.unverified.pop_front()).flatten()
        };
        in_doubt.pop_if(|name| node.api.remove_path(name).is_ok());
        in_doubt.extend(oldest.filter(|name| verify_change(run, node, name).is_err()));
    }
}

/// Stops making changes and verifies the remaining ones. Any that cannot be found count as lost.
pub(in crate::experiment) fn verify(run: &Run) {
    run.seen.lock().changes.is_closed = true;
    let (node, mut names) = (&run.target.nodes()[0], std::mem::take(&mut run.seen.lock().changes.unverified));
    while let Some(name) = names.pop_front() {
        // A deletion that got no response may still have succeeded, so only the first attempt is conclusive.
        let settle = |_| retry(run.experiment.steady_state.within.0, || node.api.remove_path(&name)).map(drop);
        if verify_change(run, node, &name).or_else(settle).is_err() {
            run.seen.lock().changes.lost += 1 + names.drain(..).len();
        }
    }
}

fn verify_change(run: &Run, node: &Node, name: &str) -> Result<()> {
    let was_there = node.api.remove_path(name)?;
    run.seen.lock().changes.lost += usize::from(!was_there);
    Ok(())
}
