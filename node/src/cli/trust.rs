//! Which certificate an admin command expects of a node.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use clap::Args;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::config::{parse_fingerprint, pem};
use crate::outbound::Trust;

#[derive(Debug, Default, PartialEq, Args)]
#[group(multiple = false)]
pub(super) struct TrustArgs {
    /// Trust this authority, or this self-signed certificate [env: WEFT_API_CA]
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Trust the certificate with this fingerprint [env: WEFT_API_FINGERPRINT]
    #[arg(long, value_name = "SHA256")]
    fingerprint: Option<String>,
}

impl TrustArgs {
    /// What to try, in order; nothing if neither a flag nor a variable is set.
    pub(super) fn candidates(&self, variable: impl Fn(&str) -> Option<String>) -> Result<Vec<Trust>, String> {
        let variables =
            Self { ca: variable("WEFT_API_CA").map(PathBuf::from), fingerprint: variable("WEFT_API_FINGERPRINT") };
        match if *self == Self::default() { &variables } else { self } {
            Self { fingerprint: Some(text), .. } => {
                // openssl prints `sha256 Fingerprint=AB:CD:…`.
                let hash = text.trim().rsplit('=').next().and_then(parse_fingerprint);
                Ok(vec![Trust::Fingerprint(hash.ok_or("a fingerprint is the 64 hexadecimal digits of a SHA-256")?)])
            }
            Self { ca: Some(file), .. } => {
                let (certificates, mut roots) = (pem::certificates(file)?, RootCertStore::empty());
                // `openssl req -x509` marks its certificate as an authority, and rustls lets no server use such a one.
                let itself = certificates.first().and_then(pinned);
                roots.add_parsable_certificates(certificates);
                Ok([Trust::Roots(Arc::new(roots))].into_iter().chain(itself).collect())
            }
            _ => Ok(Vec::new()),
        }
    }
}

/// Trusts whatever certificate a server presents now. Only for an address of this machine.
pub(super) async fn presented_at(address: SocketAddr) -> io::Result<Trust> {
    let verifier = Arc::new(AnyCertificate { algorithms: default_provider().signature_verification_algorithms });
    let config = ClientConfig::builder().dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();
    let stream = TcpStream::connect(address).await?;
    let stream = TlsConnector::from(Arc::new(config)).connect(address.ip().into(), stream).await?;
    let presented = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    presented.and_then(pinned).ok_or_else(|| io::Error::other("it presents no certificate"))
}

fn pinned(certificate: &CertificateDer<'_>) -> Option<Trust> {
    digest(&SHA256, certificate).as_ref().try_into().ok().map(Trust::Fingerprint)
}

#[derive(Debug)]
struct AnyCertificate {
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
