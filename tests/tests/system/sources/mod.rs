//! Streams that a node pulls from cameras and other servers.

mod hls_discontinuities;
mod hls_failover;
mod hls_low_latency;
mod hls_pull;
mod last_frames;
mod listeners;
mod mjpeg_pull;
mod pull;
mod rebalancing;
mod socket_sources;
mod source_failover;
mod source_standby;
mod whep_pull;
