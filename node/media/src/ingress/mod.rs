//! Protocol-independent ingest: converts packets to units for the fabric.

pub mod change_limit;
pub mod flv;
pub mod rtp;
pub mod ts;
pub mod ts_over_rtp;
