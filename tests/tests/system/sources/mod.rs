//! Streams that a node pulls from cameras and other servers.

mod hls_discontinuities;
mod hls_failover;
mod hls_low_latency;
mod hls_pull;
mod http_streams;
mod last_frames;
mod listeners;
mod mjpeg_pull;
mod pull;
mod rebalancing;
mod rpi_camera;
mod socket_sources;
mod source_failover;
mod source_standby;
mod whep_pull;

use weft_tests::server::Server;
use weft_tests::wait;

/// Waits until a path's source has failed with an error that contains `cause`.
fn wait_source_error(node: &Server, path: &str, cause: &str) {
    let what = std::fmt::from_fn(|f| write!(f, "{cause:?} in {:#?}", node.path(path)));
    wait::until(what, 30, || node.path(path)?["sourceError"].as_str()?.contains(cause).then_some(()));
}
