//! The checks that a core node makes for an edge, which lacks the plain passwords and the URLs of the servers.
//!
//! The edge may have been stolen. It gets decisions only about its own paths, and all its failures are throttled like
//! those of one client.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::{Method, Response, StatusCode};
use serde::{Deserialize, Serialize};
use weft_base::query::{Caller, Callers, PeerQuery, QueryRouter};
use weft_cluster::ownership::State;
use weft_proto::challenge::ChallengeProof;
use weft_proto::id::PathName;

use super::endpoint::{AuthEndpoint, EndpointRequest};
use super::listed_paths::ListedPaths;
use super::policy::Verifier;
use super::users::UserLookup;
use super::{Access, Action, AuthError, AuthManager, Credentials, reply};
use crate::limits::AUTH_SERVER_TIMEOUT;
use crate::uplink::{NO_CORE, Uplink};

/// Asks the endpoint.
#[derive(Serialize, Deserialize)]
pub(super) struct CallAuthEndpoint(pub(super) EndpointRequest);

impl PeerQuery for CallAuthEndpoint {
    const NAME: &str = "callAuthEndpoint";
    const CALLERS: Callers = Callers::Any;
    type Response = ServerResponse;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        !caller.scope.is_empty()
    }
}

/// Fetches the keys of the issuer at this position.
#[derive(Serialize, Deserialize)]
pub(super) struct FetchJwks(pub(super) usize);

impl PeerQuery for FetchJwks {
    const NAME: &str = "fetchJwks";
    const CALLERS: Callers = Callers::Any;
    type Response = ServerResponse;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        !caller.scope.is_empty()
    }
}

/// Checks an internal user's credentials, and the access that it requests.
#[derive(Serialize, Deserialize)]
struct CheckLogin {
    user: String,
    secret: LoginSecret,
    action: String,
    path: Option<String>,
    address: IpAddr,
}

impl PeerQuery for CheckLogin {
    const NAME: &str = "checkLogin";
    const CALLERS: Callers = Callers::Any;
    type Response = Result<(), AuthError>;

