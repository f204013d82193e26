//! The parts of [`unix`](super::unix) that are specific to macOS.

pub mod firewall;
mod libproc;
pub(super) mod machine;
pub(crate) mod port_table;
pub(super) mod process;
pub(super) mod resources;
pub(crate) mod service;
pub(super) mod socket;
pub mod usage;

pub use super::fallback::log_socket;
