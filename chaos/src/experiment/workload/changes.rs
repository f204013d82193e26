//! Changes of the shared configuration, and whether each that was acknowledged is still there.
//!
//! A change adds a path. It is looked for later by deleting it, which a majority confirms: a read could be stale. That also
//! keeps the configuration small in a soak.

use std::time::Duration;

use serde_json::json;

use crate::experiment::Result;
use crate::experiment::run::Run;
use crate::experiment::target::{Node, retry};

/// Changes that must outlive the faults of their time before they are looked for.
const UNVERIFIED_MAX: usize = 50;

/// Through each node in turn.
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
        in_doubt.extend(oldest.filter(|name| look_for(run, node, name).is_err()));
    }
}

/// Ends the changing, and looks for all that is left. What cannot be found counts as lost.
pub(in crate::experiment) fn verify(run: &Run) {
    run.seen.lock().changes.is_closed = true;
    let (node, mut names) = (&run.target.nodes()[0], std::mem::take(&mut run.seen.lock().changes.unverified));
    while let Some(name) = names.pop_front() {
        // A deletion without an answer may have worked, so only the first tells anything.
        let settle = |_| retry(run.experiment.steady_state.within.0, || node.api.remove_path(&name)).map(drop);
        if look_for(run, node, &name).or_else(settle).is_err() {
            run.seen.lock().changes.lost += 1 + names.drain(..).len();
        }
    }
}

fn look_for(run: &Run, node: &Node, name: &str) -> Result<()> {
    let was_there = node.api.remove_path(name)?;
    run.seen.lock().changes.lost += usize::from(!was_there);
    Ok(())
}
