//! The certificates of encrypted listeners.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;
use tokio_rustls::TlsAcceptor;
use weft_config::section::CertificateFiles;
use weft_config::{Config, Listener, pem};

use super::ServerError;
use super::managed::{CHALLENGE_ALPN, CertificateResolver, ManagedCertificate};

/// The certificates that the listeners of a node present. They can be replaced without touching the listeners.
#[derive(Debug, Default)]
pub struct ServedCertificates {
    /// The certificate of listeners without files.
    pub managed: Arc<ManagedCertificate>,
    /// The last pair that could be loaded, by its certificate and key files. The listeners own it.
    pairs: Mutex<HashMap<[PathBuf; 2], Weak<ArcSwap<CertifiedKey>>>>,
}

/// A certificate chain and its key, ready for handshakes.
#[derive(Clone)]
pub(super) struct Certificate(Arc<ServerConfig>);

impl ServedCertificates {
    /// Reads a pair of files again, if a listener presents it. After an error, the earlier pair stays in use. Blocks.
    pub fn reload(&self, files: &[PathBuf; 2]) -> Result<(), String> {
        if let Some(served) = self.find(files) {
            served.store(Arc::new(load(&files[0], &files[1])?));
        }
        Ok(())
    }

    /// The certificate that is presented for a pair of files, whatever they contain by now.
    pub fn leaf(&self, files: &[PathBuf; 2]) -> Option<CertificateDer<'static>> {
        self.find(files)?.load().cert.first().cloned()
    }

    fn find(&self, files: &[PathBuf; 2]) -> Option<Arc<ArcSwap<CertifiedKey>>> {
        self.pairs.lock().get(files)?.upgrade()
    }

    /// Loads a pair of files. All listeners that name them share the result.
    fn open(&self, files: &[PathBuf; 2]) -> Result<Arc<ArcSwap<CertifiedKey>>, String> {
        let loaded = Arc::new(load(&files[0], &files[1])?);
        if let Some(served) = self.find(files) {
            served.store(loaded);
            return Ok(served);
        }
        let served = Arc::new(ArcSwap::new(loaded));
        let mut pairs = self.pairs.lock();
        pairs.retain(|_, pair| pair.strong_count() > 0);
        pairs.insert(files.clone(), Arc::downgrade(&served));
        Ok(served)
    }
}

impl Certificate {
    /// Loads a listener's PEM files, or uses the managed certificate if it has none.
    pub(super) fn load(
        listener: &Listener,
        files: Option<&CertificateFiles>,
        config: &Config,
        served: &ServedCertificates,
    ) -> Result<Self, ServerError> {
        let own = files.map(|named| served.open(&named.files)).transpose();
        let own = own.map_err(|error| ServerError::Tls { what: listener.name, error })?;
        let resolver = Arc::new(CertificateResolver { own, managed: served.managed.clone() });
        let builder = ServerConfig::builder_with_provider(Arc::new(default_provider()));
        let builder =
            builder.with_safe_default_protocol_versions().expect("the provider supports the default versions");
        let mut tls = builder.with_no_client_auth().with_cert_resolver(resolver);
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

fn load(certificate: &Path, key: &Path) -> Result<CertifiedKey, String> {
    let loaded = CertifiedKey::from_der(pem::certificates(certificate)?, pem::private_key(key)?, &default_provider());
    loaded.map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => format!("{} is not the key of {}", key.display(), certificate.display()),
        error => format!("{}: {error}", certificate.display()),
    })
}
