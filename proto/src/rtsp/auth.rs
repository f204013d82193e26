//! Basic and Digest authentication for clients and servers (RFC 7617, RFC 2617, RFC 7616).
//!
//! The caller supplies the nonces. A server nonce is valid for one connection, so a captured response cannot be
//! replayed on another. Secrets are compared in constant time and never printed.

mod challenge;
mod parameters;

use core::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use md5::{Digest as _, Md5};
use sha2::Sha256;
use subtle::ConstantTimeEq;

use super::Method;
use parameters::AuthParams;

pub use challenge::{Challenge, basic_challenge, digest_challenge};

/// The contents of an `Authorization` header.
#[derive(Clone, PartialEq, Eq)]
pub enum Credentials {
    /// A cleartext user name and password.
    Basic {
        /// The user name.
        user: String,
        /// The password.
        password: String,
    },
    /// A response to a Digest challenge.
    Digest(Digest),
}

/// Digest credentials (RFC 7616 section 3.4).
#[derive(Clone, PartialEq, Eq)]
pub struct Digest {
    /// The user name.
    pub user: String,
    /// The realm from the challenge.
    pub realm: String,
    /// The nonce from the challenge.
    pub nonce: String,
    /// The URI covered by the digest. It is not checked, because players send either the stream URI or the track URI.
    pub uri: String,
    /// The hash algorithm.
    pub algorithm: Algorithm,
    /// The client nonce and nonce count, if the client uses `qop=auth`.
    pub qop: Option<Qop>,
    /// The digest in hexadecimal.
    pub response: String,
}

/// The additional Digest parameters for `qop=auth`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Qop {
    /// A random string chosen by the client.
    pub client_nonce: String,
    /// The number of times the nonce has been used, in hexadecimal.
    pub count: String,
}

/// A Digest hash algorithm.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Algorithm {
    /// MD5, which every client supports.
    #[default]
    Md5,
    /// SHA-256 (RFC 7616).
    Sha256,
}

impl Credentials {
    /// Parses an `Authorization` header. Returns `None` for other schemes and for incomplete credentials.
    pub fn parse(header: &str) -> Option<Self> {
        let (scheme, rest) = header.trim().split_once(char::is_whitespace)?;
        if scheme.eq_ignore_ascii_case("Basic") {
            let decoded = String::from_utf8(BASE64.decode(rest.trim()).ok()?).ok()?;
            let (user, password) = decoded.split_once(':')?;
            return Some(Self::Basic { user: user.to_owned(), password: password.to_owned() });
        }
        scheme.eq_ignore_ascii_case("Digest").then(|| Digest::parse(rest)).flatten().map(Self::Digest)
    }

    /// Returns the user name.
    pub fn user(&self) -> &str {
        match self {
            Self::Basic { user, .. } => user,
            Self::Digest(digest) => &digest.user,
        }
    }

    /// Formats the credentials as a header value.
    pub fn to_header(&self) -> String {
        match self {
            Self::Basic { user, password } => format!("Basic {}", BASE64.encode(format!("{user}:{password}"))),
            Self::Digest(digest) => digest.to_header(),
        }
    }
}

impl Digest {
    /// Checks the digest against the given user, password, realm and nonce.
    pub fn verify(&self, method: &Method, user: &str, password: &str, realm: &str, nonce: &str) -> bool {
        let wanted = self.expected(method, user, password, realm, nonce);
        let given = self.response.to_ascii_lowercase();
        let same = wanted.as_bytes().ct_eq(given.as_bytes()) & self.nonce.as_bytes().ct_eq(nonce.as_bytes());
        same.into() && self.realm == realm && self.user == user
    }

    /// Computes the digest (RFC 7616 section 3.4.1, or RFC 2617 section 3.2.2.1 without `qop`).
    fn expected(&self, method: &Method, user: &str, password: &str, realm: &str, nonce: &str) -> String {
        let hash = |text: String| self.algorithm.hash(&text);
        let secret = hash(format!("{user}:{realm}:{password}"));
        let request = hash(format!("{}:{}", method.name(), self.uri));
        match &self.qop {
            None => hash(format!("{secret}:{nonce}:{request}")),
            Some(Qop { client_nonce, count }) => {
                hash(format!("{secret}:{nonce}:{count}:{client_nonce}:auth:{request}"))
            }
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let parameters = AuthParams::parse(text);
        let get = |name| parameters.get(name).map(str::to_owned);
        let qop = match parameters.get("qop") {
            None | Some("") => None,
            Some(qop) if qop.eq_ignore_ascii_case("auth") => {
                Some(Qop { client_nonce: get("cnonce")?, count: get("nc")? })
            }
            Some(_) => return None,
        };
        Some(Self {
            user: get("username")?,
            realm: get("realm")?,
            nonce: get("nonce")?,
            uri: get("uri")?,
            algorithm: Algorithm::from_name(parameters.get("algorithm"))?,
            qop,
            response: get("response")?,
        })
    }

    fn to_header(&self) -> String {
        let Self { user, realm, nonce, uri, algorithm, qop, response } = self;
        let mut out = format!("Digest username=\"{}\", realm=\"{}\"", escape(user), escape(realm));
        out += &format!(", nonce=\"{}\", uri=\"{}\", response=\"{response}\"", escape(nonce), escape(uri));
        // Old cameras reject an `algorithm` parameter that was not in their challenge.
        if *algorithm != Algorithm::Md5 {
            out += &format!(", algorithm={}", algorithm.name());
        }
        if let Some(Qop { client_nonce, count }) = qop {
            out += &format!(", qop=auth, nc={count}, cnonce=\"{}\"", escape(client_nonce));
        }
        out
    }
}

impl Algorithm {
    /// The name on the wire.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Md5 => "MD5",
            Self::Sha256 => "SHA-256",
        }
    }

    fn from_name(name: Option<&str>) -> Option<Self> {
        match name {
            None | Some("") => Some(Self::Md5),
            Some(name) => [Self::Md5, Self::Sha256].into_iter().find(|known| known.name().eq_ignore_ascii_case(name)),
        }
    }

    fn hash(self, text: &str) -> String {
        match self {
            Self::Md5 => hex(&Md5::digest(text)),
            Self::Sha256 => hex(&Sha256::digest(text)),
        }
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Basic { user, .. } => {
                f.debug_struct("Basic").field("user", user).field("password", &"<redacted>").finish()
            }
            Self::Digest(digest) => digest.fmt(f),
        }
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Digest").field("user", &self.user).field("uri", &self.uri).finish_non_exhaustive()
    }
}

fn hex(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]).map(|digit| DIGITS[usize::from(digit)] as char).collect()
}

/// Escapes text for use in a quoted string (RFC 7230 section 3.2.6).
fn escape(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"")
}

#[cfg(test)]
mod tests;
