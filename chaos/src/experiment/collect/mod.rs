//! Collects observations from the nodes: their status, metrics, traces and recordings.

pub(super) mod download;
pub(super) mod recording;
mod traces;
pub(super) mod watch;

pub(super) use self::traces::TraceCollector;
