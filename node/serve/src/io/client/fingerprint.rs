//! Certificate pinning by fingerprint. The certificate's contents are ignored, but the handshake signature is still
//! verified.
//!
//! Old cameras generate X.509 version 1 certificates with 1,024-bit keys, as `openssl x509 -req` did. Both are accepted
//! only here, because the user chose to trust the certificate. Short keys are supported only with TLS 1.2 and PKCS#1,
//! so other handshakes must be retried ([`PinningError::ShortKey`]).

use std::io;
use std::sync::Arc;

use aws_lc_rs::digest;
use aws_lc_rs::signature::{self, UnparsedPublicKey, VerificationAlgorithm};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, OtherError, SignatureScheme};
use subtle::ConstantTimeEq;
use x509_parser::prelude::{FromDer, X509Certificate};
use x509_parser::public_key::PublicKey;

/// Builds a config that trusts only this certificate. `is_legacy` restricts it to schemes that support short keys.
pub(super) fn config(hash: [u8; 32], is_legacy: bool) -> Result<ClientConfig, Error> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let verifier = Arc::new(FingerprintVerifier { hash, is_legacy, provider: provider.clone() });
    let versions = if is_legacy { &[&rustls::version::TLS12][..] } else { rustls::DEFAULT_VERSIONS };
    let builder = ClientConfig::builder_with_provider(provider).with_protocol_versions(versions)?;
    Ok(builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth())
}

/// The SHA-256 of a certificate.
pub(super) fn of(certificate: &[u8]) -> [u8; 32] {
    let mut hash = [0; 32];
    hash.copy_from_slice(digest::digest(&digest::SHA256, certificate).as_ref());
    hash
}

/// Extracts the pinning error from a failed handshake, if there is one.
pub(super) fn refused(error: &io::Error) -> Option<&PinningError> {
    match error.get_ref()?.downcast_ref::<Error>()? {
        Error::InvalidCertificate(CertificateError::Other(OtherError(other))) => other.downcast_ref(),
        _ => None,
    }
}

/// Accepts only the pinned certificate.
#[derive(Debug)]
struct FingerprintVerifier {
    hash: [u8; 32],
    is_legacy: bool,
    provider: Arc<CryptoProvider>,
}

/// The reason a certificate was rejected.
#[derive(Debug, thiserror::Error)]
pub(super) enum PinningError {
    /// The fingerprint differs.
    #[error("the certificate has the fingerprint {}, which does not match", hex(.0))]
    OtherFingerprint([u8; 32]),
    /// The server chose a signature scheme that is unsupported for its short key.
    #[error("the certificate's key is too short")]
    ShortKey,
}

fn hex(hash: &[u8]) -> String {
    hash.iter().map(|byte| format!("{byte:02x}")).collect()
}

impl From<PinningError> for Error {
    fn from(refused: PinningError) -> Self {
        Self::InvalidCertificate(CertificateError::Other(OtherError(Arc::new(refused))))
    }
}

impl ServerCertVerifier for FingerprintVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let found = of(end_entity);
        if bool::from(found.ct_eq(&self.hash)) {
            return Ok(ServerCertVerified::assertion());
        }
        Err(PinningError::OtherFingerprint(found).into())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.provider.signature_verification_algorithms)
            .or_else(|error| verify_legacy(message, certificate, signature, error))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.provider.signature_verification_algorithms)
            .or_else(|error| match signature.scheme {
                // RFC 8446 section 4.2.3 forbids these in TLS 1.3 handshakes.
                SignatureScheme::RSA_PKCS1_SHA256 | SignatureScheme::RSA_PKCS1_SHA512 => Err(error),
                _ => verify_legacy(message, certificate, signature, error),
            })
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        if self.is_legacy {
            return vec![SignatureScheme::RSA_PKCS1_SHA256, SignatureScheme::RSA_PKCS1_SHA512];
        }
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

/// Verifies a signature when rustls cannot parse the certificate or rejects its key as too short.
fn verify_legacy(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    error: Error,
) -> Result<HandshakeSignatureValid, Error> {
    let Ok((_, parsed)) = X509Certificate::from_der(certificate) else { return Err(error) };
    let Some(algorithm) = algorithm(signed.scheme) else { return Err(error) };
    let key = UnparsedPublicKey::new(algorithm, &parsed.public_key().subject_public_key.data);
    if key.verify(message, signed.signature()).is_ok() {
        return Ok(HandshakeSignatureValid::assertion());
    }
    match parsed.public_key().parsed() {
        Ok(PublicKey::RSA(rsa)) if rsa.key_size() < RSA_BITS_MIN => Err(PinningError::ShortKey.into()),
        _ => Err(error),
    }
}

