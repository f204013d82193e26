//! What the node tells about itself.

mod lines;
mod log_file;
pub mod logs;
pub mod refusals;
mod repeats;
mod system_log;
pub mod traces;
mod writer;
