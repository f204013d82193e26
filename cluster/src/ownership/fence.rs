//! Fencing: rejects media from an outdated ownership epoch.

use std::collections::BTreeMap;

use weft_proto::id::{Epoch, PathName};

/// The highest known epoch of each path, from both the replicated state and received media.
#[derive(Clone, Debug, Default)]
pub struct Fence {
    highest: BTreeMap<PathName, Epoch>,
}

impl Fence {
    /// Returns whether media of this epoch is accepted. From then on, all lower epochs are rejected.
    pub fn admit(&mut self, path: &PathName, epoch: Epoch) -> bool {
        let highest = self.highest.entry(path.clone()).or_insert(epoch);
        *highest = (*highest).max(epoch);
        epoch == *highest || crate::failpoints::NO_FENCING.is_on()
    }

    /// Removes a path that this node no longer carries.
    pub fn forget(&mut self, path: &PathName) {
        self.highest.remove(path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lower_epochs_are_rejected() {
        let (mut fence, path) = (Fence::default(), PathName::new("cam").unwrap());
        assert!(fence.admit(&path, Epoch(5)));
        assert!(fence.admit(&path, Epoch(5)));
        assert!(fence.admit(&path, Epoch(7)));
        assert!(!fence.admit(&path, Epoch(5)));
        assert!(fence.admit(&PathName::new("other").unwrap(), Epoch(1)));
    }
}
