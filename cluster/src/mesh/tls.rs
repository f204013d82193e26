//! TLS between nodes: TLS 1.3 only, with mutual authentication against the cluster's CA. Control connections, lifelines
//! and relays all get their configuration here.
//!
//! Session resumption is disabled: a ticket could outlive its certificate, and nodes rarely connect.

use std::sync::Arc;

use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, ServerConfig,
    SignatureScheme,
};
use weft_proto::wire::entry::NodeId;

use crate::identity::{TlsIdentity, is_pinned, node_of, server_name};

/// ALPN names (RFC 7301) of the supported control protocol versions, in order of preference. TLS picks the first one
/// that both sides support.
pub(crate) const CONTROL_PROTOCOLS: &[&str] = &["weft-control/1"];
/// ALPN name for join requests from nodes without a certificate.
pub(crate) const JOIN_PROTOCOL: &str = "weft-join/1";
/// ALPN name for lifelines.
pub(crate) const LIFELINE_PROTOCOL: &str = "weft-lifeline/1";

/// Whether a server accepts clients without a certificate. A certificate that is presented must always be valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuth {
    /// A client certificate is required.
    Certified,
    /// A client certificate is optional. The application protocol decides what anonymous clients may do.
    Any,
}

/// Which servers a client accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerAuth {
    /// Only the node that was dialed.
    Dialed,
    /// Any node of the cluster.
    Any,
}

/// A server's configuration for TLS over TCP.
pub fn server(identity: &TlsIdentity, clients: ClientAuth, protocols: &[&str]) -> Result<ServerConfig, Error> {
    let verifier = MemberClientVerifier { identity: identity.clone(), clients };
    let config = ServerConfig::builder_with_provider(provider()).with_protocol_versions(&[&rustls::version::TLS13])?;
    let mut config = config.with_client_cert_verifier(Arc::new(verifier)).with_cert_resolver(identity.as_server());
    config.alpn_protocols = names(protocols);
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// A client's configuration for TLS over TCP.
pub fn client(identity: &TlsIdentity, servers: ServerAuth, protocols: &[&str]) -> Result<ClientConfig, Error> {
    let verifier = Arc::new(MemberServerVerifier { identity: identity.clone(), servers });
    let config = ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&rustls::version::TLS13])?;
    let config = config.dangerous().with_custom_certificate_verifier(verifier);
    let config = config.with_client_cert_resolver(identity.as_client());
    Ok(finished(config, protocols))
}

/// Configures a client that has no certificate yet and authenticates the cluster by the hash of its CA certificate.
pub fn newcomer(authority: [u8; 32]) -> Result<ClientConfig, Error> {
    pinned(authority, false)
}

/// Like [`newcomer`]. An edge accepts the cluster's certificates at any date.
pub(super) fn pinned(authority: [u8; 32], is_edge: bool) -> Result<ClientConfig, Error> {
    let config = ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&rustls::version::TLS13])?;
    let config = config.dangerous().with_custom_certificate_verifier(Arc::new(PinnedCaVerifier { authority, is_edge }));
    Ok(finished(config.with_no_client_auth(), &[JOIN_PROTOCOL]))
}

/// Converts a server configuration for use with QUIC.
pub(crate) fn quic_server(config: ServerConfig) -> Result<Arc<QuicServerConfig>, Error> {
    QuicServerConfig::try_from(config).map(Arc::new).map_err(|error| Error::General(error.to_string()))
}

/// Converts a client configuration for use with QUIC.
pub(crate) fn quic_client(config: ClientConfig) -> Result<Arc<QuicClientConfig>, Error> {
    QuicClientConfig::try_from(config).map(Arc::new).map_err(|error| Error::General(error.to_string()))
}

/// Returns the node id in the peer's verified certificate, or `None` if the peer presented no certificate.
pub(crate) fn peer_of(connection: &quinn::Connection) -> Option<NodeId> {
    let chain = connection.peer_identity()?.downcast::<Vec<CertificateDer<'static>>>().ok()?;
    node_of(chain.first()?)
}

