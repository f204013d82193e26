//! Limits on RTSP sessions.

use std::time::Duration;

/// How long an RTSP session over UDP lives without a request or a receiver report (RFC 2326 section 12.37).
pub(crate) const RTSP_SESSION_TIMEOUT: Duration = Duration::from_secs(60);

/// POST connections of one HTTP tunnel. Some clients open a new one for each request, before the last has closed.
pub(crate) const RTSP_TUNNEL_POSTS_MAX: usize = 4;

/// Reads from POST connections that wait for their tunnel's session. Further input stays in the socket.
pub(crate) const RTSP_TUNNEL_READS_MAX: usize = 8;

/// How long the PLAY of a replay waits for its first frame.
pub(crate) const RTSP_REPLAY_START_TIMEOUT: Duration = Duration::from_secs(30);

/// How long the client of a replay may stop reading. Footage waits for it, and a slow detector frees the socket's buffer
/// only in large steps.
pub(crate) const RTSP_REPLAY_WRITE_TIMEOUT: Duration = Duration::from_mins(10);
