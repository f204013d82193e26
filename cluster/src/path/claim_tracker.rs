//! Decides when a node claims a path for a publisher and when it releases the path. Pure, so that both the registry and
//! the simulation, which has no actors, can use it.

use std::collections::HashMap;

use weft_proto::id::PathName;

use super::core::PathSettings;

/// This node's pending claims.
#[derive(Debug, Default)]
pub(crate) struct ClaimTracker {
    claiming: HashMap<PathName, usize>,
}

impl ClaimTracker {
    /// Records a claim for a new publisher. Returns whether the path may be taken over from another node.
    pub(crate) fn begin_claim(&mut self, path: &PathName, life: &PathSettings) -> bool {
        *self.claiming.entry(path.clone()).or_default() += 1;
        life.override_publisher
    }

    /// Records that a claim has completed, successfully or not.
    pub(crate) fn end_claim(&mut self, path: &PathName) {
        if let Some(count) = self.claiming.get_mut(path) {
            *count -= 1;
            if *count == 0 {
                self.claiming.remove(path);
            }
        }
    }

    /// Whether a claim is pending, which means that a publisher is about to start.
    pub(crate) fn is_claiming(&self, path: &PathName) -> bool {
        self.claiming.contains_key(path)
    }

    /// Whether to release a path whose publisher has left, even if readers remain.
    ///
    /// With `overridePublisher`, the path stays owned while it has readers, so a publisher that reconnects here needs
    /// no commit. Without it, keeping the path would prevent the publisher from reconnecting to another node.
    pub(crate) fn should_release_unpublished(&self, path: &PathName, has_publisher: bool, life: &PathSettings) -> bool {
        let returns = has_publisher || self.is_claiming(path);
        !returns && !life.override_publisher
    }

    /// Whether to release an unused path. It is kept while a claim is pending.
    pub(crate) fn should_release_closed(&self, path: &PathName) -> bool {
        !self.is_claiming(path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pending_claim_prevents_release() {
        let (mut claim_tracker, path) = (ClaimTracker::default(), PathName::new("cam").unwrap());
        let keeps = PathSettings { override_publisher: false, ..PathSettings::default() };
        assert!(
            claim_tracker.should_release_closed(&path)
                && claim_tracker.should_release_unpublished(&path, false, &keeps)
        );
        assert!(!claim_tracker.begin_claim(&path, &keeps));
        claim_tracker.begin_claim(&path, &keeps);
        claim_tracker.end_claim(&path);
        assert!(
            !claim_tracker.should_release_closed(&path)
                && !claim_tracker.should_release_unpublished(&path, false, &keeps)
        );
        claim_tracker.end_claim(&path);
        assert!(
            claim_tracker.should_release_closed(&path)
                && !claim_tracker.should_release_unpublished(&path, true, &keeps)
        );
        assert!(
            !claim_tracker.should_release_unpublished(&path, false, &PathSettings::default()),
            "its readers hold it"
        );
    }
}
