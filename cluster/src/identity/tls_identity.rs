//! The node's current certificate. TLS resolves it on every handshake, so it can be renewed while connections are open.

use std::sync::Arc;

use arc_swap::ArcSwap;
use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use weft_proto::wire::entry::NodeId;

use super::trust::TrustStore;
use super::{CaCertificate, IdentityError, Leaf};

/// A node's certificate and trusted CAs, both replaceable. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct TlsIdentity {
    resolver: Arc<CertResolver>,
    node: NodeId,
    trust: Arc<ArcSwap<TrustStore>>,
    is_edge: bool,
}

#[derive(Debug)]
struct CertResolver(ArcSwap<CertifiedKey>);

impl TlsIdentity {
    /// Creates an identity that presents `leaf` and trusts `authority`.
    pub fn new(leaf: &Leaf, authority: CaCertificate) -> Result<Self, IdentityError> {
        let resolver = Arc::new(CertResolver(ArcSwap::from_pointee(leaf.certified_key(&authority)?)));
        let trust = Arc::new(ArcSwap::from_pointee(TrustStore::new(authority, &[])?));
        Ok(Self { resolver, node: leaf.node(), trust, is_edge: false })
    }

    /// Sets whether the node is an edge, which trusts its CA at any date: its board may have no clock.
    #[must_use]
    pub(crate) fn for_edge(self, is_edge: bool) -> Self {
        Self { is_edge, ..self }
    }

    pub(crate) const fn is_edge(&self) -> bool {
        self.is_edge
    }

    /// Switches to another certificate for the same node. Existing connections are unaffected.
    pub fn replace(&self, leaf: &Leaf) -> Result<(), IdentityError> {
        if leaf.node() != self.node {
            return Err(IdentityError::BadCertificate);
        }
        self.resolver.0.store(Arc::new(leaf.certified_key(&self.authority())?));
        Ok(())
    }

    /// Replaces the node's CA. Certificates issued by `others` are accepted as well.
    pub(crate) fn trust(&self, authority: CaCertificate, others: &[CaCertificate]) -> Result<(), IdentityError> {
        self.trust.store(Arc::new(TrustStore::new(authority, others)?));
        Ok(())
    }

    /// Returns the node that this identity belongs to.
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// The node's authority.
    pub fn authority(&self) -> CaCertificate {
        self.trust.load().authority.clone()
    }

    /// Returns the current verifiers for peer certificates.
    pub(crate) fn verifiers(&self) -> Arc<TrustStore> {
        self.trust.load_full()
    }

    /// Keeps the certificate but trusts another CA, to simulate a node from outside the cluster.
    #[cfg(test)]
    pub(crate) fn trusting(self, authority: CaCertificate) -> Self {
        let trust = Arc::new(ArcSwap::from_pointee(TrustStore::new(authority, &[]).unwrap()));
        Self { trust, ..self }
    }

    pub(crate) fn as_server(&self) -> Arc<dyn ResolvesServerCert> {
        self.resolver.clone()
    }

    pub(crate) fn as_client(&self) -> Arc<dyn ResolvesClientCert> {
        self.resolver.clone()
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
