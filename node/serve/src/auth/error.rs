//! Authentication errors.

/// The reason for a refusal. Its text is both sent to the client and logged, and suggests a fix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error, serde::Serialize, serde::Deserialize)]
#[error("{}", self.as_str())]
pub enum AuthError {
    /// Credentials are required but none were sent. Protocols that support it challenge the client.
    NoCredentials,
    /// No user has this name and password at this address.
    WrongCredentials,
    /// The endpoint refused the request.
    Denied,
    /// The credentials are valid but lack the permission.
    Forbidden,
    /// The token is not a JWT, or is not signed by a known key.
    InvalidToken,
    /// The issuer publishes the token's key in a form or size that is not supported.
    UnusableKey,
    /// The token is signed with an algorithm that is not supported.
    UnsupportedAlgorithm,
    /// The current time is outside the token's `nbf` and `exp`.
    ExpiredToken,
    /// The token has the wrong issuer or audience.
    ForeignToken,
    /// The token lacks the permissions claim.
    NoPermissionsClaim,
    /// The session's grant is no longer valid.
    SessionOver,
    /// See [`AuthConfig::is_api_explicit`](weft_config::auth::AuthConfig::is_api_explicit).
    ApiClosed,
    /// Too many attempts have failed, so this one was not checked.
    Throttled,
    /// Too many clients are waiting for a decision.
    Busy,
    /// The endpoint or the JWKS server gave no usable response in time.
    Unavailable,
    /// This edge cannot check the credentials itself, and reaches no core node.
    NeedsUplink,
    /// The token is that of no current link.
    LinkOver,
    /// The token lacks the permission, but has one that cannot be parsed.
    MalformedPermission,
}

impl AuthError {
    /// Whether the same request may succeed later.
    pub const fn is_temporary(self) -> bool {
        matches!(self, Self::Throttled | Self::Busy | Self::Unavailable | Self::NeedsUplink)
    }

    /// A message with the cause and the fix.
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
            Self::MalformedPermission => "no permission, and one in the token is malformed: the server's log says why",
            Self::SessionOver => "the session has ended or its permission was revoked: open the stream again",
            Self::LinkOver => "the link has expired or was revoked: ask for a new one",
            Self::ApiClosed => "the API is closed to other hosts: write `api: yes` in the node's configuration",
            Self::Throttled => "too many failed attempts: wait a moment, then try again",
            Self::Busy => "too many clients are waiting for authentication: try again later",
            Self::Unavailable => "the authentication server does not answer: try again later",
            Self::NeedsUplink => "this edge needs its uplink to check this login: try again later",
        }
    }
}
