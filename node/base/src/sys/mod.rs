//! Platform-specific code. Nothing outside this module uses `std::os`, `libc`, `windows_sys` or `/proc`.
//!
//! `linux` and `windows` have the same modules with the same items. The files beside them hold what both share.

pub mod file_names;
pub mod large_blocks;
#[cfg(unix)]
mod linux;
pub mod ports;
mod readings;
pub mod service;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
use self::linux as os;
pub use self::os::{
    datagrams, event_log, firewall, fs, local_socket, log_socket, machine, process, resources, restart_on_exit,
    run_main, signal, socket, time_zone, usage,
};
#[cfg(windows)]
use self::windows as os;

/// The users that may read a new file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReadAccess {
    /// The node's user.
    #[default]
    Owner,
    /// Also the node's group.
    Group,
    /// All users.
    All,
}