    fn permits(&self, caller: &Caller, _: &State) -> bool {
        !caller.scope.is_empty()
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum LoginSecret {
    Password(String),
    Proof(String),
}

/// A server's status, and its body in Base64.
pub(super) type ServerResponse = Result<(u16, String), AuthError>;

/// Has a core node check credentials.
pub(super) async fn check_login(
    uplink: &Uplink,
    credentials: &Credentials<'_>,
    access: &Access<'_>,
) -> Result<(), AuthError> {
    let secret = match credentials {
        Credentials::Password { password, .. } => Some(LoginSecret::Password((*password).to_owned())),
        Credentials::Proof { proof, .. } => proof.portable().map(|proof| LoginSecret::Proof(proof.0.clone())),
        Credentials::Token(_) => None,
    };
    let login = CheckLogin {
        user: credentials.user().to_owned(),
        secret: secret.ok_or(AuthError::WrongCredentials)?,
        action: access.action.as_str().to_owned(),
        path: access.path.map(ToString::to_string),
        address: access.address,
    };
    uplink.ask(&login, AUTH_SERVER_TIMEOUT).await.ok_or(AuthError::NeedsUplink)?
}

/// Has a core node call an authentication server.
pub(super) async fn call_server(
    uplink: &Uplink,
    request: &impl PeerQuery<Response = ServerResponse>,
) -> Result<Response<Bytes>, String> {
    let response = uplink.ask(request, AUTH_SERVER_TIMEOUT).await.ok_or(NO_CORE)?;
    let (status, body) = response.map_err(|error| format!("the core node reports: {error}"))?;
    let response = Response::builder().status(status).body(STANDARD.decode(body).unwrap_or_default().into());
    response.map_err(|error| error.to_string())
}

impl AuthManager {
    /// Makes these checks for edges.
    pub fn add_queries(self: &Arc<Self>, router: &mut QueryRouter) {
        router.add(self, async |auth, edge, login: CheckLogin| Some(auth.check_for(&edge, &login).await));
        router.add(self, async |auth, edge, CallAuthEndpoint(request)| {
            let policy = auth.policy.borrow().clone();
            let Verifier::Endpoint(endpoint) = &policy.verifier else { return Some(Err(AuthError::Unavailable)) };
            Some(auth.post_for(&edge, endpoint, &request).await.map(|response| encode(&response)))
        });
        router.add(self, async |auth, edge, FetchJwks(position)| {
            let policy = auth.policy.borrow().clone();
            let Some(issuer) = policy.issuers.get(position) else { return Some(Err(AuthError::Unavailable)) };
            let _waiting = auth.admission.wait(address_of(&edge))?;
            let response = issuer.keys.client.send(Method::GET, Bytes::new()).await;
            Some(response.map(|response| encode(&response)))
        });
    }

    async fn check_for(&self, edge: &Caller, login: &CheckLogin) -> Result<(), AuthError> {
        let CheckLogin { user, secret, action, path, address } = login;
        let action = Action::from_name(action).ok_or(AuthError::Forbidden)?;
        let in_scope = |path: &String| PathName::new(path).ok().filter(|_| edge.scope.contains(path));
        let path = path.as_ref().map(|path| in_scope(path).ok_or(AuthError::Forbidden)).transpose()?;
        let credentials = &match secret {
            LoginSecret::Password(password) => Credentials::Password { user, password },
            LoginSecret::Proof(text) => Credentials::Proof { user, proof: &ChallengeProof(text.clone()) },
        };
        let policy = self.policy.borrow().clone();
        let attempt = &self.throttle.attempt(address_of(edge), credentials, "");
        let access = Access { action, path: path.as_ref(), address: *address };
        let lookup = UserLookup { access, credentials, attempt, manager: self };
        attempt.run(lookup.find(policy.config.users())).await.map(drop)
    }

    async fn post_for(
        &self,
        edge: &Caller,
        endpoint: &AuthEndpoint,
        request: &EndpointRequest,
    ) -> Result<Response<Bytes>, AuthError> {
        let (is_stream_key, path) = (endpoint.is_stream_key(request), request.path());
        let bare = |status| Response::builder().status(status).body(Bytes::new()).map_err(|_| AuthError::Unavailable);
        if !is_stream_key && !path.is_empty() && !edge.scope.contains(path) {
            return bare(StatusCode::FORBIDDEN);
        }
        let _waiting = self.admission.wait(address_of(edge)).ok_or(AuthError::Busy)?;
        let mut listed = None;
        let post = async {
            let response = endpoint.client.send(Method::POST, request.to_json().into()).await?;
            match response.status() {
                StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                    listed = ListedPaths::parse(response.body());
                    Err(AuthError::Denied)
                }
                status if status.is_success() && is_stream_key => Ok(response),
                status if status.is_success() => Ok(response.map(|body| reply::for_edge(&body).into())),
                status => bare(status),
            }
        };
        let result = match request.credentials().or_else(|| is_stream_key.then_some(Credentials::Token(path))) {
            Some(credentials) => self.throttle.attempt(address_of(edge), &credentials, request.query()).run(post).await,
            None => post.await,
        };
        if !matches!(result, Err(AuthError::Denied)) {
            return result;
        }
        let body = listed.map(|listed| listed.body_for(&edge.scope)).unwrap_or_default();
        Ok(bare(StatusCode::UNAUTHORIZED)?.map(|_| body.into()))
    }
}

fn encode(response: &Response<Bytes>) -> (u16, String) {
    (response.status().as_u16(), STANDARD.encode(response.body()))
}

/// A /64 of its own in reserved space, because the addresses that an edge reports prove nothing.
fn address_of(edge: &Caller) -> IpAddr {
    Ipv6Addr::from_bits(u128::from(edge.node.0 >> 8) << 64 | 1).into()
}
