//! Limits that protect a node from hostile, slow or unauthorized clients.

mod cross_origin;
mod hostile_rtmp;
mod hostile_rtsp;
mod hostile_webrtc;
mod open_files;
mod silent_connections;
mod stalled_clients;
