//! The services that operators use.

pub mod acme;
pub mod api;
pub mod metrics;
