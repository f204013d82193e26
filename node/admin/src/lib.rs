//! The services that operators use: the HTTP [`api`] with its console, [`metrics`], the list of
//! [`problems`], and automatic certificates by [`acme`].
//!
//! Start with [`api`]. Its handlers reach the node through traits, which `weft-node` implements.

pub mod acme;
pub mod api;
mod limits;
pub mod metrics;
pub mod problems;
