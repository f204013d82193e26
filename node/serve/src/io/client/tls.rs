//! TLS as a client.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use rustls::pki_types::ServerName;
use rustls::{CertificateError, ClientConfig, Error, RootCertStore};
use tokio::net::TcpStream;
use tokio::sync::OnceCell;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use weft_cluster::task::spawn_blocking;

use super::fingerprint::{self, PinningError};

/// How a server's certificate is verified.
#[derive(Clone, Debug, Default)]
pub enum Trust {
    /// Trust the system's roots.
    #[default]
    System,
    /// Trust only the certificate with this SHA-256, regardless of its contents.
    Fingerprint([u8; 32]),
    /// Trust these authorities.
    Roots(Arc<RootCertStore>),
}

impl Trust {
    /// Pins this certificate.
    pub fn only(certificate: &[u8]) -> Self {
        Self::Fingerprint(fingerprint::of(certificate))
    }

    /// Pins the certificate that a server currently presents. Use only for local addresses.
    pub async fn presented_at(address: SocketAddr) -> io::Result<Self> {
        // No certificate has this fingerprint, and the refusal names the one that was found.
        let connector = TlsConnector::from(pinned_config([0; 32], false).map_err(io::Error::other)?);
        let handshake = connector.connect(address.ip().into(), TcpStream::connect(address).await?).await;
        let error = handshake.err().unwrap_or_else(|| io::Error::other("it presents no certificate"));
        match fingerprint::refused(&error) {
            Some(PinningError::OtherFingerprint(found)) => Ok(Self::Fingerprint(*found)),
            _ => Err(error),
        }
    }
}

impl From<Option<[u8; 32]>> for Trust {
    fn from(fingerprint: Option<[u8; 32]>) -> Self {
        fingerprint.map_or(Self::System, Self::Fingerprint)
    }
}

/// A failed handshake. The message gives the cause and a remedy.
#[derive(Debug, thiserror::Error)]
#[error("TLS: {0}")]
pub struct TlsClientError(String);

/// Returns a connector and the parsed server name.
pub async fn connector(name: &str, trust: &Trust) -> Result<(TlsConnector, ServerName<'static>), TlsClientError> {
    let server = ServerName::try_from(name.trim_matches(['[', ']']).to_owned())
        .map_err(|_| TlsClientError(format!("{name} is not a valid server name")))?;
    let config = match trust {
        Trust::System => system_config().await,
        Trust::Fingerprint(hash) => pinned_config(*hash, false)?,
        Trust::Roots(roots) => config_with(roots.clone()),
    };
    Ok((config.into(), server))
}

/// Encrypts a connection that `dial` makes. `setting` is the key or flag that sets `trust`, for error messages.
pub(crate) async fn connect<E: From<TlsClientError>, F: Future<Output = Result<TcpStream, E>>>(
    name: &str,
    trust: &Trust,
    setting: Option<&str>,
    dial: impl Fn() -> F,
) -> Result<TlsStream<TcpStream>, E> {
    let (connector, server) = connector(name, trust).await?;
    let stream = dial().await?;
    let mut result = connector.connect(server.clone(), stream).await;
    if let (Err(error), Trust::Fingerprint(hash)) = (&result, trust)
        && matches!(fingerprint::refused(error), Some(PinningError::ShortKey))
    {
        let (connector, stream) = (TlsConnector::from(pinned_config(*hash, true)?), dial().await?);
        result = connector.connect(server, stream).await;
    }
    result.map_err(|error| TlsClientError(explain(&error, setting)).into())
}

fn explain(error: &io::Error, setting: Option<&str>) -> String {
    match (fingerprint::refused(error), setting) {
        (Some(refused @ PinningError::OtherFingerprint(_)), Some(setting)) => return format!("{refused} `{setting}`"),
        (Some(refused), _) => return refused.to_string(),
        (None, _) => {}
    }
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
    let Some(Error::InvalidCertificate(problem)) = inner else { return error.to_string() };
    match problem {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            format!("{error}: it has expired and must be renewed")
        }
        // A certificate from `openssl req -x509` is refused as `Other(CaUsedAsEndEntity)`.
        CertificateError::UnknownIssuer | CertificateError::Other(_) => {
            let hint = setting.map(|setting| format!("; set `{setting}` to accept it")).unwrap_or_default();
            format!("invalid peer certificate: the system does not trust it{hint}")
        }
        _ => error.to_string(),
    }
}

fn pinned_config(hash: [u8; 32], is_legacy: bool) -> Result<Arc<ClientConfig>, TlsClientError> {
    fingerprint::config(hash, is_legacy).map(Arc::new).map_err(|error| TlsClientError(error.to_string()))
}

/// The system's certificates are read once, away from the workers. Without any, no server is trusted and the next call tries again.
async fn system_config() -> Arc<ClientConfig> {
    static CONFIG: OnceCell<Arc<ClientConfig>> = OnceCell::const_new();
    let read = || async {
        let loaded = spawn_blocking(rustls_native_certs::load_native_certs).await;
        let mut roots = RootCertStore::empty();
        let (count, _) = roots.add_parsable_certificates(loaded.unwrap_or_default().certs);
        let config = config_with(Arc::new(roots));
        if count == 0 { Err(config) } else { Ok(config) }
    };
    CONFIG.get_or_try_init(read).await.cloned().unwrap_or_else(|empty| empty)
}

fn config_with(roots: Arc<RootCertStore>) -> Arc<ClientConfig> {
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().expect("the provider supports the default versions");
    Arc::new(builder.with_root_certificates(roots).with_no_client_auth())
}
