//! The responses to the challenges of RTSP and RTMP, in a form that can be sent to another node.

use serde::{Deserialize, Serialize};
use weft_proto::rtmp::AdobeLogin;
use weft_proto::rtsp::{Method, auth};

use super::PasswordProof;

/// A client's response to a challenge. The server that sent the challenge checks that the response belongs to it.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ChallengeResponseProof {
    /// RTSP's Digest.
    Digest {
        /// The request's method.
        method: String,
        /// The value of `Authorization`.
        header: String,
    },
    /// The parameters of Adobe's login.
    Adobe(String),
}

impl PasswordProof for ChallengeResponseProof {
    fn fits(&self, password: &str) -> bool {
        match self {
            Self::Digest { method, header } => {
                let Some(auth::Credentials::Digest(digest)) = auth::Credentials::parse(header) else { return false };
                digest.verify(&Method::from_name(method), &digest.user, password, &digest.realm, &digest.nonce)
            }
            Self::Adobe(query) => {
                matches!(AdobeLogin::split(query).1, Some(AdobeLogin::Response(response)) if response.verify(password))
            }
        }
    }

    fn portable(&self) -> Option<&Self> {
        Some(self)
    }
}
