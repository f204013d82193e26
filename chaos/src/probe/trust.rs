//! TLS certificate verification for the probes.

use std::sync::{Arc, LazyLock};

use aws_lc_rs::digest::{SHA256, digest};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

/// The set of trusted certificates. Defaults to the system's root CAs.
#[derive(Clone, Debug, Default)]
pub struct Trust(Option<Arc<ClientConfig>>);

impl Trust {
    /// Trusts the CAs in the PEM text. A server may also present one of these certificates directly.
    pub fn of_pem(text: &str) -> Option<Self> {
        let certificates: Vec<_> = CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<_, _>>().ok()?;
        let pinned: Vec<String> = certificates.iter().map(fingerprint).collect();
        (!pinned.is_empty()).then(|| Self(Some(config(pinned, certificates))))
    }

    /// Trusts only the certificate with this SHA-256 fingerprint, given as plain hexadecimal or in openssl's format.
    pub fn of_fingerprint(text: &str) -> Option<Self> {
        let digits = text.trim().rsplit('=').next()?.replace(':', "").to_ascii_lowercase();
        let is_valid = digits.len() == 64 && digits.chars().all(|digit| digit.is_ascii_hexdigit());
        is_valid.then(|| Self(Some(config(vec![digits], Vec::new()))))
    }

    pub(super) fn client_config(&self) -> Arc<ClientConfig> {
        static SYSTEM: LazyLock<Arc<ClientConfig>> =
            LazyLock::new(|| config(Vec::new(), rustls_native_certs::load_native_certs().certs));
        self.0.clone().unwrap_or_else(|| SYSTEM.clone())
    }
}

impl PartialEq for Trust {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_ref().map(Arc::as_ptr) == other.0.as_ref().map(Arc::as_ptr)
    }
}

impl Eq for Trust {}

fn config(pinned: Vec<String>, authorities: Vec<CertificateDer<'_>>) -> Arc<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(authorities);
    let provider = Arc::new(default_provider());
    let chains = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider.clone()).build().ok();
    let verifier = Arc::new(PinningVerifier { pinned, chains, algorithms: provider.signature_verification_algorithms });
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.expect("the provider supports the default versions");
    let mut config = builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();
    // Each reader represents a separate client, so it should cost the server a full handshake.
    config.resumption = Resumption::disabled();
    Arc::new(config)
}

fn fingerprint(certificate: &CertificateDer<'_>) -> String {
    digest(&SHA256, certificate).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

#[derive(Debug)]
struct PinningVerifier {
    pinned: Vec<String>,
    /// The chain verifier, or `None` if there are no trusted CAs.
    chains: Option<Arc<WebPkiServerVerifier>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for PinningVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let found = fingerprint(certificate);
        match &self.chains {
            _ if self.pinned.contains(&found) => Ok(ServerCertVerified::assertion()),
            Some(chains) => chains.verify_server_cert(certificate, intermediates, name, ocsp, now),
            None => Err(Error::General(format!("the certificate has a different fingerprint, {found}"))),
        }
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
