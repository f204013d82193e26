//! The whole-system tests: real servers and real clients, one behaviour a file.
//!
//! They are one program, so that the harness and its dependencies are linked once. `tests/run` runs them.

mod api;
mod audio;
mod auth;
mod cameras;
mod chaos;
mod cluster;
mod data;
mod docs;
mod failover;
mod forwarding;
mod hls;
mod hooks;
mod limits;
mod matrix;
mod metrics;
mod moq;
mod operations;
mod problems;
mod recording;
mod renditions;
mod snapshots;
mod sources;
mod srt;
mod state;
mod streams;
mod tls;
mod traces;
mod transcoding;
mod webrtc;
