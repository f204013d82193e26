//! The leader's duties.
//!
//! `tasks` computes them without I/O, with `voters` for the voter set, `placer` for sources, `stragglers` for nodes that
//! cannot work and `successors` for replaced ones. `duties` executes them, and `transfer` hands the leadership on.

mod duties;
mod placer;
mod stragglers;
mod successors;
pub(super) mod tasks;
mod transfer;
pub(super) mod voters;
