//! The placeholders and facts in an edge's part of the configuration, which tell it what to leave to a core node.

use serde::{Deserialize, Serialize};
use weft_cluster::ownership::PathScope;

/// Begins a password or a webhook's secret that only core nodes have.
pub(crate) const AT_CORE: &str = "weft-edge:at-core:";

/// Precedes the hash of a password's SHA-256.
pub(crate) const REHASHED: &str = "weft-edge:sha256+";

/// The host of an authentication server whose URL only core nodes have.
pub(crate) const CORE_HOST: &str = "core.invalid";

/// Begins the path of a webhook whose URL only core nodes have.
pub(crate) const WITHHELD_PATH: &str = "/weft-edge/withheld/";

/// Facts that an edge cannot derive from its part of the configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct EdgeProfile {
    pub(crate) scope: Vec<String>,
    pub(crate) accepts_proofs: bool,
}

impl EdgeProfile {
    /// The paths that the edge may use.
    pub(crate) fn scope(&self) -> PathScope {
        PathScope::parse(&self.scope).unwrap_or_else(|_| PathScope::none().clone())
    }
}
