//! Platform-specific code. Nothing outside this module uses `std::os`, `libc`, `windows_sys` or `/proc`.
//!
//! `unix` and `windows` have the same modules with the same items. `unix` takes the parts that differ from `linux` or
//! `macos`. `fallback` stands in for features that only Linux has. The files beside them hold what all systems share.

pub mod datagrams;
#[cfg(not(target_os = "linux"))]
mod fallback;
pub mod file_names;
pub mod large_blocks;
#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "macos")]
mod macos;
pub mod ports;
mod readings;
pub mod service;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

pub use self::os::{
    account, descriptors, event_log, firewall, fs, local_socket, log_socket, machine, process, resources,
    restart_on_exit, run_main, signal, socket, time_zone, usage,
};
#[cfg(unix)]
use self::unix as os;
#[cfg(windows)]
use self::windows as os;

/// Whether hardware encoders are reached through Apple's VideoToolbox.
pub const HAS_VIDEO_TOOLBOX: bool = cfg!(target_os = "macos");

/// A likely cause of "no route to host" that is particular to this system.
pub const NO_ROUTE_HINT: Option<&str> = if cfg!(target_os = "macos") {
    Some("allow Weft or its terminal in System Settings > Privacy & Security > Local Network")
} else {
    None
};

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
