//! A core node's state for the edges.
//!
//! `feed` holds each edge's view, which is derived from the changes in `journal`. `refusals` lists the boxes that were turned
//! away, and `guard` limits the requests of an edge.

pub(super) mod feed;
pub(super) mod guard;
pub(super) mod journal;
pub(super) mod refusals;
