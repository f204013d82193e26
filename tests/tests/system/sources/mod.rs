//! Streams that a node pulls from cameras and other servers.

mod hls_is_pulled;
mod hls_is_pulled_part_by_part;
mod hls_sources_cross_discontinuities;
mod hls_sources_move_with_their_nodes;
mod sources_are_pulled;
mod sources_move_with_their_nodes;
mod webrtc_is_pulled;
