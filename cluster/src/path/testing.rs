//! A path policy for the tests of this crate.

use parking_lot::Mutex;
use weft_proto::id::PathName;

use super::{PathPolicy, PathSettings, Policy, PulledSource};
use crate::stream::{LogLimits, StartLimits, StreamSettings};

/// Gives every path the same settings and source.
pub(crate) struct UniformPolicy {
    /// No path is configured while this is `None`.
    pub(crate) settings: Mutex<Option<PathSettings>>,
    pub(crate) source: Option<PulledSource>,
}

impl UniformPolicy {
    pub(crate) fn new(settings: PathSettings) -> Self {
        Self { settings: Mutex::new(Some(settings)), source: None }
    }
}

impl Default for UniformPolicy {
    fn default() -> Self {
        Self::new(PathSettings::default())
    }
}

impl Policy for UniformPolicy {
    fn path(&self, _: &PathName) -> Option<PathPolicy> {
        Some(PathPolicy {
            conf_name: "all_others".into(),
            life: self.settings.lock().clone()?,
            stream: StreamSettings { log: LogLimits::default(), cadence: Default::default() },
            start: StartLimits::default(),
            source: self.source.clone(),
        })
    }
}
