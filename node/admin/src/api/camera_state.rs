//! The one state of a camera, which every page of the console shows.

use weft_config::{PathConfig, PathSource};

/// The known facts about a path's stream.
#[derive(Clone, Copy)]
pub(super) struct StreamFacts {
    /// A publisher or source is connected.
    pub(super) is_online: bool,
    /// Its source has an error, or the node that must pull it is absent.
    pub(super) is_failing: bool,
}

/// Returns `live`, `disabled`, `failing`, `idle` until somebody demands it, `connecting` to its source, or `waiting` for
/// a publisher.
pub(super) fn camera_state(config: Option<&PathConfig>, stream: StreamFacts) -> &'static str {
    match config {
        Some(config) if config.is_disabled => "disabled",
        _ if stream.is_online => "live",
        _ if stream.is_failing => "failing",
        Some(config) if config.on_demand().is_none() => match config.source {
            PathSource::Publisher => "waiting",
            PathSource::Pulled(_) => "connecting",
            PathSource::NotServed(_) => "failing",
            PathSource::Redirect => "idle",
        },
        _ => "idle",
    }
}
