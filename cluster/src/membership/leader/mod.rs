//! The leader's decisions. Performs no I/O.
//!
//! `tasks` computes them, with `voters` and `candidates` for the voter set, `placer` for sources, `stragglers` for nodes that
//! cannot work and `successors` for replaced ones.

pub(super) mod candidates;
pub(super) mod placer;
pub(super) mod stragglers;
pub(super) mod successors;
pub(super) mod tasks;
pub(super) mod voters;