fn finished(mut config: ClientConfig, protocols: &[&str]) -> ClientConfig {
    config.alpn_protocols = names(protocols);
    config.resumption = Resumption::disabled();
    config
}

fn names(protocols: &[&str]) -> Vec<Vec<u8>> {
    protocols.iter().map(|name| name.as_bytes().to_vec()).collect()
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

/// Returns the node name in a certificate. Any node's name is accepted.
fn own_name(certificate: &CertificateDer<'_>) -> Result<ServerName<'static>, Error> {
    let node = node_of(certificate).ok_or(CertificateError::NotValidForName)?;
    // A client that takes any node expects a core node, and may send it a token or the cluster's secret.
    if node.is_pool() {
        return Err(CertificateError::NotValidForName.into());
    }
    ServerName::try_from(server_name(node)).map_err(|_| CertificateError::NotValidForName.into())
}

/// Verifies a certificate now, or with `ignores_dates`, at the nearest time at which it is valid.
fn verify_at<T>(now: UnixTime, ignores_dates: bool, verify: impl Fn(UnixTime) -> Result<T, Error>) -> Result<T, Error> {
    match verify(now) {
        Err(Error::InvalidCertificate(
            CertificateError::NotValidYetContext { not_before: nearest, .. }
            | CertificateError::ExpiredContext { not_after: nearest, .. },
        )) if ignores_dates => verify(nearest),
        verified => verified,
    }
}

/// Implements the handshake signature checks, which are the same for all verifiers.
macro_rules! signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let known = &provider().signature_verification_algorithms;
            rustls::crypto::verify_tls12_signature(message, certificate, signed, known)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let known = &provider().signature_verification_algorithms;
            rustls::crypto::verify_tls13_signature(message, certificate, signed, known)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            provider().signature_verification_algorithms.supported_schemes()
        }
    };
}

/// Verifies client certificates against the CAs that the node trusts at the time of the handshake.
#[derive(Debug)]
struct MemberClientVerifier {
    identity: TlsIdentity,
    clients: ClientAuth,
}

impl ClientCertVerifier for MemberClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.clients == ClientAuth::Certified
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        // No hints are needed, because each node has only one certificate.
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verifiers = self.identity.verifiers();
        verify_at(now, self.identity.is_edge(), |at| verifiers.clients.verify_client_cert(certificate, others, at))
    }

    signatures!();
}

/// Verifies server certificates against the CAs that the node trusts at the time of the handshake.
#[derive(Debug)]
struct MemberServerVerifier {
    identity: TlsIdentity,
    servers: ServerAuth,
}

impl ServerCertVerifier for MemberServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        dialed: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verifiers = self.identity.verifiers();
        let name = match self.servers {
            ServerAuth::Dialed => dialed.to_owned(),
            ServerAuth::Any => own_name(certificate)?,
        };
        let verify = |at| verifiers.servers.verify_server_cert(certificate, others, &name, ocsp, at);
        verify_at(now, self.identity.is_edge(), verify)
    }

    signatures!();
}

/// Accepts any node whose certificate chain includes, and is signed by, the CA with this hash.
#[derive(Debug)]
struct PinnedCaVerifier {
    authority: [u8; 32],
    is_edge: bool,
}

impl ServerCertVerifier for PinnedCaVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let authority = others.iter().find(|other| is_pinned(other, &self.authority));
        let mut roots = RootCertStore::empty();
        roots.add(authority.ok_or(CertificateError::UnknownIssuer)?.clone().into_owned())?;
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider());
        let verifier = verifier.build().map_err(|error| Error::General(error.to_string()))?;
        let name = own_name(certificate)?;
        verify_at(now, self.is_edge, |at| verifier.verify_server_cert(certificate, others, &name, ocsp, at))
    }

    signatures!();
}
