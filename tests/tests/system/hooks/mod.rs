//! Hooks, webhooks, and what paths do without a publisher.

mod command_access;
mod command_failover;
mod commands;
mod filler_to_show;
mod fillers;
mod path_state;
mod redirects;
pub(crate) mod scripts;
mod usage;
mod usage_cluster;
pub(crate) mod webhooks;
