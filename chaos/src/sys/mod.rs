//! Everything of this crate that differs by operating system: clocks, socket calls, what a process has used. Linux only.

pub mod clock;
pub(crate) mod process;
pub(crate) mod sampler;
mod socket;

pub(crate) use socket::{
    Epoll, EventFd, RecvBatch, event_fd, quiet, raise_descriptor_limit, recv, send, set_udp_segment_size, wake,
};
