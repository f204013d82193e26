//! Why sessions end.

use std::io;

use weft_cluster::path::EndReason;
use weft_cluster::stream::Replaced;
use weft_media::ingress::ts::TsIngressError;

use super::registry::StopReason;

/// Why a session ended.
#[derive(Debug, thiserror::Error)]
pub enum SessionEnd {
    /// The client requested a teardown.
    #[error("torn down by the client")]
    Teardown,
    /// The client closed the connection.
    #[error("closed by the client")]
    Closed,
    /// The connection broke.
    #[error("connection failed: {0}")]
    Broken(#[from] io::Error),
    /// The client broke the protocol.
    #[error("protocol error: {0}")]
    Protocol(String),
    /// The session cannot continue, for a reason that only its protocol knows.
    #[error("{0}")]
    Failed(String),
    /// Something took too long.
    #[error("timed out: {0}")]
    TimedOut(&'static str),
    /// The client was refused and has been notified.
    #[error("refused")]
    Refused,
    /// The fabric ended it.
    #[error("{}", .0.as_str())]
    Fabric(EndReason),
    /// It was stopped through its record.
    #[error("{}", .0.as_str())]
    Stopped(StopReason),
}

impl SessionEnd {
    /// Whether the server is ending a healthy session and should notify the client.
    pub(crate) const fn needs_goodbye(&self) -> bool {
        matches!(self, Self::Fabric(_) | Self::Stopped(_))
    }
}

impl From<TsIngressError> for SessionEnd {
    fn from(error: TsIngressError) -> Self {
        if error == TsIngressError::Replaced { Replaced.into() } else { Self::Failed(error.to_string()) }
    }
}

impl From<Replaced> for SessionEnd {
    fn from(_: Replaced) -> Self {
        Self::Fabric(EndReason::Replaced)
    }
}
