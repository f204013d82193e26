//! Protocol-independent ingest: converts packets to units for the fabric.

pub mod rtp;
