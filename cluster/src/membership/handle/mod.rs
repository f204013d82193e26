//! [`Cluster`](super::Cluster), the interface for other threads. `cluster` has the type, and each other file adds one subject.

pub(super) mod cluster;
pub(super) mod fleet;
pub(super) mod invitations;
pub(super) mod leaving;
pub(super) mod loads;
pub(super) mod ownership;
pub(super) mod pool_tokens;
pub(super) mod source_standbys;
pub(super) mod transcoders;
