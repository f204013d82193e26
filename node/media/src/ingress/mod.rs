//! Protocol-independent ingest: converts packets to units for the fabric.

pub mod rtp;
pub mod track_gate;
pub mod ts;
pub mod ts_over_rtp;
