//! A node's own key and certificate.

use base64::Engine as _;
use rcgen::{CertificateParams, KeyPair, PublicKeyData as _};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::CertifiedKey;
use weft_proto::time::WallClock;
use weft_proto::wire::entry::NodeId;
use x509_parser::extensions::GeneralName;

use super::{CaCertificate, IdentityError};

/// Returns the name in a node's certificate, which clients use as the TLS server name.
pub fn server_name(node: NodeId) -> String {
    format!("{NAME_PREFIX}{node}")
}

/// Extracts the node id from a certificate. Does not verify the signature.
pub fn node_of(certificate: &CertificateDer<'_>) -> Option<NodeId> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let names = parsed.subject_alternative_name().ok()??;
    names.value.general_names.iter().find_map(|name| match name {
        GeneralName::DNSName(name) => {
            let id = name.strip_prefix(NAME_PREFIX)?;
            // `from_str_radix` would also accept a leading `+`.
            let is_hex = id.len() == 16 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
            u64::from_str_radix(id, 16).ok().filter(|_| is_hex).map(NodeId)
        }
        _ => None,
    })
}

/// A private key that has no certificate yet.
#[derive(Debug)]
pub struct LeafKey(KeyPair);

impl LeafKey {
    /// Generates a new key.
    pub fn draw() -> Result<Self, IdentityError> {
        KeyPair::generate_for(&rcgen::PKCS_ED25519).map(Self).map_err(|_| IdentityError::BadKey)
    }

    /// Creates a certificate signing request in DER (PKCS #10). It only proves possession of the key.
    pub fn request(&self) -> Result<Vec<u8>, IdentityError> {
        let request = CertificateParams::default().serialize_request(&self.0);
        Ok(request.map_err(|error| IdentityError::Signing(error.to_string()))?.der().to_vec())
    }

    /// Encodes the key as PEM, to store it until its certificate arrives.
    pub fn pem(&self) -> String {
        self.0.serialize_pem()
    }

    /// Parses the output of [`Self::pem`].
    pub fn from_pem(key: &[u8]) -> Result<Self, IdentityError> {
        match PrivateKeyDer::from_pem_slice(key).map_err(|_| IdentityError::BadKey)? {
            PrivateKeyDer::Pkcs8(key) => Self::from_pkcs8(&key),
            _ => Err(IdentityError::BadKey),
        }
    }

    fn from_pkcs8(key: &PrivatePkcs8KeyDer<'_>) -> Result<Self, IdentityError> {
        let pair = KeyPair::from_pkcs8_der_and_sign_algo(key, &rcgen::PKCS_ED25519);
        pair.map(Self).map_err(|_| IdentityError::BadKey)
    }

    /// Combines the key with the certificate that was issued for it.
    pub(crate) fn certified(&self, certificate: CertificateDer<'static>) -> Result<Leaf, IdentityError> {
        let node = node_of(&certificate).ok_or(IdentityError::BadCertificate)?;
        let (_, parsed) =
            x509_parser::parse_x509_certificate(&certificate).map_err(|_| IdentityError::BadCertificate)?;
        if parsed.public_key().raw != self.0.subject_public_key_info().as_slice() {
            return Err(IdentityError::OtherKey);
        }
        let validity = (parsed.validity().not_before.timestamp(), parsed.validity().not_after.timestamp());
        let key = Self::from_pkcs8(&PrivatePkcs8KeyDer::from(self.0.serialize_der()))?.0;
        Ok(Leaf { node, certificate, key, validity })
    }

    pub(super) fn pair(&self) -> &KeyPair {
        &self.0
    }
}

/// A node's key and certificate.
#[derive(Debug)]
pub struct Leaf {
    node: NodeId,
    certificate: CertificateDer<'static>,
    key: KeyPair,
    /// Start and end of the validity period, in Unix seconds.
    validity: (i64, i64),
}

impl Leaf {
    /// Parses the contents of `node.pem` and `node.key`.
    pub fn from_pem(certificate: &[u8], key: &[u8]) -> Result<Self, IdentityError> {
        let certificate = CertificateDer::from_pem_slice(certificate).map_err(|_| IdentityError::BadCertificate)?;
        LeafKey::from_pem(key)?.certified(certificate)
    }

    /// Returns the node that the certificate was issued to.
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// Returns the certificate in DER, as sent to peers.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// The contents of `node.pem`.
    pub fn certificate_pem(&self) -> String {
        certificate_pem(&self.certificate)
    }

    /// The contents of `node.key`.
    pub fn key_pem(&self) -> String {
        self.key.serialize_pem()
    }

    /// Returns the end of the validity period.
    pub fn expires(&self) -> WallClock {
        WallClock::from_unix_micros(self.validity.1.saturating_mul(1_000_000))
    }

    /// Creates a renewal request for the same key in DER (PKCS #10), which proves possession of the key.
    pub fn request(&self) -> Result<Vec<u8>, IdentityError> {
        self.leaf_key()?.request()
    }

    /// Combines the same key with a renewed certificate.
    pub fn renewed(&self, certificate: CertificateDer<'static>) -> Result<Self, IdentityError> {
        self.leaf_key()?.certified(certificate)
    }

    fn leaf_key(&self) -> Result<LeafKey, IdentityError> {
        LeafKey::from_pkcs8(&PrivatePkcs8KeyDer::from(self.key.serialize_der()))
    }

    /// Whether the certificate is valid for accepting connections.
    pub(crate) fn is_for_servers(&self) -> bool {
        let Ok((_, parsed)) = x509_parser::parse_x509_certificate(&self.certificate) else { return false };
        parsed.extended_key_usage().ok().flatten().is_some_and(|usage| usage.value.server_auth)
    }

    /// Whether the certificate has expired.
    pub fn is_over(&self, now: WallClock) -> bool {
        now.unix_micros().div_euclid(1_000_000) >= self.validity.1
    }

    /// Whether renewal is due: two thirds of the lifetime have passed, or the certificate is not valid yet, which
    /// happens if it was issued with a wrong clock.
    pub fn is_due(&self, now: WallClock) -> bool {
        let (from, until) = self.validity;
        let now = now.unix_micros().div_euclid(1_000_000);
        now < from || now >= from + (until - from) * 2 / 3
    }

    /// Returns the key and chain for TLS. The chain includes the issuer, for peers that only know its hash.
    pub(super) fn certified_key(&self, issuer: &CaCertificate) -> Result<CertifiedKey, IdentityError> {
        let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(self.key.serialized_der().to_vec()));
        let provider = aws_lc_rs::default_provider();
        let chain = vec![self.certificate.clone(), issuer.der().clone()];
        CertifiedKey::from_der(chain, key, &provider).map_err(|_| IdentityError::BadKey)
    }
}

/// Encodes a certificate as PEM (RFC 7468).
pub(super) fn certificate_pem(der: &[u8]) -> String {
    let base64 = base64::engine::general_purpose::STANDARD.encode(der);
    let mut pem = "-----BEGIN CERTIFICATE-----\n".to_owned();
    let mut rest = base64.as_str();
    while !rest.is_empty() {
        let (line, after) = rest.split_at(rest.len().min(64));
        pem.push_str(line);
        pem.push('\n');
        rest = after;
    }
    pem.push_str("-----END CERTIFICATE-----\n");
    pem
}

const NAME_PREFIX: &str = "node-";
