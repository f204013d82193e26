//! Builds and answers `WWW-Authenticate` challenges.

use super::parameters::AuthParams;
use super::{Algorithm, Credentials, Digest, Qop, escape};
use crate::rtsp::Method;

/// Builds a Basic challenge for `WWW-Authenticate`.
pub fn basic_challenge(realm: &str) -> String {
    format!("Basic realm=\"{}\"", escape(realm))
}

/// Builds a Digest challenge. It omits `qop`, because many players and cameras only support RFC 2069.
pub fn digest_challenge(realm: &str, nonce: &str, algorithm: Algorithm) -> String {
    let (realm, nonce) = (escape(realm), escape(nonce));
    match algorithm {
        // MD5 is the default, and old players reject the `algorithm` parameter.
        Algorithm::Md5 => format!("Digest realm=\"{realm}\", nonce=\"{nonce}\""),
        Algorithm::Sha256 => format!("Digest realm=\"{realm}\", nonce=\"{nonce}\", algorithm=SHA-256"),
    }
}

/// A challenge received from a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Challenge {
    /// Basic authentication.
    Basic,
    /// Digest authentication.
    Digest {
        /// The realm.
        realm: String,
        /// The server's nonce.
        nonce: String,
        /// The hash algorithm.
        algorithm: Algorithm,
        /// Whether the server offers `qop=auth`.
        qop: bool,
    },
}

impl Challenge {
    /// Picks the strongest of several `WWW-Authenticate` values: SHA-256, then MD5, then Basic.
    pub fn choose<'a>(values: impl IntoIterator<Item = &'a str>) -> Option<Self> {
        values.into_iter().filter_map(Self::parse).max_by_key(|challenge| match challenge {
            Self::Basic => 0,
            Self::Digest { algorithm: Algorithm::Md5, .. } => 1,
            Self::Digest { algorithm: Algorithm::Sha256, .. } => 2,
        })
    }

    /// Parses one `WWW-Authenticate` value.
    pub fn parse(value: &str) -> Option<Self> {
        let (scheme, rest) = value.trim().split_once(char::is_whitespace).unwrap_or((value.trim(), ""));
        if scheme.eq_ignore_ascii_case("Basic") {
            return Some(Self::Basic);
        }
        if !scheme.eq_ignore_ascii_case("Digest") {
            return None;
        }
        let parameters = AuthParams::parse(rest);
        let qop_options = parameters.get("qop").unwrap_or_default();
        Some(Self::Digest {
            realm: parameters.get("realm")?.to_owned(),
            nonce: parameters.get("nonce")?.to_owned(),
            algorithm: Algorithm::from_name(parameters.get("algorithm"))?,
            qop: qop_options.split(',').any(|qop| qop.trim().eq_ignore_ascii_case("auth")),
        })
    }

    /// Builds credentials for this challenge. `client_nonce` is a random string, and `count` is the nonce count.
    pub fn answer(
        &self,
        method: &Method,
        uri: &str,
        user: &str,
        password: &str,
        (client_nonce, count): (&str, u32),
    ) -> Credentials {
        match self {
            Self::Basic => Credentials::Basic { user: user.to_owned(), password: password.to_owned() },
            Self::Digest { realm, nonce, algorithm, qop } => {
                let qop = qop.then(|| Qop { client_nonce: client_nonce.to_owned(), count: format!("{count:08x}") });
                let mut digest = Digest {
                    user: user.to_owned(),
                    realm: realm.clone(),
                    nonce: nonce.clone(),
                    uri: uri.to_owned(),
                    algorithm: *algorithm,
                    qop,
                    response: String::new(),
                };
                digest.response = digest.expected(method, user, password, realm, nonce);
                Credentials::Digest(digest)
            }
        }
    }
}
