//! The cluster's own certificate authority.

use core::fmt;
use std::sync::Arc;

use ::aws_lc_rs::digest::{SHA256, digest};
use ::aws_lc_rs::signature::Ed25519KeyPair;
use argon2::{Algorithm, Argon2, Params, Version};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, PublicKeyData, SerialNumber, date_time_ymd,
};
use rustls::RootCertStore;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, CertificateSigningRequestDer, PrivateKeyDer, PrivatePkcs8KeyDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use time::{Duration, OffsetDateTime};
use weft_proto::time::WallClock;
use weft_proto::wire::entry::NodeId;

use super::leaf::{Leaf, LeafKey, node_of, server_name};
use super::{IdentityError, leaf};
use crate::limits::SECRET_BYTES_MIN;

/// The seed of a CA's private key. Anyone who has it can admit nodes to the cluster.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct AuthoritySeed([u8; 32]);

impl AuthoritySeed {
    /// Generates a random seed.
    pub(crate) fn draw() -> Self {
        Self(rand::random())
    }

    /// Derives the seed from a shared secret, so that bootstrapping nodes need no key exchange. Takes about 100 ms and
    /// 19 MB to make brute force expensive.
    pub(crate) fn from_secret(secret: &[u8]) -> Result<Self, IdentityError> {
        if secret.len() < SECRET_BYTES_MIN {
            return Err(IdentityError::ShortSecret(secret.len()));
        }
        let mut seed = [0; 32];
        let params = Params::new(STRETCH_KIB, STRETCH_PASSES, 1, Some(seed.len())).map_err(signing)?;
        let stretch = Argon2::new(Algorithm::Argon2id, Version::V0x13, params);
        stretch.hash_password_into(secret, STRETCH_SALT, &mut seed).map_err(signing)?;
        Ok(Self(seed))
    }
}

impl fmt::Debug for AuthoritySeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AuthoritySeed(<redacted>)")
    }
}

/// A CA certificate, used as a node's trust anchor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaCertificate(CertificateDer<'static>);

impl CaCertificate {
    /// Parses the contents of `ca.pem`.
    pub fn from_pem(pem: &[u8]) -> Result<Self, IdentityError> {
        let der = CertificateDer::from_pem_slice(pem).map_err(|_| IdentityError::BadCertificate)?;
        Self::from_der(der)
    }

    /// Parses all certificates in a PEM file.
    pub(crate) fn all_from_pem(pem: &[u8]) -> Result<Vec<Self>, IdentityError> {
        CertificateDer::pem_slice_iter(pem)
            .map(|der| Self::from_der(der.map_err(|_| IdentityError::BadCertificate)?))
            .collect()
    }

    /// Parses a DER certificate received from a peer.
    pub fn from_der(der: CertificateDer<'_>) -> Result<Self, IdentityError> {
        let (_, parsed) = x509_parser::parse_x509_certificate(&der).map_err(|_| IdentityError::BadCertificate)?;
        if !parsed.is_ca() {
            return Err(IdentityError::BadCertificate);
        }
        Ok(Self(der.into_owned()))
    }

    /// Returns the DER encoding, as sent to peers.
    pub fn der(&self) -> &CertificateDer<'static> {
        &self.0
    }

    /// The contents of `ca.pem`.
    pub fn pem(&self) -> String {
        leaf::certificate_pem(&self.0)
    }

    /// Returns the certificate's SHA-256 hash, which join tokens contain.
    pub fn hash(&self) -> [u8; 32] {
        hash(&self.0)
    }
}

/// The SHA-256 of a certificate.
pub(crate) fn hash(certificate: &[u8]) -> [u8; 32] {
    let mut hash = [0; 32];
    hash.copy_from_slice(digest(&SHA256, certificate).as_ref());
    hash
}

/// A CA's key and certificate, able to issue node certificates. The same seed yields identical bytes on every node.
#[derive(Debug)]
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    certificate: CaCertificate,
}

