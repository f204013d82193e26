//! The sources that this node pulls as the standby of another.

use std::collections::BTreeSet;

use tokio::sync::watch;
use weft_proto::id::PathName;

use super::Fabric;
use crate::membership::OwnershipEvents as _;

impl Fabric {
    /// Watches the paths whose source this node should pull, besides its [assignments](Self::assignments). Such a source
    /// waits as a standby, and becomes an assignment when it takes over.
    pub fn standby_sources(&self) -> watch::Receiver<BTreeSet<PathName>> {
        self.inner.directory.standby_sources.subscribe()
    }

    /// Adds a path to that list, or removes it.
    pub fn set_standby_source(&self, path: &PathName, is_pulled: bool) {
        let change = |paths: &mut BTreeSet<_>| if is_pulled { paths.insert(path.clone()) } else { paths.remove(path) };
        self.inner.directory.standby_sources.send_if_modified(change);
    }

    /// Whether a path's source is among the [assignments](Self::assignments).
    pub fn is_assigned(&self, path: &PathName) -> bool {
        self.inner.is_assigned(path)
    }
}
