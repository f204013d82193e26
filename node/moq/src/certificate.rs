//! The certificate that a node makes for itself. A browser accepts it by its hash, if it has an elliptic key and is
//! valid for at most 14 days (WebTransport, section 6.9).

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use aws_lc_rs::digest::{SHA256, digest};
use parking_lot::Mutex;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

const DAY: Duration = Duration::from_secs(86_400);

/// It is valid for days before and after its use, because the clocks of viewers are wrong too.
const VALID_BEFORE: Duration = DAY.saturating_mul(3);
const USED_FOR: Duration = DAY.saturating_mul(7);
const VALID_AFTER: Duration = DAY.saturating_mul(3);

/// Made when it is first needed, and again when it is needed after its time. So no timer renews it, and a clock that is
/// set after the start does no harm.
#[derive(Debug, Default)]
pub(crate) struct SelfSigned(Mutex<Option<(SystemTime, Arc<CertifiedKey>)>>);

impl SelfSigned {
    /// The certificate's SHA-256, in hexadecimal.
    pub(crate) fn fingerprint(&self) -> String {
        let certificate = self.at(SystemTime::now());
        digest(&SHA256, &certificate.cert[0]).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
    }

    fn at(&self, now: SystemTime) -> Arc<CertifiedKey> {
        let mut current = self.0.lock();
        current.take_if(|(made, _)| !(*made - DAY..*made + USED_FOR).contains(&now));
        current.get_or_insert_with(|| (now, Arc::new(generate(now)))).1.clone()
    }
}

impl ResolvesServerCert for SelfSigned {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.at(SystemTime::now()))
    }
}

fn generate(now: SystemTime) -> CertifiedKey {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("the provider has this curve");
    let mut params = rcgen::CertificateParams::new(["localhost".to_owned()]).expect("a valid name");
    params.not_before = (now - VALID_BEFORE).into();
    params.not_after = (now + USED_FOR + VALID_AFTER).into();
    let certificate = params.self_signed(&key).expect("the parameters are valid");
    let key = PrivatePkcs8KeyDer::from(key.serialize_der());
    CertifiedKey::from_der(vec![certificate.into()], key.into(), &default_provider()).expect("the key is its own")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewed_before_it_expires() {
        let certificate = SelfSigned::default();
        let start = SystemTime::UNIX_EPOCH + DAY * 20_000;
        let first = certificate.at(start);
        assert_eq!(certificate.at(start + DAY * 6).cert, first.cert);
        let second = certificate.at(start + DAY * 8);
        assert_ne!(second.cert, first.cert);
        assert_ne!(certificate.at(start).cert, second.cert, "the clock was set back");
    }
}
