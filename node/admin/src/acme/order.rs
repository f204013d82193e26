//! One order at the authority (RFC 8555 section 7.4).

use std::time::Duration;

use instant_acme::{AuthorizationStatus, ChallengeType, Error, Identifier, NewOrder, Order, OrderStatus, RetryPolicy};
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use tracing::warn;
use weft_cluster::membership::Cluster;
use weft_config::acme::AcmeConfig;

use super::certificate::{CertificateSpec, IssuedCertificate};
use super::client::AuthorityClient;
use super::{AcmeError, AcmeState};

/// The polling policy for validation and issuance.
const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(Duration::from_secs(120));

/// Places the order with the known account, or with a new one if there is none or the authority has lost it.
pub(super) async fn place(
    state: &AcmeState,
    config: &AcmeConfig,
    client: &AuthorityClient,
) -> Result<Order, AcmeError> {
    let names: Vec<Identifier> = config.domains.iter().cloned().map(Identifier::Dns).collect();
    if let Some(stored) = state.account_at(&config.directory) {
        let is_gone = |kind: &str| kind.ends_with(":accountDoesNotExist");
        match stored.open(client).await?.new_order(&NewOrder::new(&names)).await {
            Err(Error::Api(problem)) if problem.r#type.as_deref().is_some_and(is_gone) => {
                warn!("the authority no longer knows the ACME account: creating another");
            }
            order => return Ok(order?),
        }
    }
    Ok(state.create_account(config, client).await?.new_order(&NewOrder::new(&names)).await?)
}

/// Completes the order's challenges and requests a certificate for a new key.
pub(super) async fn complete(
    mut order: Order,
    state: &AcmeState,
    config: &AcmeConfig,
    cluster: &Cluster,
) -> Result<IssuedCertificate, AcmeError> {
    let (kind, port) =
        if config.listener.is_encrypted { (ChallengeType::TlsAlpn01, 443) } else { (ChallengeType::Http01, 80) };
    let mut authorizations = order.authorizations();
    while let Some(mut authorization) = authorizations.next().await.transpose()? {
        if authorization.status == AuthorizationStatus::Pending {
            let mut challenge = authorization.challenge(kind.clone()).ok_or(AcmeError::ChallengeNotOffered)?;
            let (domain, proof) = (challenge.identifier().to_string(), challenge.key_authorization());
            state.publish_challenge(cluster, domain, proof.as_str().to_owned()).await?;
            challenge.set_ready().await?;
        }
    }
    let status = order.poll_ready(&POLLING).await;
    if !matches!(status, Ok(OrderStatus::Ready))
        && let Some(cause) = failed_validation(&mut order).await
    {
        return Err(AcmeError::Validation(cause, port));
    }
    status?;
    let (mut request, key) = (CertificateParams::new(config.domains.clone())?, KeyPair::generate()?);
    request.distinguished_name = DistinguishedName::new();
    order.finalize_csr(request.serialize_request(&key)?.der()).await?;
    let chain = order.poll_certificate(&POLLING).await?;
    Ok(IssuedCertificate { spec: CertificateSpec::of(config), chain, key: key.serialize_pem() })
}

/// The first name that failed, with the authority's reason.
async fn failed_validation(order: &mut Order) -> Option<String> {
    let mut authorizations = order.authorizations();
    loop {
        let authorization = authorizations.next().await?.ok()?;
        if let Some(problem) = authorization.challenges.iter().find_map(|challenge| challenge.error.as_ref()) {
            return Some(format!("{}: {problem}", authorization.identifier()));
        }
    }
}
