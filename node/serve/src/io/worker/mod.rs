//! Workers: one single-threaded runtime per core. A worker owns its sessions from accept to end.

pub mod accept;
pub mod admission;
pub mod bind;
pub mod delay;
mod faults;
mod merge;
mod pool;
pub(crate) mod proxy_protocol;
pub mod read_batch;
mod send_errors;
pub mod tcp;
mod turns;
pub mod udp;
mod waker;

pub use pool::{WakerRegistration, Worker, WorkerPool};
pub use waker::ReaderWaker;
