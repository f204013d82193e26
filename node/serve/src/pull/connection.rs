//! Connects to the server of a source or of a forward.

use std::time::Duration;

use tokio_util::sync::CancellationToken;
use url::Url;

use super::{SourceEnd, SourceStatus};
use crate::io::client;
use crate::io::client::tls::{self, TlsClientError};
use crate::io::worker::tcp::MaybeTlsStream;

/// The settings that a client needs to reach its server.
#[derive(Clone, Copy)]
pub struct Dialer<'a> {
    /// The SHA-256 of the server's certificate; `None` accepts any trusted certificate.
    pub fingerprint: Option<[u8; 32]>,
    /// The key that sets the fingerprint, for error messages.
    pub fingerprint_key: &'static str,
    /// How long one step may take.
    pub timeout: Duration,
    /// Cancelled when the client should stop.
    pub stop: &'a CancellationToken,
    /// A source's status, which records whether the server can be reached.
    pub status: Option<&'a SourceStatus>,
}

impl Dialer<'_> {
    /// Connects to a URL's host, with TLS if `encrypted` is set.
    pub async fn connect(self, url: &Url, port: u16, encrypted: bool) -> Result<MaybeTlsStream, SourceEnd> {
        let name = url.host_str().ok_or_else(|| SourceEnd::Server("the URL has no host".into()))?;
        let port = url.port().unwrap_or(port);
        let dial = || async move {
            self.status.inspect(|status| status.connecting());
            let dialed = client::dial(name, port).await;
            let stream = dialed.map_err(|error| SourceEnd::Connect { host: format!("{name}:{port}"), error })?;
            self.status.inspect(|status| status.connected());
            MaybeTlsStream::tune(&stream)?;
            Ok(stream)
        };
        if !encrypted {
            return dial().await.map(MaybeTlsStream::Plain);
        }
        let stream = tls::connect(name, &self.fingerprint.into(), Some(self.fingerprint_key), dial).await?;
        Ok(MaybeTlsStream::Tls(Box::new(stream.into())))
    }

    /// Runs a step, failing on the timeout or when the client is stopped.
    pub async fn step<T, E: From<SourceEnd>>(
        self,
        what: &'static str,
        step: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        tokio::select! {
            biased;
            () = self.stop.cancelled() => Err(SourceEnd::Stopped.into()),
            done = tokio::time::timeout(self.timeout, step) => {
                done.unwrap_or_else(|_| Err(SourceEnd::TimedOut(what).into()))
            }
        }
    }
}

impl From<TlsClientError> for SourceEnd {
    fn from(error: TlsClientError) -> Self {
        Self::Server(error.to_string())
    }
}
