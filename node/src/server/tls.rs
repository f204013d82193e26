//! The certificate of encrypted listeners.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::TlsAcceptor;
use tracing::warn;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::ServerError;

/// A certificate chain and its key, ready for handshakes.
#[derive(Clone)]
pub(super) struct Certificate(Arc<ServerConfig>);

impl Certificate {
    /// Loads both from PEM files. `what`: the server that wants them, for messages.
    pub(super) fn load(what: &'static str, certificate: &Path, key: &Path) -> Result<Self, ServerError> {
        let (config, ends) = load(certificate, key).map_err(|error| ServerError::Tls { what, error })?;
        let config = Arc::new(config);
        if let Some(ends) = ends {
            actix_rt::spawn(remind(what, certificate.to_owned(), ends, Arc::downgrade(&config)));
        }
        Ok(Self(config))
    }

    /// Takes connections with it.
    pub(super) fn acceptor(&self) -> TlsAcceptor {
        self.0.clone().into()
    }
}

/// Whether both files are there and fit, or why not.
pub fn check_certificate(certificate: &Path, key: &Path) -> Result<(), String> {
    load(certificate, key).map(drop)
}

/// How long before its end a certificate is mentioned: those that renew themselves are renewed by then.
const SOON: Duration = Duration::from_secs(14 * 86_400);

/// Says each day that a certificate runs out, while it is used.
async fn remind(what: &'static str, file: PathBuf, ends: SystemTime, used: Weak<ServerConfig>) {
    while used.strong_count() > 0 {
        if let Some(words) = running_out(ends, SystemTime::now()) {
            warn!(file = %file.display(), "the TLS certificate of {what} {words}: renew it, because clients refuse expired certificates");
        }
        tokio::time::sleep(Duration::from_secs(86_400)).await;
    }
}

fn running_out(ends: SystemTime, now: SystemTime) -> Option<String> {
    match ends.duration_since(now) {
        Ok(left) if left > SOON => None,
        Ok(left) => Some(format!("expires in {} days", left.as_secs() / 86_400)),
        Err(since) => Some(format!("expired {} days ago", since.duration().as_secs() / 86_400)),
    }
}

/// When a certificate ends, where that can be read.
fn end_of(certificate: &[u8]) -> Option<SystemTime> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let seconds = u64::try_from(certificate.validity().not_after.timestamp()).unwrap_or(0);
    SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(seconds))
}

/// What serves with it, and when it ends, where that can be read.
fn load(certificate: &Path, key: &Path) -> Result<(ServerConfig, Option<SystemTime>), String> {
    let pem = fs::read(certificate).map_err(|error| format!("{}: {error}", certificate.display()))?;
    let chain: Vec<CertificateDer<'static>> = CertificateDer::pem_slice_iter(&pem)
        .collect::<Result<_, _>>()
        .map_err(|error| format!("{}: {error}", certificate.display()))?;
    let pem = fs::read(key).map_err(|error| format!("{}: {error}", key.display()))?;
    let key = PrivateKeyDer::from_pem_slice(&pem).map_err(|error| format!("{}: {error}", key.display()))?;
    let ends = chain.first().and_then(|first| end_of(first));
    let builder = ServerConfig::builder().with_no_client_auth();
    let config = builder.with_single_cert(chain, key).map_err(|error| format!("{}: {error}", certificate.display()))?;
    Ok((config, ends))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_mentioned_two_weeks_before_its_end() {
        let day = |day: u64| SystemTime::UNIX_EPOCH + Duration::from_secs(day * 86_400);
        assert_eq!(running_out(day(100), day(80)), None);
        assert_eq!(running_out(day(100), day(90)).unwrap(), "expires in 10 days");
        assert_eq!(running_out(day(100), day(103)).unwrap(), "expired 3 days ago");
        let made = rcgen::generate_simple_self_signed(vec!["a.example".into()]).unwrap();
        assert!(end_of(made.cert.der()).unwrap() > SystemTime::now());
    }
}
