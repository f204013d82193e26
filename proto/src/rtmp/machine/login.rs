//! Adobe's way to ask a client who it is: a connection is refused with a question, and the next one has the answer behind
//! its `app`. Adobe never described it; this is what Wowza, Adobe's server and their clients say to each other.

use core::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use md5::{Digest as _, Md5};
use subtle::ConstantTimeEq as _;

use crate::query::parameter;

/// How it calls itself.
const NAME: &str = "authmod=adobe";

/// Refusals that may come before a client is let in: it is to say who it is, then to prove it.
pub const LOGIN_QUESTIONS: usize = 2;

/// What to add to the query of `app` and `tcUrl` when connecting again. `refusal` is the server's sentence, `nonce` a
/// word that nobody could guess. `None`: it asks nothing, or has had its answer and did not like it.
pub fn log_in(refusal: &str, user: &str, password: &str, nonce: &str) -> Option<String> {
    let (_, question) = refusal.split_once(NAME)?;
    let Some((_, question)) = question.split_once('?') else { return Some(format!("{NAME}&user={user}")) };
    let value = |name: &str| parameter(question.trim_end(), name);
    if value("reason") != Some("needauth") {
        return None;
    }
    let secret = digest([user, value("salt").unwrap_or_default(), password]);
    let opaque = value("opaque").filter(|opaque| !opaque.is_empty());
    let response = digest([&secret, opaque.or_else(|| value("challenge")).unwrap_or_default(), nonce]);
    let opaque = opaque.map(|opaque| format!("&opaque={opaque}")).unwrap_or_default();
    Some(format!("{NAME}&user={user}&challenge={nonce}&response={response}{opaque}"))
}

/// How far a client has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdobeLogin {
    /// Its URL asks for a challenge.
    Offer,
    /// It says who it is.
    Name(String),
    /// It proves that.
    Response(AdobeResponse),
}

/// A client's proof of its password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdobeResponse {
    /// Its name.
    pub user: String,
    /// The server's nonce that it answers.
    pub nonce: String,
    client_nonce: String,
    response: String,
}

/// A server's question. It displays as the description of the refusal.
#[derive(Clone, Copy, Debug)]
pub enum AdobeChallenge<'a> {
    /// Say who you are.
    Name,
    /// Prove it.
    Proof {
        /// As the client wrote it.
        user: &'a str,
        /// Serves as salt, challenge and opaque value.
        nonce: &'a str,
    },
}

impl AdobeLogin {
    /// Takes the login off the end of `app` or `tcUrl`. Clients append it with `?` even where there is a query already.
    pub fn split(text: &str) -> (&str, Option<Self>) {
        let Some((before, after)) = text.split_once(NAME) else { return (text, None) };
        // Base64 stands here unescaped.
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

    /// The name; empty before the client has said it.
    pub fn user(&self) -> &str {
        match self {
            Self::Offer => "",
            Self::Name(user) | Self::Response(AdobeResponse { user, .. }) => user,
        }
    }
}

impl AdobeResponse {
    /// Whether it was made with this password. Whether the nonce is fresh is the caller's to check.
    pub fn verify(&self, password: &str) -> bool {
        let expected = digest([&digest([&self.user, &self.nonce, password]), &self.nonce, &self.client_nonce]);
        expected.as_bytes().ct_eq(self.response.as_bytes()).into()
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
    fn a_client_says_who_it_is_and_then_proves_it() {
        let who = "[ AccessManager.Reject ] : [ code=403 need auth; authmod=adobe ] : ";
        assert_eq!(answer(who).as_deref(), Some("authmod=adobe&user=me"));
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
    fn a_server_verifies_what_a_client_answers() {
        let app = |challenge: AdobeChallenge<'_>| format!("live?a=b?{}", answer(&challenge.to_string()).unwrap());
        assert_eq!(AdobeLogin::split(&app(AdobeChallenge::Name)), ("live?a=b", Some(AdobeLogin::Name("me".into()))));
        let (_, login) = AdobeLogin::split(&app(AdobeChallenge::Proof { user: "me", nonce: "abc" }));
        let Some(AdobeLogin::Response(response)) = login else { panic!("{login:?}") };
        assert!(response.nonce == "abc" && response.verify("secret") && !response.verify("other"));
    }

    #[test]
    fn who_is_not_asked_says_nothing() {
        assert_eq!(answer("authmod=adobe ?reason=authfailed"), None);
        assert_eq!(answer("no such application"), None);
    }
}
