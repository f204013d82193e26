//! The certificate that a node shows at the moment. It is renewed while connections stand: TLS asks here at each handshake.

use std::sync::Arc;

use arc_swap::ArcSwap;
use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use weft_proto::wire::entry::NodeId;

use super::trust::TrustStore;
use super::{CaCertificate, IdentityError, Leaf};

/// A node's certificate and whom the node trusts. Both can be replaced. Cheap to clone; clones show the same.
#[derive(Clone, Debug)]
pub struct TlsIdentity {
    shown: Arc<CertResolver>,
    node: NodeId,
    trust: Arc<ArcSwap<TrustStore>>,
}

#[derive(Debug)]
struct CertResolver(ArcSwap<CertifiedKey>);

impl TlsIdentity {
    /// Shows this certificate.
    pub fn new(leaf: &Leaf, authority: CaCertificate) -> Result<Self, IdentityError> {
        let shown = Arc::new(CertResolver(ArcSwap::from_pointee(leaf.certified_key(&authority)?)));
        let trust = Arc::new(ArcSwap::from_pointee(TrustStore::new(authority, &[])?));
        Ok(Self { shown, node: leaf.node(), trust })
    }

    /// Shows another certificate of the same node from now on. Connections that stand are not touched.
    pub fn replace(&self, leaf: &Leaf) -> Result<(), IdentityError> {
        if leaf.node() != self.node {
            return Err(IdentityError::BadCertificate);
        }
        self.shown.0.store(Arc::new(leaf.certified_key(&self.authority())?));
        Ok(())
    }

    /// The node's authority is this one from now on; certificates of the others are taken as well.
    pub(crate) fn trust(&self, authority: CaCertificate, others: &[CaCertificate]) -> Result<(), IdentityError> {
        self.trust.store(Arc::new(TrustStore::new(authority, others)?));
        Ok(())
    }

    /// Whose.
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// The node's authority.
    pub fn authority(&self) -> CaCertificate {
        self.trust.load().authority.clone()
    }

    /// Who judges the certificates of others at the moment.
    pub(crate) fn judges(&self) -> Arc<TrustStore> {
        self.trust.load_full()
    }

    /// The same certificate, but another authority is trusted: what a stranger does.
    #[cfg(test)]
    pub(crate) fn trusting(self, authority: CaCertificate) -> Self {
        let trust = Arc::new(ArcSwap::from_pointee(TrustStore::new(authority, &[]).unwrap()));
        Self { trust, ..self }
    }

    pub(crate) fn as_server(&self) -> Arc<dyn ResolvesServerCert> {
        self.shown.clone()
    }

    pub(crate) fn as_client(&self) -> Arc<dyn ResolvesClientCert> {
        self.shown.clone()
    }
}

impl ResolvesServerCert for CertResolver {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.0.load_full())
    }
}

impl ResolvesClientCert for CertResolver {
    fn resolve(&self, _: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        schemes.contains(&SignatureScheme::ED25519).then(|| self.0.load_full())
    }

    fn has_certs(&self) -> bool {
        true
    }
}
