//! Platform-specific code. Nothing outside this module uses `std::os`, `libc` or `/proc`.

pub mod fs;
pub mod local_socket;
pub mod log_socket;
pub mod machine;
pub mod ports;
pub mod process;
pub mod reaper;
pub mod resources;
pub mod signal;
pub mod socket;
pub mod time_zone;
pub mod usage;
