//! OS-specific code: clocks, socket calls, namespaces, small disks and process statistics. Only Linux is supported.

pub(crate) mod blocked_folder;
pub mod clock;
pub(crate) mod cores;
pub(crate) mod disk;
pub(crate) mod namespace;
pub(crate) mod process;
pub(crate) mod sampler;
mod socket;
pub(crate) mod stalls;

pub(crate) use socket::{
    Epoll, EventFd, RecvBatch, clear_event, event_fd, raise_descriptor_limit, recv, send, set_udp_segment_size, wake,
};
