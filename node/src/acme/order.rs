//! One order at the authority (RFC 8555 section 7.4), by `instant-acme` over the node's own HTTP client.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::Request;
use instant_acme::{
    Account, AccountCredentials, AuthorizationStatus, BodyWrapper, BytesResponse, ChallengeType, Error,
    ExternalAccountKey, Identifier, NewAccount, NewOrder, Order, OrderStatus, RetryPolicy,
};
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use serde::{Deserialize, Serialize};
use tracing::warn;
use weft_cluster::membership::Cluster;

use super::certificate::{CertificateSpec, IssuedCertificate};
use super::store::{self, AcmeStore};
use super::{AcmeError, AcmeState};
use crate::config::acme::AcmeConfig;
use crate::config::pem;
use crate::outbound::{HttpClient, Trust};

/// How the authority is asked whether it has validated, and then whether it has signed.
const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(Duration::from_secs(120));

/// The longest message is a chain of a few kilobytes.
const BODY_BYTES_MAX: usize = 1 << 20;

/// Orders a certificate with a new key.
pub(super) async fn order(
    state: &AcmeState,
    config: &AcmeConfig,
    cluster: &Cluster,
) -> Result<IssuedCertificate, AcmeError> {
    let (kind, port) =
        if config.listener.is_encrypted { (ChallengeType::TlsAlpn01, 443) } else { (ChallengeType::Http01, 80) };
    let mut order = begin(&state.store, config).await?;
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

#[derive(Serialize, Deserialize)]
struct StoredAccount {
    directory: String,
    email: Option<String>,
    credentials: AccountCredentials,
}

/// Places the order with the stored account, or with a new one if that does not fit or is gone.
async fn begin(store: &AcmeStore, config: &AcmeConfig) -> Result<Order, AcmeError> {
    let client = AuthorityClient::new(config)?;
    let builder = || Account::builder_with_http(Box::new(client.clone()));
    let names: Vec<Identifier> = config.domains.iter().cloned().map(Identifier::Dns).collect();
    let (directory, email) = (config.directory.clone(), config.email.clone());
    let fits = |stored: &StoredAccount| stored.directory == directory && stored.email == email;
    if let Some(stored) = store.read(store::ACCOUNT).filter(fits) {
        let is_gone = |kind: &str| kind.ends_with(":accountDoesNotExist");
        match builder().from_credentials(stored.credentials).await?.new_order(&NewOrder::new(&names)).await {
            Err(Error::Api(problem)) if problem.r#type.as_deref().is_some_and(is_gone) => {
                warn!("the authority no longer knows the ACME account: creating another");
            }
            order => return Ok(order?),
        }
    }
    let contact = email.as_ref().map(|email| format!("mailto:{email}"));
    let contact = contact.as_deref();
    let new = NewAccount { contact: contact.as_slice(), terms_of_service_agreed: true, only_return_existing: false };
    let binding = config.external_account().map(|(id, key)| ExternalAccountKey::new(id.to_owned(), &key));
    let (account, credentials) = builder().create(&new, directory.clone(), binding.as_ref()).await?;
    store.write(store::ACCOUNT, &StoredAccount { directory, email, credentials }).await;
    Ok(account.new_order(&NewOrder::new(&names)).await?)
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

#[derive(Clone)]
struct AuthorityClient(Arc<HttpClient>);

impl AuthorityClient {
    fn new(config: &AcmeConfig) -> Result<Self, AcmeError> {
        let roots = config.ca_file.as_deref().map(pem::roots).transpose().map_err(AcmeError::Roots)?;
        let trust = roots.map_or(Trust::System, |roots| Trust::Roots(Arc::new(roots)));
        Ok(Self(Arc::new(HttpClient::new(trust).with_trust_setting("acmeCAFile"))))
    }
}

impl instant_acme::HttpClient for AuthorityClient {
    fn request(&self, request: Request<BodyWrapper<Bytes>>) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        let (client, (head, body)) = (self.0.clone(), request.into_parts());
        Box::pin(async move {
            let body = to_bytes(Body::new(body), BODY_BYTES_MAX).await.map_err(|error| Error::Other(error.into()))?;
            let response = client.send(Request::from_parts(head, body), BODY_BYTES_MAX).await;
            let (parts, body) = response.map_err(|error| Error::Other(error.into()))?.into_parts();
            Ok(BytesResponse { parts, body: Box::new(body) })
        })
    }
}
