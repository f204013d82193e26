//! The certificate of encrypted listeners.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::sign::CertifiedKey;
use tokio_rustls::TlsAcceptor;
use tracing::warn;
use weft_cluster::task::spawn_local;
use weft_config::section::CertificateFiles;
use weft_config::{Config, Listener, pem};
use x509_parser::prelude::{FromDer, X509Certificate};

use super::ServerError;
use super::managed::{CHALLENGE_ALPN, CertificateResolver, ManagedCertificate};

/// A certificate chain and its key, ready for handshakes.
#[derive(Clone)]
pub(super) struct Certificate(Arc<ServerConfig>);

impl Certificate {
    /// Loads a listener's PEM files, or uses the managed certificate if it has none.
    pub(super) fn load(
        listener: &Listener,
        files: Option<&CertificateFiles>,
        config: &Config,
        managed: Arc<ManagedCertificate>,
    ) -> Result<Self, ServerError> {
        let (what, mut own) = (listener.name, None);
        if let Some(CertificateFiles { files: [certificate, key], .. }) = files {
            let loaded = Arc::new(load(certificate, key).map_err(|error| ServerError::Tls { what, error })?);
            if let Some(ends) = loaded.cert.first().and_then(|first| expiry_of(first)) {
                spawn_local(remind(what, certificate.clone(), ends, Arc::downgrade(&loaded)));
            }
            own = Some(loaded);
        }
        let resolver = Arc::new(CertificateResolver { own, managed });
        let mut tls = ServerConfig::builder().with_no_client_auth().with_cert_resolver(resolver);
        if config.acme.as_ref().is_some_and(|acme| acme.is_validated_at(listener)) {
            // Once there is a list, rustls refuses clients that offer only other protocols.
            tls.alpn_protocols = [b"http/1.1", b"http/1.0", CHALLENGE_ALPN].map(<[u8]>::to_vec).into();
        }
        Ok(Self(Arc::new(tls)))
    }

    /// Returns an acceptor that presents this certificate.
    pub(super) fn acceptor(&self) -> TlsAcceptor {
        self.0.clone().into()
    }
}

/// Checks that both files can be loaded and that the key matches the certificate.
pub fn check_certificate(certificate: &Path, key: &Path) -> Result<(), String> {
    load(certificate, key).map(drop)
}

/// How long before expiry the warnings start. Automatically renewed certificates have been replaced by then.
const EXPIRY_WARNING: Duration = Duration::from_secs(14 * 86_400);

/// Warns daily about an expiring certificate for as long as it is in use.
async fn remind(what: &'static str, file: PathBuf, ends: SystemTime, used: Weak<CertifiedKey>) {
    while used.strong_count() > 0 {
        if let Some(notice) = expiry_notice(ends, SystemTime::now()) {
            warn!(file = %file.display(), "the TLS certificate of {what} {notice}: renew it, because clients refuse expired certificates");
        }
        tokio::time::sleep(Duration::from_secs(86_400)).await;
    }
}

fn expiry_notice(ends: SystemTime, now: SystemTime) -> Option<String> {
    match ends.duration_since(now) {
        Ok(left) if left > EXPIRY_WARNING => None,
        Ok(left) => Some(format!("expires in {} days", left.as_secs() / 86_400)),
        Err(since) => Some(format!("expired {} days ago", since.duration().as_secs() / 86_400)),
    }
}

/// Returns a certificate's expiry time, if it can be parsed.
fn expiry_of(certificate: &[u8]) -> Option<SystemTime> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let seconds = u64::try_from(certificate.validity().not_after.timestamp()).unwrap_or(0);
    SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(seconds))
}

fn load(certificate: &Path, key: &Path) -> Result<CertifiedKey, String> {
    let loaded = CertifiedKey::from_der(pem::certificates(certificate)?, pem::private_key(key)?, &default_provider());
    loaded.map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => format!("{} is not the key of {}", key.display(), certificate.display()),
        error => format!("{}: {error}", certificate.display()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_two_weeks_before_expiry() {
        let day = |day: u64| SystemTime::UNIX_EPOCH + Duration::from_secs(day * 86_400);
        assert_eq!(expiry_notice(day(100), day(80)), None);
        assert_eq!(expiry_notice(day(100), day(90)).unwrap(), "expires in 10 days");
        assert_eq!(expiry_notice(day(100), day(103)).unwrap(), "expired 3 days ago");
        let made = rcgen::generate_simple_self_signed(vec!["a.example".into()]).unwrap();
        assert!(expiry_of(made.cert.der()).unwrap() > SystemTime::now());
    }
}
