//! The CAs that a node trusts: its own, plus others during a key rotation.

use std::sync::Arc;

use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::crypto::aws_lc_rs;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;

use super::{CaCertificate, IdentityError};

/// Verifies peer certificates.
#[derive(Debug)]
pub(crate) struct TrustStore {
    pub(super) authority: CaCertificate,
    /// Verifies client certificates.
    pub(crate) clients: Arc<dyn ClientCertVerifier>,
    /// Verifies server certificates.
    pub(crate) servers: Arc<WebPkiServerVerifier>,
}

impl TrustStore {
    pub(super) fn new(authority: CaCertificate, others: &[CaCertificate]) -> Result<Self, IdentityError> {
        let mut roots = RootCertStore::empty();
        for one in std::iter::once(&authority).chain(others) {
            roots.add(one.der().clone()).map_err(|_| IdentityError::BadCertificate)?;
        }
        let (roots, provider) = (Arc::new(roots), Arc::new(aws_lc_rs::default_provider()));
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone()).build();
        let servers = WebPkiServerVerifier::builder_with_provider(roots, provider).build();
        Ok(Self {
            authority,
            clients: clients.map_err(|_| IdentityError::BadCertificate)?,
            servers: servers.map_err(|_| IdentityError::BadCertificate)?,
        })
    }
}
