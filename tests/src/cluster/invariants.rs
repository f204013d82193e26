//! Checks the rules of ownership against the changes that the nodes log.
//!
//! Each node logs every change that it applies, so the monitor sees short-lived states too, and sends no requests.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::Value;

/// The level and message of the line that `weft_cluster` logs for each change of a path's record.
const COMMITTED: &str = " DEB ownership committed ";

/// Collects what the nodes of one cluster report. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(super) struct InvariantMonitor(Arc<Mutex<Observations>>);

#[derive(Debug, Default)]
struct Observations {
    /// The owner of each path in each epoch.
    owners: BTreeMap<(String, u64), String>,
    violations: Vec<String>,
    /// A backup has been restored, so a running edge can see the older epoch of a path that has no owner.
    restored: bool,
}

impl InvariantMonitor {
    /// Returns an observer for the log of one process. A restarted node needs a new one, because it replays older epochs.
    pub(super) fn observer(&self, node: &str) -> impl FnMut(&str) + Send + use<> {
        let monitor = self.clone();
        let node = node.to_owned();
        let mut latest: BTreeMap<String, u64> = BTreeMap::new();
        move |line| {
            // A kill can cut the last line short.
            let Some((_, fields)) = line.split_once(COMMITTED).filter(|_| line.ends_with('\n')) else { return };
            let field = |name| fields.split_whitespace().find_map(|field| field.strip_prefix(name));
            // The summary of a repeated line comes late, and adds nothing.
            if field("times=").is_some() {
                return;
            }
            let mut seen = monitor.lock();
            let (Some(path), Some(Ok(epoch))) = (field("path="), field("epoch=").map(str::parse::<u64>)) else {
                return seen.violations.push(format!("cannot parse {line}"));
            };
            if seen.restored && field("owner=").is_none() {
                return;
            }
            if let Some(known) = latest.insert(path.to_owned(), epoch).filter(|known| epoch < *known) {
                seen.violations.push(format!("{node} went from epoch {known} of {path} back to {epoch}"));
            }
            if let Some(owner) = field("owner=") {
                seen.add_owner(path, epoch, owner);
            }
        }
    }

    pub(super) fn expect_restore(&self) {
        self.lock().restored = true;
    }

    /// Adds a response of `/cluster/paths`. It covers a node whose log level hides the changes.
    pub(super) fn add_paths(&self, paths: &Value) {
        for path in paths.as_array().into_iter().flatten() {
            let epoch = path["epoch"].as_str().and_then(|epoch| epoch.parse().ok());
            if let (Some(name), Some(epoch), Some(owner)) = (path["name"].as_str(), epoch, path["node"].as_str()) {
                self.lock().add_owner(name, epoch, owner);
            }
        }
    }

    /// The owner that the nodes have reported for a path in this epoch.
    pub(super) fn owner(&self, path: &str, epoch: u64) -> Option<String> {
        self.lock().owners.get(&(path.to_owned(), epoch)).cloned()
    }

    pub(super) fn violations(&self) -> Vec<String> {
        self.lock().violations.clone()
    }

    fn lock(&self) -> MutexGuard<'_, Observations> {
        self.0.lock().expect("no observer panics")
    }
}

impl Observations {
    fn add_owner(&mut self, path: &str, epoch: u64, owner: &str) {
        let first = self.owners.entry((path.to_owned(), epoch)).or_insert_with(|| owner.to_owned());
        if first != owner {
            self.violations.push(format!("{first} and {owner} own {path} under epoch {epoch}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(fields: &str) -> String {
        format!("2026-01-01T00:00:00Z DEB ownership committed {fields} node=n\n")
    }

    #[test]
    fn two_owners_in_one_epoch() {
        let monitor = InvariantMonitor::default();
        monitor.observer("a")(&line("path=cam epoch=7 owner=a"));
        monitor.observer("b")(&line("path=cam epoch=7"));
        monitor.observer("b")(&line("path=cam epoch=8 owner=b"));
        assert!(monitor.violations().is_empty());
        monitor.observer("c")(&line("path=cam epoch=7 owner=c"));
        monitor.add_paths(&serde_json::json!([{"name": "cam", "epoch": "8", "node": "d"}]));
        assert_eq!(monitor.violations(), ["a and c own cam under epoch 7", "b and d own cam under epoch 8"]);
    }

    #[test]
    fn only_a_restart_replays_older_epochs() {
        let monitor = InvariantMonitor::default();
        let mut running = monitor.observer("a");
        running(&line("path=cam epoch=8"));
        running(&line("path=cam epoch=6 times=2"));
        monitor.observer("a")(&line("path=cam epoch=7"));
        assert!(monitor.violations().is_empty());
        running(&line("path=cam epoch=7"));
        assert_eq!(monitor.violations(), ["a went from epoch 8 of cam back to 7"]);
    }

    #[test]
    fn restore_gives_no_owner_an_older_epoch() {
        let monitor = InvariantMonitor::default();
        let mut edge = monitor.observer("shop");
        edge(&line("path=cam epoch=8 owner=shop"));
        monitor.expect_restore();
        edge(&line("path=cam epoch=6"));
        edge(&line("path=cam epoch=7 owner=shop"));
        assert_eq!(monitor.violations(), ["shop went from epoch 8 of cam back to 7"]);
    }

    #[test]
    fn unreadable_line_is_a_violation() {
        let monitor = InvariantMonitor::default();
        monitor.observer("a")(line("path=cam epoch=7 owner=a").trim_end());
        assert_eq!((monitor.owner("cam", 7), monitor.violations().len()), (None, 0), "a kill has cut it short");
        monitor.observer("a")(&line("name=cam epoch=7"));
        assert_eq!(monitor.violations().len(), 1);
    }
}
