//! Why a client is not let in.

/// A refusal. Its text is for the client as well as the log, and says what to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.as_str())]
pub enum AuthError {
    /// Credentials are needed and none were shown. Protocols that can ask for them do.
    NoCredentials,
    /// No user has this name and password at this address.
    WrongCredentials,
    /// The endpoint said no.
    Denied,
    /// The credentials are good, but not for this.
    Forbidden,
    /// The token is no JWT, or no known key has signed it.
    InvalidToken,
    /// The issuer publishes the token's key in a form or size that is not supported.
    UnusableKey,
    /// The token is signed with an algorithm that is not supported.
    UnsupportedAlgorithm,
    /// The present is outside the token's `nbf` and `exp`.
    ExpiredToken,
    /// The token has another issuer or audience.
    ForeignToken,
    /// The token lacks the claim with the permissions.
    NoPermissionsClaim,
    /// A session's proof of an earlier decision holds no more.
    SessionOver,
    /// See [`AuthConfig::is_api_explicit`](crate::config::auth::AuthConfig::is_api_explicit).
    ApiClosed,
    /// Too many attempts failed; this one was not judged.
    Throttled,
    /// Too many clients wait for a decision.
    Busy,
    /// The endpoint or the server of the keys gave no usable answer in time.
    Unavailable,
}

impl AuthError {
    /// Whether the same request may succeed later.
    pub const fn is_temporary(self) -> bool {
        matches!(self, Self::Throttled | Self::Busy | Self::Unavailable)
    }

    /// Cause and way out.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NoCredentials => {
                "authentication required: log in, or add ?user=NAME&pass=PASSWORD or ?jwt=TOKEN to the URL"
            }
            Self::WrongCredentials => {
                "authentication failed: check user and password, and that the user may connect from this address"
            }
            Self::Denied => "refused by the authentication server: check the credentials and the path",
            Self::Forbidden => "no permission for this action or path: check the path, or ask for the permission",
            Self::InvalidToken => "the token is not a JWT signed by a known key: check that it is complete",
            Self::UnusableKey => "the server cannot use the key that signed the token: its log says why",
            Self::UnsupportedAlgorithm => "the token's algorithm is not supported: use RS, PS, ES256, ES384 or EdDSA",
            Self::ExpiredToken => "the token has expired or is not valid yet: get a new one",
            Self::ForeignToken => "the token has another issuer or audience: get one for this server",
            Self::NoPermissionsClaim => "the token lists no permissions: add the claim that authJWTClaimKey names",
            Self::SessionOver => "the session has ended or its permission was revoked: open the stream again",
            Self::ApiClosed => "the API is closed to other hosts: write `api: yes` in the node's configuration",
            Self::Throttled => "too many failed attempts: wait a moment, then try again",
            Self::Busy => "too many clients are waiting for authentication: try again later",
            Self::Unavailable => "the authentication server does not answer: try again later",
        }
    }
}
