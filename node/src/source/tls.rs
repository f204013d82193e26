//! Whom an encrypted source is believed to be: a server with a certificate that the system trusts, or the one with the
//! configured fingerprint, whatever else its certificate says.

use std::io;
use std::sync::Arc;

use rustls::pki_types::ServerName;
use rustls::{CertificateError, ClientConfig, Error, RootCertStore};
use tokio::net::TcpStream;
use tokio::sync::OnceCell;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::SourceEnd;
use super::fingerprint::{self, PinningError};

/// For a server of this name.
pub async fn connector(
    name: &str,
    fingerprint: Option<[u8; 32]>,
) -> Result<(TlsConnector, ServerName<'static>), String> {
    let server = ServerName::try_from(name.trim_matches(['[', ']']).to_owned())
        .map_err(|_| format!("TLS: {name} is not a valid server name"))?;
    let config = match fingerprint {
        Some(hash) => Arc::new(fingerprint::config(hash, false).map_err(|error| format!("TLS: {error}"))?),
        None => trusted().await?,
    };
    Ok((config.into(), server))
}

/// Encrypts a connection to the source of this name; `dial` makes one.
pub(super) async fn connect(
    name: &str,
    fingerprint: Option<[u8; 32]>,
    dial: impl AsyncFn() -> Result<TcpStream, SourceEnd>,
) -> Result<TlsStream<TcpStream>, SourceEnd> {
    let (connector, server) = connector(name, fingerprint).await.map_err(SourceEnd::Server)?;
    let mut shaken = connector.connect(server.clone(), dial().await?).await;
    if let (Err(error), Some(hash)) = (&shaken, fingerprint)
        && matches!(fingerprint::refused(error), Some(PinningError::ShortKey))
    {
        let config = fingerprint::config(hash, true).map_err(|error| SourceEnd::Server(format!("TLS: {error}")))?;
        shaken = TlsConnector::from(Arc::new(config)).connect(server, dial().await?).await;
    }
    shaken.map_err(|error| match fingerprint::refused(&error) {
        Some(refused) => SourceEnd::Server(format!("TLS: {refused}")),
        None => SourceEnd::Server(format!("TLS: {error}{}", advice(&error))),
    })
}

/// What whoever owns the server can do about it.
fn advice(error: &io::Error) -> &'static str {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
    let Some(Error::InvalidCertificate(problem)) = inner else { return "" };
    match problem {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => ": it has expired and must be renewed",
        CertificateError::UnknownIssuer => ": the system does not trust it; set `sourceFingerprint` to accept it",
        _ => "",
    }
}

/// Trusts whom the system trusts. Read once, away from the workers.
async fn trusted() -> Result<Arc<ClientConfig>, String> {
    static TRUSTED: OnceCell<Arc<ClientConfig>> = OnceCell::const_new();
    let read = || async {
        let loaded = tokio::task::spawn_blocking(rustls_native_certs::load_native_certs).await;
        let loaded = loaded.map_err(|error| format!("TLS: the system's certificates cannot be read: {error}"))?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(loaded.certs);
        if roots.is_empty() {
            return Err("TLS: the system trusts no certificates; set `sourceFingerprint`".to_owned());
        }
        Ok(Arc::new(ClientConfig::builder().with_root_certificates(roots).with_no_client_auth()))
    };
    TRUSTED.get_or_try_init(read).await.cloned()
}