/// aws-lc supports shorter keys only with PKCS#1.
const RSA_BITS_MIN: usize = 2048;

fn algorithm(scheme: SignatureScheme) -> Option<&'static dyn VerificationAlgorithm> {
    Some(match scheme {
        SignatureScheme::RSA_PKCS1_SHA256 => &signature::RSA_PKCS1_1024_8192_SHA256_FOR_LEGACY_USE_ONLY,
        SignatureScheme::RSA_PKCS1_SHA384 => &signature::RSA_PKCS1_2048_8192_SHA384,
        SignatureScheme::RSA_PKCS1_SHA512 => &signature::RSA_PKCS1_1024_8192_SHA512_FOR_LEGACY_USE_ONLY,
        SignatureScheme::RSA_PSS_SHA256 => &signature::RSA_PSS_2048_8192_SHA256,
        SignatureScheme::RSA_PSS_SHA384 => &signature::RSA_PSS_2048_8192_SHA384,
        SignatureScheme::RSA_PSS_SHA512 => &signature::RSA_PSS_2048_8192_SHA512,
        SignatureScheme::ECDSA_NISTP256_SHA256 => &signature::ECDSA_P256_SHA256_ASN1,
        SignatureScheme::ECDSA_NISTP384_SHA384 => &signature::ECDSA_P384_SHA384_ASN1,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use rustls::ServerConfig;
    use rustls::crypto::aws_lc_rs::sign::any_supported_type;
    use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
    use rustls::server::{ClientHello, ResolvesServerCert};
    use rustls::sign::CertifiedKey;
    use tokio_rustls::{TlsAcceptor, TlsConnector};

    use super::*;

    /// Made with `openssl x509 -req`, which writes version 1.
    const CERTIFICATE: &str = "MIIBHzCBxQIUXYGLCvo0uED9ZXHRpfOedz195yYwCgYIKoZIzj0EAwIwETEPMA0GA1UEAwwGY2FtZXJhMCAXDTI2MTIyMjEzNTk0\
        MloYDzIxMjYxMTI4MTM1OTQyWjARMQ8wDQYDVQQDDAZjYW1lcmEwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAAT5rNU46JVaHfJZ\
        kKADJeC3LobJ0pbRrYnUx7NQ0+qLidh8p6ENm/LxR6PNxaDJ9BGa2t8PBy1TRYnqefQiXDbnMAoGCCqGSM49BAMCA0kAMEYCIQCI\
        3myzu2gmWGez6IDcRqoJqhgnkFL/zbpu6Wm6tmqHNwIhAJxhfYKLG3O7r6BJRCp9MnPmI9XEb2WDpyWmYBg7gELH";
    const KEY: &str = "MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgqI474QHUT3dY4Gzjo4muDvcAcKQOd3mAp1XQe0vDYdGhRANCAAT5\
        rNU46JVaHfJZkKADJeC3LobJ0pbRrYnUx7NQ0+qLidh8p6ENm/LxR6PNxaDJ9BGa2t8PBy1TRYnqefQiXDbn";

    #[derive(Debug)]
    struct FixedCertResolver(Arc<CertifiedKey>);

    impl ResolvesServerCert for FixedCertResolver {
        fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
            Some(self.0.clone())
        }
    }

    fn decoded(text: &str) -> Vec<u8> {
        STANDARD.decode(text).unwrap()
    }

    /// Performs a handshake with this fingerprint pinned.
    async fn connect(hash: [u8; 32]) -> io::Result<()> {
        let key = any_supported_type(&PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(decoded(KEY)))).unwrap();
        let camera = FixedCertResolver(Arc::new(CertifiedKey::new(vec![decoded(CERTIFICATE).into()], key)));
        let builder = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
        let server = builder
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(camera));
        let (ours, its) = tokio::io::duplex(16 << 10);
        let connector = TlsConnector::from(Arc::new(config(hash, false).unwrap()));
        let name = ServerName::try_from("camera").unwrap();
        let (connected, _) =
            tokio::join!(connector.connect(name, ours), TlsAcceptor::from(Arc::new(server)).accept(its));
        connected.map(drop)
    }

    #[tokio::test]
    async fn accepts_pinned_v1_certificate() {
        let hash: [u8; 32] = digest::digest(&digest::SHA256, &decoded(CERTIFICATE)).as_ref().try_into().unwrap();
        connect(hash).await.unwrap();
        let error = connect([0; 32]).await.unwrap_err();
        assert!(matches!(refused(&error), Some(PinningError::OtherFingerprint(found)) if *found == hash), "{error}");
        let short = io::Error::other(Error::from(PinningError::ShortKey));
        assert!(matches!(refused(&short), Some(PinningError::ShortKey)));
    }
}
