//! Code shared by all pulled sources: context, end reasons and retries.
//!
//! A source runs as one task on one worker. Each protocol implements a single attempt, and [`run_with_retries`] retries
//! it. The cluster decides which sources to pull, and `app` starts and stops the tasks.

mod activity;
pub mod byte_stream;
mod connection;
pub mod flv;
pub mod http;
pub mod images;
mod registry;
mod retry;
mod video_watch;

use std::sync::Arc;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use tokio_util::sync::CancellationToken;
use tracing::info;
use url::{Position, Url};
use weft_cluster::path::{EndReason, Identity, InputHealth, PublisherEvent, SessionInfo, VideoFault};
use weft_cluster::{Fabric, Publication, PublishError};
use weft_config::SourceConfig;
use weft_media::ingress::ts::TsIngressError;
use weft_proto::id::PathName;
use weft_proto::media::Tracks;

use crate::auth::Authenticator;
use crate::logins::LoginHold;
use crate::usage::UsageLedger;

pub use activity::SOURCES_BY_PATH;
pub use connection::Dialer;
pub use registry::{SourceRegistry, SourceStatus, Unreachable, without_secrets};
pub use retry::run_with_retries;

/// The context for pulling one path's source.
#[derive(Clone)]
pub struct PullContext {
    /// The path.
    pub path: PathName,
    /// The source URL, including credentials.
    pub url: String,
    /// The source's settings.
    pub config: SourceConfig,
    /// How long the server may be silent before the attempt fails.
    pub read_timeout: Duration,
    /// `udpReadBufferSize`, if it is set.
    pub udp_read_buffer_size: Option<usize>,
    /// Where the media goes.
    pub fabric: Fabric,
    /// Decides whose media a source that listens may take.
    pub authenticator: Arc<dyn Authenticator>,
    /// Cancelled when the source should stop.
    pub stop: CancellationToken,
    /// Status that persists across attempts.
    pub record: Arc<SourceStatus>,
    /// Counts the media that arrives.
    pub usage: Arc<UsageLedger>,
}

/// The reason a source stopped delivering media.
#[derive(Debug, thiserror::Error)]
pub enum SourceEnd {
    /// The source is no longer needed.
    #[error("no longer needed on this node")]
    Stopped,
    /// The fabric ended the publication.
    #[error("{}", .0.as_str())]
    Fabric(EndReason),
    /// The fabric rejected the publication.
    #[error("{0}")]
    Refused(PublishError),
    /// Connecting failed.
    #[error("cannot connect to {host}: {error}")]
    Connect {
        /// Host and port.
        host: String,
        /// The cause.
        error: std::io::Error,
    },
    /// The connection broke.
    #[error("connection failed: {0}")]
    Broken(#[from] std::io::Error),
    /// The server closed it.
    #[error("closed by the server")]
    Closed,
    /// The server was silent for too long.
    #[error("timed out: {0}")]
    TimedOut(&'static str),
    /// Nothing usable has arrived at a source that listens.
    #[error("timed out: {0}")]
    Silent(&'static str),
    /// The server announces video, but has sent none that can be used for too long.
    #[error("{}", .0.as_str())]
    NoVideo(VideoFault),
    /// A camera has refused the login, and may lock it after a few more attempts.
    #[error(transparent)]
    Login(#[from] LoginHold),
    /// The server sent an error or an invalid response.
    #[error("{0}")]
    Server(String),
}

impl SourceEnd {
    /// The kind of failure, without addresses or the server's words, for traces. `None` if the cause is in the cluster.
    fn summary(&self) -> Option<String> {
        Some(match self {
            Self::Stopped | Self::Fabric(_) | Self::Refused(_) => return None,
            Self::Connect { error, .. } => format!("cannot connect: {}", error.kind()),
            Self::Broken(error) => format!("connection failed: {}", error.kind()),
            Self::Login(_) => "the login was refused".into(),
            Self::Server(_) => "the server sent an error or an invalid response".into(),
            Self::Closed | Self::TimedOut(_) | Self::Silent(_) | Self::NoVideo(_) => self.to_string(),
        })
    }
}

impl From<TsIngressError> for SourceEnd {
    fn from(error: TsIngressError) -> Self {
        if error == TsIngressError::Replaced {
            Self::Fabric(EndReason::Replaced)
        } else {
            Self::Server(error.to_string())
        }
    }
}

impl PullContext {
    /// The source as the fabric describes it.
    pub fn info(&self) -> SessionInfo {
        let identity = Identity { user: String::new(), address: None };
        SessionInfo { kind: self.config.kind.name, id: String::new(), identity }
    }

    /// The state of the source's media, while it publishes.
    fn input_health(&self) -> Option<InputHealth> {
        self.fabric.input_health(&self.path, self.config.kind.name)
    }

    /// Claims the path for these tracks.
    pub async fn claim(&self, tracks: Tracks) -> Result<Publication, SourceEnd> {
        let labels = labels(&tracks);
        let claimed = self.fabric.publish_source(self.path.clone(), self.info(), tracks).await;
        let mut publication = claimed.map_err(SourceEnd::Refused)?;
        publication.count_with(self.usage.account(&self.path));
        self.record.started();
        // A server that accepts the session but sends nothing would log this on every retry. Recovery is logged separately.
        if !self.record.is_failing() {
            info!(path = %self.path, source = self.config.kind.name, tracks = labels, "source ready");
        }
        Ok(publication)
    }

    /// The settings for connecting to the source's server.
    pub fn dialer(&self) -> Dialer<'_> {
        Dialer {
            fingerprint: self.config.fingerprint,
            fingerprint_key: "sourceFingerprint",
            timeout: self.read_timeout,
            stop: &self.stop,
            status: Some(&self.record),
        }
    }

    /// Runs a step, failing on the read timeout or when the source is stopped.
    pub async fn step<T, E: From<SourceEnd>>(
        &self,
        what: &'static str,
        step: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        self.dialer().step(what, step).await
    }
}

/// Waits until the fabric ends a source's publication. Without one, it waits forever.
pub async fn publication_end(publication: Option<&mut Publication>) -> SourceEnd {
    let Some(publication) = publication else { return std::future::pending().await };
    loop {
        if let PublisherEvent::Ended(reason) = publication.event().await {
            return SourceEnd::Fabric(reason);
        }
    }
}

/// Decodes a URL's user and password. Returns `None` if it has neither.
pub fn login(url: &Url) -> Option<(String, String)> {
    let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let has_one = !url.username().is_empty() || url.password().is_some();
    has_one.then(|| (decoded(url.username()), decoded(url.password().unwrap_or_default())))
}

/// Returns a URL's host, with its port if it has one.
pub fn host_and_port(url: &str) -> String {
    Url::parse(url).map(|url| url[Position::BeforeHost..Position::AfterPort].to_owned()).unwrap_or_default()
}

/// Formats the tracks' codecs for display.
pub fn labels(tracks: &Tracks) -> String {
    tracks.iter().map(|(_, track)| track.codec.label()).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_and_password_are_decoded() {
        let of = |url: &str| login(&Url::parse(url).unwrap());
        let both = |user: &str, password: &str| Some((user.to_owned(), password.to_owned()));
        assert_eq!(of("http://host/x"), None);
        assert_eq!(of("http://me:p%40ss+w%26%25@host/x"), both("me", "p@ss+w&%"));
        assert_eq!(of("http://me@host/x"), both("me", ""));
    }
}
