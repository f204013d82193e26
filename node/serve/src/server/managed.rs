//! The node's ACME certificate and its responses to the CA's challenges.
//!
//! `acme` writes them and listeners read them at each handshake, so a renewal needs no reload.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::{ArcSwap, ArcSwapOption};
use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

/// The ALPN protocol that a CA offers during validation (RFC 8737 section 6.2).
pub(super) const CHALLENGE_ALPN: &[u8] = b"acme-tls/1";

/// How long a challenge response is served, which is longer than any order takes.
const RESPONSE_LIFETIME: Duration = Duration::from_secs(600);

/// Enough for ten orders at the CAs' limit of 100 names each. Beyond that, the oldest response is dropped.
const RESPONSES_MAX: usize = 1000;

/// The current certificate and challenge responses, shared by all listeners of a node.
#[derive(Debug, Default)]
pub struct ManagedCertificate {
    current: ArcSwapOption<CertifiedKey>,
    /// Newest first.
    responses: Mutex<VecDeque<(Instant, ChallengeResponse)>>,
}

/// Proves control of one domain.
#[derive(Clone, Debug)]
pub struct ChallengeResponse {
    /// The domain being validated.
    pub domain: String,
    /// For HTTP-01: the token, a dot, and the account's thumbprint (RFC 8555 section 8.1).
    pub key_authorization: String,
    /// The validation certificate for TLS-ALPN-01.
    pub certificate: Arc<CertifiedKey>,
}

impl ManagedCertificate {
    /// Serves this certificate from the next handshake on.
    pub fn set(&self, certificate: Arc<CertifiedKey>) {
        self.current.store(Some(certificate));
    }

    /// The certificate that is being served.
    pub fn leaf(&self) -> Option<CertificateDer<'static>> {
        self.current.load().as_ref()?.cert.first().cloned()
    }

    /// Adds a challenge response, which is served for ten minutes.
    pub fn add_response(&self, response: ChallengeResponse) {
        let mut responses = self.responses.lock();
        responses.push_front((Instant::now(), response));
        responses.truncate(RESPONSES_MAX);
    }

    /// The newest response that matches.
    pub fn response(&self, matches: impl Fn(&ChallengeResponse) -> bool) -> Option<ChallengeResponse> {
        let responses = self.responses.lock();
        let fresh = responses.iter().take_while(|(added, _)| added.elapsed() < RESPONSE_LIFETIME);
        fresh.map(|(_, response)| response).find(|response| matches(response)).cloned()
    }
}

/// Selects the certificate for one server's handshakes.
#[derive(Debug)]
pub(super) struct CertificateResolver {
    /// The certificate loaded from the server's own files, if any.
    pub(super) own: Option<Arc<ArcSwap<CertifiedKey>>>,
    pub(super) managed: Arc<ManagedCertificate>,
}

impl ResolvesServerCert for CertificateResolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        if hello.alpn().is_some_and(|offered| offered.eq([CHALLENGE_ALPN])) {
            let name = hello.server_name()?;
            return Some(self.managed.response(|response| response.domain.eq_ignore_ascii_case(name))?.certificate);
        }
        self.own.as_ref().map(|own| own.load_full()).or_else(|| self.managed.current.load_full())
    }
}
