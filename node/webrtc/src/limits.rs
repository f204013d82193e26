//! Limits on WebRTC sessions.

/// WebRTC sessions of this node.
pub(crate) const WEBRTC_SESSIONS_MAX: usize = 20_000;

/// WebRTC sessions from one address that have no candidate pair yet. Each holds a few kilobytes for ten seconds.
pub(crate) const WEBRTC_PENDING_MAX: usize = 256;

/// Requests for sessions of other nodes that are being passed on at once, 22 KB each. Further ones wait, and then get 503.
pub(crate) const WEBRTC_FORWARDS_MAX: usize = 16;
