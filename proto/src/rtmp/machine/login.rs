//! Adobe challenge-response authentication. The server rejects a connection with a challenge, and the client reconnects
//! with the response appended to `app`. The scheme is undocumented; this matches Wowza and Adobe's server and clients.

use core::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use md5::{Digest as _, Md5};
use subtle::ConstantTimeEq as _;

use crate::query::parameter;

/// The parameter that identifies the scheme.
const NAME: &str = "authmod=adobe";

/// Maximum number of rejections during a login: one asks for the user name, the next for proof of the password.
pub const LOGIN_QUESTIONS: usize = 2;

/// Returns the parameters to append to the query of `app` and `tcUrl` when reconnecting.
///
/// `refusal` is the description in the server's rejection, and `nonce` must be unpredictable. Returns `None` if the
/// rejection has no challenge or the server has refused the previous response.
pub fn log_in(refusal: &str, user: &str, password: &str, nonce: &str) -> Option<String> {
    let (_, challenge) = refusal.split_once(NAME)?;
    let Some((_, challenge)) = challenge.split_once('?') else { return Some(format!("{NAME}&user={user}")) };
    let value = |name: &str| parameter(challenge.trim_end(), name);
    if value("reason") != Some("needauth") {
        return None;
    }
    let secret = digest([user, value("salt").unwrap_or_default(), password]);
    let opaque = value("opaque").filter(|opaque| !opaque.is_empty());
    let response = digest([&secret, opaque.or_else(|| value("challenge")).unwrap_or_default(), nonce]);
    let opaque = opaque.map(|opaque| format!("&opaque={opaque}")).unwrap_or_default();
    Some(format!("{NAME}&user={user}&challenge={nonce}&response={response}{opaque}"))
}

/// The login stage that a client has reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdobeLogin {
    /// The client's URL requests a challenge.
    Offer,
    /// The client sent its user name.
    Name(String),
    /// The client responded to the challenge.
    Response(AdobeResponse),
}

/// A client's proof that it knows the password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdobeResponse {
    /// The user name.
    pub user: String,
    /// The server nonce that the client is responding to.
    pub nonce: String,
    client_nonce: String,
    response: String,
}

/// A server challenge. Its `Display` output is the description of the rejection.
#[derive(Clone, Copy, Debug)]
pub enum AdobeChallenge<'a> {
    /// Asks for the user name.
    Name,
    /// Asks for proof of the password.
    Proof {
        /// The user name as the client sent it.
        user: &'a str,
        /// Serves as salt, challenge and opaque value.
        nonce: &'a str,
    },
}

impl AdobeLogin {
    /// Splits the login parameters off `app` or `tcUrl`. Clients append them with `?` even after an existing query.
    pub fn split(text: &str) -> (&str, Option<Self>) {
        let Some((before, after)) = text.split_once(NAME) else { return (text, None) };
        // The Base64 values are not percent-encoded.
        let value = |name| parameter(after, name).map(str::to_owned);
        let login = match (value("user"), value("response")) {
            (None, _) => Self::Offer,
            (Some(user), None) => Self::Name(user),
            (Some(user), Some(response)) => {
                let [nonce, client_nonce] = ["opaque", "challenge"].map(|name| value(name).unwrap_or_default());
                Self::Response(AdobeResponse { user, nonce, client_nonce, response })
            }
        };
        (before.trim_end_matches(['?', '&']), Some(login))
    }

    /// Returns the user name, or an empty string if the client has not sent it yet.
    pub fn user(&self) -> &str {
        match self {
            Self::Offer => "",
            Self::Name(user) | Self::Response(AdobeResponse { user, .. }) => user,
        }
    }
}

impl AdobeResponse {
    /// Whether the response was computed from `password`. The caller must check that the nonce is fresh.
    pub fn verify(&self, password: &str) -> bool {
        let expected = digest([&digest([&self.user, &self.nonce, password]), &self.nonce, &self.client_nonce]);
        expected.as_bytes().ct_eq(self.response.as_bytes()).into()
    }

    /// Returns the parameters as [`AdobeLogin::split`] reads them.
    pub fn to_query(&self) -> String {
        let Self { user, nonce, client_nonce, response } = self;
        format!("{NAME}&user={user}&challenge={client_nonce}&response={response}&opaque={nonce}")
    }
}

impl fmt::Display for AdobeChallenge<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[ AccessManager.Reject ] : ")?;
        match self {
            Self::Name => write!(f, "[ code=403 need auth; {NAME} ] : "),
            Self::Proof { user, nonce } => {
                write!(f, "[ {NAME} ] : ?reason=needauth&user={user}&salt={nonce}&challenge={nonce}&opaque={nonce}")
            }
        }
    }
}

fn digest(parts: [&str; 3]) -> String {
    BASE64.encode(Md5::digest(parts.concat()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(refusal: &str) -> Option<String> {
        log_in(refusal, "me", "secret", "n0nce")
    }

    #[test]
    fn client_sends_user_then_response() {
        let needs_user = "[ AccessManager.Reject ] : [ code=403 need auth; authmod=adobe ] : ";
        assert_eq!(answer(needs_user).as_deref(), Some("authmod=adobe&user=me"));
        let proof =
            "[ AccessManager.Reject ] : [ authmod=adobe ] : ?reason=needauth&user=me&salt=c2FsdA==&challenge=Y2hhbA==";
        assert_eq!(
            answer(proof).as_deref(),
            Some("authmod=adobe&user=me&challenge=n0nce&response=xgTig3vXSpUwqNUbGYd4tA==")
        );
        assert_eq!(
            answer(&format!("{proof}&opaque=b3Bh")).as_deref(),
            Some("authmod=adobe&user=me&challenge=n0nce&response=rnUsRdGp0dz0Sjox23miNQ==&opaque=b3Bh")
        );
    }

    #[test]
    fn server_verifies_client_response() {
        let app = |challenge: AdobeChallenge<'_>| format!("live?a=b?{}", answer(&challenge.to_string()).unwrap());
        assert_eq!(AdobeLogin::split(&app(AdobeChallenge::Name)), ("live?a=b", Some(AdobeLogin::Name("me".into()))));
        let (_, login) = AdobeLogin::split(&app(AdobeChallenge::Proof { user: "me", nonce: "abc" }));
        let Some(AdobeLogin::Response(response)) = login else { panic!("{login:?}") };
        assert!(response.nonce == "abc" && response.verify("secret") && !response.verify("other"));
    }

    #[test]
    fn no_response_without_challenge() {
        assert_eq!(answer("authmod=adobe ?reason=authfailed"), None);
        assert_eq!(answer("no such application"), None);
    }
}
