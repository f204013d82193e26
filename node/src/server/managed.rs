//! The certificate that the node obtains by itself, and the responses to the authority's challenges.
//!
//! `acme` writes them and listeners read them at each handshake, so a renewal needs no reload.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwapOption;
use parking_lot::Mutex;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

/// What an authority offers when it validates (RFC 8737 section 6.2).
pub(super) const CHALLENGE_ALPN: &[u8] = b"acme-tls/1";

/// Longer than any order takes.
const RESPONSE_LIFETIME: Duration = Duration::from_secs(600);

/// Ten orders with the hundred names that authorities allow. Beyond it the oldest is dropped.
const RESPONSES_MAX: usize = 1000;

/// Shared by all listeners of a node.
#[derive(Debug, Default)]
pub struct ManagedCertificate {
    current: ArcSwapOption<CertifiedKey>,
    /// The newest first.
    responses: Mutex<VecDeque<(Instant, ChallengeResponse)>>,
}

/// Proves the control of one name.
#[derive(Clone, Debug)]
pub struct ChallengeResponse {
    /// The name.
    pub domain: String,
    /// For HTTP-01: the token, a dot, and the account's thumbprint (RFC 8555 section 8.1).
    pub key_authorization: String,
    /// For TLS-ALPN-01.
    pub certificate: Arc<CertifiedKey>,
}

impl ManagedCertificate {
    /// Serves this one from the next handshake on.
    pub fn set(&self, certificate: Arc<CertifiedKey>) {
        self.current.store(Some(certificate));
    }

    /// Answers a challenge for the next minutes.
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

/// Picks the certificate for a handshake of one server.
#[derive(Debug)]
pub(super) struct CertificateResolver {
    /// From the server's own files, if it has such.
    pub(super) own: Option<Arc<CertifiedKey>>,
    pub(super) managed: Arc<ManagedCertificate>,
}

impl ResolvesServerCert for CertificateResolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        if hello.alpn().is_some_and(|offered| offered.eq([CHALLENGE_ALPN])) {
            let name = hello.server_name()?;
            return Some(self.managed.response(|response| response.domain.eq_ignore_ascii_case(name))?.certificate);
        }
        self.own.clone().or_else(|| self.managed.current.load_full())
    }
}
