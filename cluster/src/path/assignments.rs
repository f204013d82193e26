//! The sources that this node currently pulls. The puller watches the list; path actors and the registry query it.

use tokio::sync::watch;
use weft_proto::id::PathName;

use super::directory::PulledSource;

/// A source that this node must pull.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The path that the source feeds.
    pub path: PathName,
    /// The source to pull.
    pub source: PulledSource,
}

/// The assignments of this node, by path.
#[derive(Debug, Default)]
pub(crate) struct Assignments(watch::Sender<Vec<Assignment>>);

impl Assignments {
    /// Subscribes to changes of the list.
    pub(crate) fn watch(&self) -> watch::Receiver<Vec<Assignment>> {
        self.0.subscribe()
    }

    /// Assigns a source to the path, replacing any current one.
    pub(crate) fn assign(&self, path: &PathName, source: &PulledSource) {
        self.0.send_if_modified(|all| match find(all, path) {
            Ok(at) => all[at].replace_source(source),
            Err(at) => {
                all.insert(at, Assignment { path: path.clone(), source: source.clone() });
                true
            }
        });
    }

    /// Replaces the path's source, unless the cluster thread has removed the assignment meanwhile.
    pub(crate) fn update(&self, path: &PathName, source: &PulledSource) {
        self.0.send_if_modified(|all| find(all, path).is_ok_and(|at| all[at].replace_source(source)));
    }

    /// Removes the path's assignment. Returns whether it had one.
    pub(crate) fn unassign(&self, path: &PathName) -> bool {
        self.0.send_if_modified(|all| {
            let at = find(all, path);
            at.map(|at| all.remove(at)).is_ok()
        })
    }

    /// The source assigned to a path.
    pub(crate) fn of(&self, path: &PathName) -> Option<PulledSource> {
        let all = self.0.borrow();
        find(&all, path).ok().map(|at| all[at].source.clone())
    }

    /// The paths whose sources are pulled.
    pub(crate) fn paths(&self) -> Vec<PathName> {
        self.0.borrow().iter().map(|assignment| assignment.path.clone()).collect()
    }
}

impl Assignment {
    /// Returns whether it differed.
    fn replace_source(&mut self, source: &PulledSource) -> bool {
        std::mem::replace(&mut self.source, source.clone()) != *source
    }
}

fn find(all: &[Assignment], path: &PathName) -> Result<usize, usize> {
    all.binary_search_by(|assignment| assignment.path.cmp(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(url: &str) -> PulledSource {
        PulledSource { kind: "test", url: url.into(), exclusive: false }
    }

    #[test]
    fn watchers_are_notified_only_of_changes() {
        let (assignments, path) = (Assignments::default(), PathName::new("cam").unwrap());
        let mut seen = assignments.watch();
        assignments.assign(&path, &source("a"));
        assert!(seen.has_changed().unwrap());
        assert_eq!(seen.borrow_and_update().len(), 1);
        assignments.assign(&path, &source("a"));
        assert!(!seen.has_changed().unwrap());
        assignments.update(&path, &source("b"));
        assert_eq!(seen.borrow_and_update()[0].source, source("b"));
        assert!(assignments.unassign(&path) && !assignments.unassign(&path));
        assignments.update(&path, &source("c"));
        assert_eq!(assignments.of(&path), None);
    }
}
