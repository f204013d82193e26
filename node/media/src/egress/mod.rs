//! Output that is produced on demand, once per stream, and shared by all readers of a protocol.

pub mod reader_start;
pub mod rtp;
pub mod rtp_reader;
pub mod script_data;
#[cfg(test)]
mod tests;
pub mod ts;
pub mod worker_cache;
