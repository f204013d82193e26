//! Decides requests that [need a login](AuthRequest::needs_login), whatever is open to anonymous clients.
//!
//! The client must have the permission by its own credentials. An administrator also gets what is open to everybody,
//! because the console shows an administrator every path.

use super::endpoint::EndpointRequest;
use super::manager::{Verified, VerifyResult};
use super::policy::{AuthPolicy, Verifier};
use super::{Action, AuthError, AuthManager, AuthRequest, Grant, local_token};

impl AuthManager {
    pub(super) async fn verify_login(&self, policy: &AuthPolicy, request: &AuthRequest<'_>) -> VerifyResult {
        if request.credentials.is_none() && request.token().is_none() {
            return Err(AuthError::NoCredentials);
        }
        let is_open = policy.config.allows_anonymous(&request.access());
        // An endpoint that admits everybody also admits a made-up login, so only links and internal users count then.
        // They do not depend on the endpoint being available.
        let admits_anybody = self.endpoint_admits_anybody(policy, request).await;
        match self.verify(policy, request, admits_anybody != Ok(false)).await {
            Err(error) if admits_anybody? || is_open => self.verify_administrator(policy, request).await.ok_or(error),
            result => result,
        }
    }

    async fn verify_administrator(&self, policy: &AuthPolicy, request: &AuthRequest<'_>) -> Option<Verified> {
        let request = AuthRequest { action: Action::Api, path: None, protocol: "", id: None, ..request.clone() };
        if self.has_local_token(&request) {
            return Some(Verified::new(Some(local_token::USER.into()), Grant::LocalToken));
        }
        self.verify(policy, &request, false).await.ok().filter(|verified| verified.user.is_some())
    }

    async fn endpoint_admits_anybody(&self, policy: &AuthPolicy, request: &AuthRequest<'_>) -> Result<bool, AuthError> {
        let Verifier::Endpoint(endpoint) = policy.verifier_for(request) else { return Ok(false) };
        if policy.config.withholds_from_endpoint(request.action) {
            return Ok(false);
        }
        let anonymous = AuthRequest { credentials: None, query: "", id: None, ..request.clone() };
        endpoint.would_admit(&EndpointRequest::new(&anonymous), &self.admission).await
    }
}
