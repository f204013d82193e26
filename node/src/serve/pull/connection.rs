//! Connects to the server of a source.

use url::Url;

use super::{PullContext, SourceEnd};
use crate::io::client;
use crate::io::client::tls::{self, TlsClientError};
use crate::io::worker::tcp::MaybeTlsStream;

/// Connects to a URL's host, with TLS if `encrypted` is set.
pub async fn connect(pull: &PullContext, url: &Url, port: u16, encrypted: bool) -> Result<MaybeTlsStream, SourceEnd> {
    let name = url.host_str().ok_or_else(|| SourceEnd::Server("the URL has no host".into()))?;
    let port = url.port().unwrap_or(port);
    let dial = || async move {
        pull.record.connecting();
        let dialed = client::dial(name, port).await;
        let stream = dialed.map_err(|error| SourceEnd::Connect { host: format!("{name}:{port}"), error })?;
        pull.record.connected();
        MaybeTlsStream::tune(&stream)?;
        Ok(stream)
    };
    if !encrypted {
        return dial().await.map(MaybeTlsStream::Plain);
    }
    let stream = tls::connect(name, &pull.config.fingerprint.into(), Some("sourceFingerprint"), dial).await?;
    Ok(MaybeTlsStream::Tls(Box::new(stream.into())))
}

impl From<TlsClientError> for SourceEnd {
    fn from(error: TlsClientError) -> Self {
        Self::Server(error.to_string())
    }
}
