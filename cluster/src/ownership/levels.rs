//! The protocol levels at which entries changed their effect.
//!
//! No running node is at one of the lower levels, but stored logs are replayed through all of them, and a stored state has
//! a part for each.

/// Edges, and the record of which node reached a source.
pub(crate) const SITES_LEVEL: u32 = 3;

/// Changes of single paths in the configuration, and more than 64 members.
pub(crate) const SCALE_LEVEL: u32 = 4;

/// Scopes, tokens for many edges, metered lines, and 1,000 edges.
pub(crate) const FLEET_LEVEL: u32 = 5;

/// Pool nodes.
pub(crate) const POOL_LEVEL: u32 = 6;

/// Standbys of sources.
pub(crate) const SEAM_LEVEL: u32 = 7;
