//! Weft's protocol-agnostic fabric: stream logs, path actors and ownership.
//!
//! Protocol servers use [`Fabric`] to publish, subscribe and describe paths, and never learn where a path's owner is.
//! Actors decide who may publish and when to release a path, but media never passes through a mailbox: a
//! [`Publication`] appends to the stream's log, a [`Subscription`] reads from it, and the readers' workers are woken
//! once per batch.
//!
//! The crate exports what Weft's other crates use. It has no stable interface.
//!
//! # Layers
//!
//! A module imports only from lower layers. Tests may import from any layer.
//!
//! | layer | modules |
//! |---|---|
//! | 7 | `simulation` |
//! | 6 | `fabric` |
//! | 5 | `membership` |
//! | 4 | `query`, `relay`, `storage` |
//! | 3 | `publication`, `raft`, `subscription` |
//! | 2 | `fitness`, `liveness`, `mesh`, `path`, `placement` |
//! | 1 | `identity`, `ownership`, `stream`, `topology` |
//! | 0 | `backoff`, `clock`, `congestion`, `failpoints`, `limits`, `log_throttle`, `metrics`, `sys`, `task`, `trace` |
#![deny(unsafe_code)]
#![cfg_attr(not(windows), forbid(unsafe_code))]

mod backoff;
mod clock;
mod congestion;
mod epochs;
mod fabric;
mod failpoints;
pub mod fitness;
pub mod identity;
pub mod limits;
pub mod liveness;
mod log_throttle;
pub mod membership;
pub mod mesh;
mod message_log;
mod message_merge;
pub mod metrics;
pub mod ownership;
pub mod path;
pub mod placement;
mod publication;
pub mod query;
pub mod raft;
pub mod relay;
#[cfg(test)]
mod simulation;
pub mod state_files;
mod storage;
pub mod stream;
mod subscription;
pub mod sys;
pub mod task;
pub mod topology;
pub mod trace;
mod track_watch;

pub use backoff::Backoff;
pub use clock::Clock;
pub use fabric::{
    Fabric, FabricConfig, NodeTraffic, Occupants, PathDescription, PathSample, SessionDescription, StandbyDescription,
};
pub use log_throttle::LogThrottle;
pub use path::{Assignment, PathPolicy, Policy, PublishError, PulledSource, SubscribeError};
pub use publication::{PayloadCounter, Publication};
/// Generates a random id for a new cluster.
pub fn draw_cluster_id() -> weft_proto::wire::hello::ClusterId {
    weft_proto::wire::hello::ClusterId(rand::random())
}

pub use storage::{
    DiskCondition, DiskFault, DiskFaultLease, DiskFaults, DiskReserve, NodeState, ReadOnlyDisk, Storage,
};
pub use subscription::{ReaderHandle, Subscription};
pub use track_watch::{TrackTolerance, map_tracks};
