//! Basic and Digest credentials on their way to a permit, and refusals on their way back.

use weft_cluster::{PublishError, SubscribeError};
use weft_proto::rtsp::auth::{self, Algorithm, basic_challenge, digest_challenge};
use weft_proto::rtsp::machine::Outcome;
use weft_proto::rtsp::{Method, StatusCode};

use super::session::Session;
use crate::auth::Credentials;
use crate::session::permit::{Permit, PermitRequest, Refusal, Role};

/// The realm of challenges, as MediaMTX names it.
const REALM: &str = "mediamtx";

/// The parts of a request that decide whether it is allowed.
pub(super) struct AccessRequest {
    /// Part of a digest.
    pub(super) method: Method,
    pub(super) path: String,
    pub(super) query: String,
    pub(super) authorization: Option<auth::Credentials>,
}

impl Session {
    /// Asks for a permit.
    pub(super) fn permit(
        &self,
        role: Role,
        request: AccessRequest,
    ) -> impl Future<Output = Result<Permit, Refusal>> + use<> {
        let (services, nonce) = (self.connection.services.clone(), self.nonce.clone());
        let (protocol, peer) = (self.record.kind.protocol, self.record.peer);
        async move {
            let AccessRequest { method, path, query, authorization } = &request;
            let proof;
            let credentials = match authorization {
                None => None,
                Some(auth::Credentials::Basic { user, password }) => Some(Credentials::Password { user, password }),
                Some(auth::Credentials::Digest(digest)) => {
                    proof = |password: &str| digest.verify(method, &digest.user, password, REALM, &nonce);
                    Some(Credentials::Proof { user: &digest.user, proof: &proof })
                }
            };
            services.permit(PermitRequest { role, path, query, protocol, peer, credentials }).await
        }
    }

    /// Logs a refusal and says it in RTSP.
    pub(super) fn refuse(&self, role: Role, path: &str, refusal: &Refusal) -> Outcome {
        // Every client asks without credentials first.
        if *refusal != Refusal::NoCredentials {
            self.record.log_refusal(role.as_str(), path, refusal);
        }
        Outcome::refused(match refusal {
            Refusal::NoCredentials | Refusal::WrongCredentials => return self.challenge(),
            Refusal::Malformed(_) => StatusCode::BAD_REQUEST,
            Refusal::Forbidden | Refusal::Publish(PublishError::AlreadyPublished | PublishError::Pulled) => {
                StatusCode::FORBIDDEN
            }
            Refusal::Publish(PublishError::NotConfigured)
            | Refusal::Subscribe(SubscribeError::NoStream | SubscribeError::NotConfigured) => StatusCode::NOT_FOUND,
            Refusal::Unsupported(_) | Refusal::Publish(PublishError::NoRandomAccess(_)) => {
                StatusCode::UNSUPPORTED_MEDIA_TYPE
            }
            Refusal::Subscribe(SubscribeError::TooManyReaders) => StatusCode::NOT_ENOUGH_BANDWIDTH,
            Refusal::Undecided | Refusal::Publish(_) | Refusal::Subscribe(_) => StatusCode::SERVICE_UNAVAILABLE,
        })
    }

    fn challenge(&self) -> Outcome {
        let settings = self.local.server.settings.load();
        let digest = settings.digest.then(|| digest_challenge(REALM, &self.nonce, Algorithm::Md5));
        let basic = settings.basic.then(|| basic_challenge(REALM));
        let headers = digest.into_iter().chain(basic).map(|value| ("WWW-Authenticate", value)).collect();
        Outcome::Refused { status: StatusCode::UNAUTHORIZED, headers }
    }
}
