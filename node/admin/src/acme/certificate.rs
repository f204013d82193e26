//! Issued certificates, their renewal time, and self-signed certificates.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use aws_lc_rs::digest::{SHA256, digest};
use rcgen::{CertificateParams, CustomExtension, DnType, KeyPair};
use rustls::crypto::aws_lc_rs::{default_provider, sign};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use serde::{Deserialize, Serialize};
use weft_config::acme::AcmeConfig;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::AcmeError;

/// The authority and domains of an order. Nodes with equal specs share a certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CertificateSpec {
    pub(super) directory: String,
    domains: Vec<String>,
}

/// A certificate as stored and sent to other nodes. No `Debug`, because it holds the key.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct IssuedCertificate {
    pub(super) spec: CertificateSpec,
    /// PEM.
    pub(super) chain: String,
    /// PEM.
    pub(super) key: String,
}

impl CertificateSpec {
    pub(super) fn of(config: &AcmeConfig) -> Self {
        Self { directory: config.directory.clone(), domains: config.domains.clone() }
    }
}

impl IssuedCertificate {
    pub(super) fn certified_key(&self) -> Result<Arc<CertifiedKey>, AcmeError> {
        let chain = CertificateDer::pem_slice_iter(self.chain.as_bytes()).collect::<Result<_, _>>()?;
        let key = PrivateKeyDer::from_pem_slice(self.key.as_bytes())?;
        Ok(Arc::new(CertifiedKey::from_der(chain, key, &default_provider())?))
    }

    /// The time until two thirds of the lifetime have passed, or `None` if renewal is due.
    pub(super) fn due_in(&self, now: SystemTime) -> Option<Duration> {
        let [from, until] = self.validity()?;
        (from + until.duration_since(from).ok()? * 2 / 3).duration_since(now).ok()
    }

    pub(super) fn expires(&self) -> Option<SystemTime> {
        self.validity().map(|[_, until]| until)
    }

    pub(super) fn leaf(&self) -> Option<CertificateDer<'static>> {
        CertificateDer::from_pem_slice(self.chain.as_bytes()).ok()
    }

    fn validity(&self) -> Option<[SystemTime; 2]> {
        let leaf = self.leaf()?;
        let (_, leaf) = X509Certificate::from_der(&leaf).ok()?;
        let ends = [leaf.validity().not_before, leaf.validity().not_after];
        Some(ends.map(|at| SystemTime::UNIX_EPOCH + Duration::from_secs(at.timestamp().try_into().unwrap_or(0))))
    }
}

/// Creates a self-signed certificate. With a key authorization, it answers TLS-ALPN-01 (RFC 8737 section 3).
pub(super) fn self_signed(
    domains: Vec<String>,
    key_authorization: Option<&str>,
) -> Result<Arc<CertifiedKey>, AcmeError> {
    let (mut params, key) = (CertificateParams::new(domains)?, KeyPair::generate()?);
    params.distinguished_name.push(DnType::CommonName, "Weft is waiting for its ACME certificate");
    let proof = |text: &str| CustomExtension::new_acme_identifier(digest(&SHA256, text.as_bytes()).as_ref());
    params.custom_extensions.extend(key_authorization.map(proof));
    let chain = vec![params.self_signed(&key)?.der().clone()];
    // `from_der` would refuse the critical extension.
    let signer = sign::any_supported_type(&PrivateKeyDer::Pkcs8(key.serialize_der().into()))?;
    Ok(Arc::new(CertifiedKey::new(chain, signer)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn renewal_is_due_after_two_thirds() {
        let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        (params.not_before, params.not_after) = (rcgen::date_time_ymd(1970, 1, 1), rcgen::date_time_ymd(1970, 4, 1));
        let stored = json!({
            "spec": {"directory": "https://ca.test", "domains": ["a.test"]},
            "chain": params.self_signed(&key).unwrap().pem(),
            "key": key.serialize_pem(),
        });
        let issued: IssuedCertificate = serde_json::from_value(stored).unwrap();
        let day = Duration::from_secs(86_400);
        assert_eq!([59, 61].map(|days| issued.due_in(SystemTime::UNIX_EPOCH + day * days)), [Some(day), None]);
        assert!(issued.certified_key().is_ok());
        let mixed = IssuedCertificate { key: KeyPair::generate().unwrap().serialize_pem(), ..issued };
        assert!(mixed.certified_key().is_err());
    }
}
