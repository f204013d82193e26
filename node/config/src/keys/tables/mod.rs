//! The declarations of all keys that belong to no protocol.

pub(super) mod acme;
pub(super) mod auth;
pub(super) mod balance;
pub(super) mod deprecated;
pub(super) mod global;
pub(super) mod path;
pub(super) mod records;
pub(super) mod servers;
pub(super) mod webhooks;
