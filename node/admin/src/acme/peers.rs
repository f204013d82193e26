//! Certificate queries between nodes, sent as JSON over the mesh like API queries.
//!
//! Challenges are pushed before validation starts, so an outside request never causes traffic between nodes.

use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tracing::warn;
use weft_base::query::{self, Callers, PeerQuery, QueryRouter};
use weft_cluster::membership::Cluster;
use weft_cluster::ownership::NodeId;
use weft_config::acme::AcmeConfig;
use weft_serve::server::ChallengeResponse;

use super::account::StoredAccount;
use super::certificate::{CertificateSpec, IssuedCertificate, self_signed};
use super::rate_limit::OrderHistory;
use super::{AcmeError, AcmeState};

/// Longer than the API's timeout, because no client is waiting.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// Asks the peer to serve this challenge.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct AcmeChallenge {
    domain: String,
    key_authorization: String,
}

impl PeerQuery for AcmeChallenge {
    const NAME: &str = "acmeChallenge";
    const CALLERS: Callers = Callers::Trusted;
    type Response = bool;
}

/// Asks whether the peer has or needs this certificate.
#[derive(Serialize, Deserialize)]
struct AcmeCertificate(CertificateSpec);

impl PeerQuery for AcmeCertificate {
    const NAME: &str = "acmeCertificate";
    const CALLERS: Callers = Callers::Trusted;
    type Response = CertificateReport;
}

/// A node's progress in renewing its certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum RenewalPhase {
    /// The node will order once renewal is due and it has its turn.
    Waiting,
    /// An order is in progress.
    Ordering,
    /// Its order failed; others may try meanwhile.
    BackingOff,
}

/// One node's answer about a certificate.
#[derive(Serialize, Deserialize)]
pub(super) struct CertificateReport {
    pub(super) issued: Option<IssuedCertificate>,
    /// `None` if it does not want this certificate.
    pub(super) phase: Option<RenewalPhase>,
    /// Its account at this certificate's authority.
    account: Option<StoredAccount>,
    /// Its `acmeEABKeyID`.
    binding: Option<String>,
    pub(super) history: OrderHistory,
}

impl CertificateReport {
    /// The node's account, unless its binding key differs: that may belong to another customer of the authority.
    pub(super) fn account_for(&self, config: &AcmeConfig) -> Option<&StoredAccount> {
        self.account.as_ref().filter(|_| self.binding == binding_id(config))
    }
}

fn binding_id(config: &AcmeConfig) -> Option<String> {
    config.external_account().map(|(id, _)| id.to_owned())
}

impl AcmeState {
    /// Answers the other nodes.
    pub fn add_queries(self: &Rc<Self>, router: &mut QueryRouter) {
        router.add(self, async |acme, _, AcmeChallenge { domain, key_authorization }| {
            acme.add_challenge(domain, key_authorization).ok().map(|()| true)
        });
        router.add(self, async |acme, _, AcmeCertificate(spec)| Some(acme.report(&spec)));
    }

    fn report(&self, spec: &CertificateSpec) -> CertificateReport {
        let wanted = self.wanted.borrow();
        let wanted = wanted.as_ref();
        CertificateReport {
            issued: self.issued_for(spec),
            phase: wanted.and_then(|(config, phase)| (CertificateSpec::of(config) == *spec).then_some(*phase)),
            account: wanted.and_then(|_| self.account_at(&spec.directory)),
            binding: wanted.and_then(|(config, _)| binding_id(config)),
            history: self.history_of(spec),
        }
    }

    /// Installs a challenge response on every node.
    pub(super) async fn publish_challenge(
        &self,
        cluster: &Cluster,
        domain: String,
        key_authorization: String,
    ) -> Result<(), AcmeError> {
        self.add_challenge(domain.clone(), key_authorization.clone())?;
        let challenge = AcmeChallenge { domain, key_authorization };
        let missing = query::ask_trusted(cluster, &challenge, QUERY_TIMEOUT).await.missing;
        if !missing.is_empty() {
            warn!(
                nodes = missing.join(", "),
                "some nodes did not get the ACME challenge: it fails if it arrives there"
            );
        }
        Ok(())
    }

    fn add_challenge(&self, domain: String, key_authorization: String) -> Result<(), AcmeError> {
        let certificate = self_signed(vec![domain.clone()], Some(&key_authorization))?;
        self.managed.add_response(ChallengeResponse { domain, key_authorization, certificate });
        Ok(())
    }
}

/// Returns the peers' reports on a certificate, and whether all peers responded.
pub(super) async fn reports(cluster: &Cluster, spec: CertificateSpec) -> (Vec<(NodeId, CertificateReport)>, bool) {
    let responses = query::ask_trusted(cluster, &AcmeCertificate(spec), QUERY_TIMEOUT).await;
    let reports = responses.parts.into_iter().map(|part| (part.node, part.answer)).collect();
    (reports, responses.missing.is_empty())
}