impl Authority {
    /// Derives the CA from a seed.
    pub(crate) fn from_seed(seed: &AuthoritySeed) -> Result<Self, IdentityError> {
        let key = Ed25519KeyPair::from_seed_unchecked(&seed.0).map_err(|_| IdentityError::BadKey)?;
        let document = key.to_pkcs8v1().map_err(|_| IdentityError::BadKey)?;
        Self::from_key(&PrivatePkcs8KeyDer::from(document.as_ref()))
    }

    /// Loads the CA from the contents of `ca.key`. The certificate is derived from the key.
    pub fn from_key_pem(pem: &[u8]) -> Result<Self, IdentityError> {
        match PrivateKeyDer::from_pem_slice(pem).map_err(|_| IdentityError::BadKey)? {
            PrivateKeyDer::Pkcs8(key) => Self::from_key(&key),
            _ => Err(IdentityError::BadKey),
        }
    }

    fn from_key(key: &PrivatePkcs8KeyDer<'_>) -> Result<Self, IdentityError> {
        let key =
            KeyPair::from_pkcs8_der_and_sign_algo(key, &rcgen::PKCS_ED25519).map_err(|_| IdentityError::BadKey)?;
        let params = authority_params();
        // Ed25519 signatures are deterministic (RFC 8032 section 5.1.6), so equal keys yield equal certificates.
        let certificate = params.self_signed(&key).map_err(signing)?;
        let certificate = CaCertificate(certificate.der().clone());
        Ok(Self { issuer: Issuer::new(params, key), certificate })
    }

    /// The contents of `ca.key`.
    pub fn key_pem(&self) -> String {
        self.issuer.key().serialize_pem()
    }

    /// Returns the CA certificate that nodes trust.
    pub fn certificate(&self) -> &CaCertificate {
        &self.certificate
    }

    /// Generates a key and issues a certificate for a local node.
    pub fn issue(&self, node: NodeId, now: WallClock) -> Result<Leaf, IdentityError> {
        let key = LeafKey::draw()?;
        let certificate = self.sign(node, key.pair(), false, now)?;
        key.certified(certificate)
    }

