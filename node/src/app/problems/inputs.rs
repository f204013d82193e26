//! Lets a check keep its result until the replicated state or the configuration changes.

use std::sync::{Arc, Weak};

use weft_cluster::membership::Cluster;
use weft_cluster::ownership::OwnershipClient as _;
use weft_config::Config;

/// The versions that a check has last seen.
#[derive(Default)]
pub(super) struct CheckInputs {
    applied: Option<u64>,
    config: Weak<Config>,
}

impl CheckInputs {
    /// Notes the present versions, and returns whether either is new.
    pub(super) fn update(&mut self, cluster: &Cluster, config: &Arc<Config>) -> bool {
        let applied = cluster.applied_index();
        let has_changed = applied != self.applied || self.config.as_ptr() != Arc::as_ptr(config);
        *self = Self { applied, config: Arc::downgrade(config) };
        has_changed
    }
}