    /// Issues a certificate for the public key in a signing request. All other fields of the request are ignored.
    pub(crate) fn issue_for(
        &self,
        node: NodeId,
        request: &[u8],
        now: WallClock,
    ) -> Result<CertificateDer<'static>, IdentityError> {
        self.issue_as(false, node, request, now)
    }

    /// Like [`Self::issue_for`]. An edge's certificate is only valid for dialing, so that a stolen one cannot pose as a
    /// core node.
    pub(crate) fn issue_as(
        &self,
        is_edge: bool,
        node: NodeId,
        request: &[u8],
        now: WallClock,
    ) -> Result<CertificateDer<'static>, IdentityError> {
        let request = CertificateSigningRequestDer::from(request);
        let request = CertificateSigningRequestParams::from_der(&request).map_err(|_| IdentityError::BadRequest)?;
        self.sign(node, &request.public_key, is_edge, now)
    }

    /// Renews a possibly expired certificate from this CA, given a request signed with the same key. Also returns the
    /// node's id; the caller must check that it is still a member.
    pub fn renew(
        &self,
        old: &[u8],
        request: &[u8],
        now: WallClock,
    ) -> Result<(NodeId, CertificateDer<'static>), IdentityError> {
        self.renew_as(|_| false, old, request, now)
    }

    /// Like [`Self::renew`], for a node that may be an edge.
    pub(crate) fn renew_as(
        &self,
        is_edge: impl FnOnce(NodeId) -> bool,
        old: &[u8],
        request: &[u8],
        now: WallClock,
    ) -> Result<(NodeId, CertificateDer<'static>), IdentityError> {
        let old = CertificateDer::from(old);
        let node = self.issued(&old).ok_or(IdentityError::BadCertificate)?;
        let (_, parsed) = x509_parser::parse_x509_certificate(&old).map_err(|_| IdentityError::BadCertificate)?;
        let request = CertificateSigningRequestDer::from(request);
        let request = CertificateSigningRequestParams::from_der(&request).map_err(|_| IdentityError::BadRequest)?;
        if parsed.public_key().raw != request.public_key.subject_public_key_info().as_slice() {
            return Err(IdentityError::OtherKey);
        }
        Ok((node, self.sign(node, &request.public_key, is_edge(node), now)?))
    }

    /// Returns the certificate's node if this CA signed it, ignoring expiry.
    fn issued(&self, certificate: &CertificateDer<'_>) -> Option<NodeId> {
        let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
        let began = u64::try_from(parsed.validity().not_before.timestamp()).ok()?;
        let mut roots = RootCertStore::empty();
        roots.add(self.certificate.der().clone()).ok()?;
        let provider = Arc::new(aws_lc_rs::default_provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build().ok()?;
        let then = UnixTime::since_unix_epoch(core::time::Duration::from_secs(began));
        verifier.verify_client_cert(certificate, &[], then).ok()?;
        node_of(certificate)
    }

    fn sign(
        &self,
        node: NodeId,
        key: &impl PublicKeyData,
        is_edge: bool,
        now: WallClock,
    ) -> Result<CertificateDer<'static>, IdentityError> {
        let now = OffsetDateTime::from_unix_timestamp(now.unix_micros() / 1_000_000).map_err(signing)?;
        let name = server_name(node);
        let mut params = CertificateParams::new([name.clone()]).map_err(signing)?;
        params.distinguished_name = common_name(name);
        // Backdate by one day to tolerate nodes whose clocks are behind.
        params.not_before = now - Duration::days(1);
        params.not_after = now + Duration::days(LEAF_DAYS);
        params.serial_number = Some(SerialNumber::from_slice(&rand::random::<[u8; 16]>()));
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        params.extended_key_usages.retain(|usage| !is_edge || *usage == ExtendedKeyUsagePurpose::ClientAuth);
        params.use_authority_key_identifier_extension = true;
        Ok(params.signed_by(key, &self.issuer).map_err(signing)?.der().clone())
    }
}

fn authority_params() -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = common_name("weft cluster".to_owned());
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.serial_number = Some(SerialNumber::from_slice(&[1]));
    params.not_before = date_time_ymd(2000, 1, 1);
    params.not_after = date_time_ymd(3000, 1, 1);
    params
}

fn common_name(name: String) -> DistinguishedName {
    let mut names = DistinguishedName::new();
    names.push(DnType::CommonName, name);
    names
}

fn signing(error: impl fmt::Display) -> IdentityError {
    IdentityError::Signing(error.to_string())
}

/// Lifetime of a node certificate. Renewal starts after two thirds, so a node survives a month without a voter.
const LEAF_DAYS: i64 = 90;

// OWASP's minimum for Argon2id. Never change these three: nodes of different releases would derive different CAs.
const STRETCH_KIB: u32 = 19 << 10;
const STRETCH_PASSES: u32 = 2;
const STRETCH_SALT: &[u8] = b"weft cluster authority 1";

#[cfg(test)]
mod tests {
    use super::super::node_of;
    use super::*;

    const NOW: WallClock = WallClock::from_unix_micros(1_800_000_000_000_000);

    #[test]
    fn authority_is_derived_from_secret() {
        let make = |secret: &[u8]| Authority::from_seed(&AuthoritySeed::from_secret(secret).unwrap()).unwrap();
        let (first, second, other) = (make(b"sixteen bytes it"), make(b"sixteen bytes it"), make(b"sixteen bytes at"));
        assert_eq!(first.certificate(), second.certificate());
        assert_eq!(first.key_pem(), second.key_pem());
        assert_ne!(first.certificate().hash(), other.certificate().hash());
        // This must never change: all releases have to derive the same CA.
        let hash: String = first.certificate().hash().iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hash, "20bb2d0b06c7ba9fcad84d735e946d4e5d101c4ec2d33ed19ca0c4086bf50a57");
    }

    #[test]
    fn expired_certificate_renews_with_same_key() {
        let [ours, other] = [(); 2].map(|()| Authority::from_seed(&AuthoritySeed::draw()).unwrap());
        let leaf = ours.issue(NodeId(7), NOW).unwrap();
        let later = WallClock::from_unix_micros(NOW.unix_micros() + 200 * 86_400 * 1_000_000);
        assert!(leaf.is_over(later) && !leaf.is_over(NOW));
        let (node, next) = ours.renew(leaf.certificate(), &leaf.request().unwrap(), later).unwrap();
        assert_eq!(node, NodeId(7));
        assert!(!leaf.renewed(next).unwrap().is_over(later));
        let stolen = LeafKey::draw().unwrap().request().unwrap();
        assert_eq!(ours.renew(leaf.certificate(), &stolen, later).unwrap_err(), IdentityError::OtherKey);
        let refused = other.renew(leaf.certificate(), &leaf.request().unwrap(), later);
        assert_eq!(refused.unwrap_err(), IdentityError::BadCertificate);
        assert!(ours.renew(b"garbage", &leaf.request().unwrap(), later).is_err());
    }

    #[test]
    fn short_secret_is_rejected() {
        assert_eq!(AuthoritySeed::from_secret(b"short").unwrap_err(), IdentityError::ShortSecret(5));
    }

    #[test]
    fn pem_round_trip() {
        let authority = Authority::from_seed(&AuthoritySeed::draw()).unwrap();
        let again = Authority::from_key_pem(authority.key_pem().as_bytes()).unwrap();
        assert_eq!(again.certificate(), authority.certificate());
        assert_eq!(
            CaCertificate::from_pem(authority.certificate().pem().as_bytes()).unwrap(),
            *authority.certificate()
        );
        let leaf = authority.issue(NodeId(7), NOW).unwrap();
        let again = Leaf::from_pem(leaf.certificate_pem().as_bytes(), leaf.key_pem().as_bytes()).unwrap();
        assert_eq!((again.node(), again.certificate()), (NodeId(7), leaf.certificate()));
        assert_eq!(CaCertificate::from_pem(leaf.certificate_pem().as_bytes()), Err(IdentityError::BadCertificate));
        assert_eq!(Authority::from_key_pem(b"garbage").unwrap_err(), IdentityError::BadKey);
    }

    #[test]
    fn request_is_verified_and_gets_assigned_name() {
        let authority = Authority::from_seed(&AuthoritySeed::draw()).unwrap();
        let key = LeafKey::draw().unwrap();
        let certificate = authority.issue_for(NodeId(9), &key.request().unwrap(), NOW).unwrap();
        assert_eq!(node_of(&certificate), Some(NodeId(9)));
        assert_eq!(key.certified(certificate.clone()).unwrap().node(), NodeId(9));
        let stranger = LeafKey::draw().unwrap();
        assert_eq!(stranger.certified(certificate).unwrap_err(), IdentityError::OtherKey);
        assert_eq!(authority.issue_for(NodeId(9), b"garbage", NOW).unwrap_err(), IdentityError::BadRequest);
        let mut forged = key_request();
        let last = forged.len() - 1;
        forged[last] ^= 1;
        assert_eq!(authority.issue_for(NodeId(9), &forged, NOW).unwrap_err(), IdentityError::BadRequest);
    }

    fn key_request() -> Vec<u8> {
        LeafKey::draw().unwrap().request().unwrap()
    }

    #[test]
    fn renewal_is_due_when_old_or_not_yet_valid() {
        let authority = Authority::from_seed(&AuthoritySeed::draw()).unwrap();
        let leaf = authority.issue(NodeId(7), NOW).unwrap();
        let after = |days: i64| WallClock::from_unix_micros(NOW.unix_micros() + days * 86_400_000_000);
        assert!(!leaf.is_due(NOW));
        assert!(!leaf.is_due(after(59)));
        assert!(leaf.is_due(after(61)));
        assert!(leaf.is_due(after(-2)));
    }
}
