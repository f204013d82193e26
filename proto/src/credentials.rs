//! Parses client credentials from an HTTP `Authorization` header or a URL query.

use core::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::query::query_value;

/// A plaintext password or token.
#[derive(Clone, PartialEq, Eq)]
pub enum ClientCredentials {
    /// A user name and a password. One of them may be empty.
    Password {
        /// The user name.
        user: String,
        /// The password.
        password: String,
    },
    /// A token; never empty.
    Token(String),
}

impl ClientCredentials {
    /// Parses `Basic` (RFC 7617), `Bearer TOKEN` (RFC 6750), and MediaMTX's `Bearer USER:PASSWORD`. The last is for
    /// clients such as OBS that only have a token field.
    pub fn from_header(header: &str) -> Option<Self> {
        let (scheme, rest) = header.trim().split_once(' ')?;
        let rest = rest.trim_start();
        let pair =
            |text: &str| text.split_once(':').and_then(|(user, password)| Self::password(user.into(), password.into()));
        if scheme.eq_ignore_ascii_case("basic") {
            // Python's `requests` and older Java clients write Latin-1.
            let latin1 = |bytes: &[u8]| bytes.iter().copied().map(char::from).collect();
            pair(&String::from_utf8(STANDARD.decode(rest).ok()?).unwrap_or_else(|error| latin1(error.as_bytes())))
        } else if scheme.eq_ignore_ascii_case("bearer") {
            pair(rest).or_else(|| Some(Self::Token(rest.to_owned())))
        } else {
            None
        }
    }

    /// Reads `user` and `pass`, or else a [token](query_token).
    pub fn from_query(query: &str) -> Option<Self> {
        let value = |name| query_value(query, name).unwrap_or_default();
        Self::password(value("user"), value("pass")).or_else(|| query_token(query).map(Self::Token))
    }

    fn password(user: String, password: String) -> Option<Self> {
        (!user.is_empty() || !password.is_empty()).then_some(Self::Password { user, password })
    }
}

impl fmt::Debug for ClientCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Password { user, .. } => write!(f, "Password({user:?}, <redacted>)"),
            Self::Token(_) => f.write_str("Token(<redacted>)"),
        }
    }
}

/// The value of `token` or `jwt`.
pub fn query_token(query: &str) -> Option<String> {
    ["token", "jwt"].into_iter().filter_map(|name| query_value(query, name)).find(|token| !token.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn password(user: &str, password: &str) -> Option<ClientCredentials> {
        Some(ClientCredentials::Password { user: user.into(), password: password.into() })
    }

    fn token(token: &str) -> Option<ClientCredentials> {
        Some(ClientCredentials::Token(token.into()))
    }

    #[test]
    fn parses_authorization_headers() {
        for (header, expected) in [
            ("Basic am9lOnBhOnNz", password("joe", "pa:ss")),
            ("Basic asO2OsOk", password("jö", "ä")),
            ("Basic avY65A==", password("jö", "ä")),
            ("bearer joe:pa:ss", password("joe", "pa:ss")),
            ("Bearer  abc.def", token("abc.def")),
        ] {
            assert_eq!(ClientCredentials::from_header(header), expected, "{header}");
        }
        for bad in ["Basic", "Basic !!!", "Basic am9l", "Basic Og==", "Bearer ", "Digest x", ""] {
            assert_eq!(ClientCredentials::from_header(bad), None, "{bad}");
        }
    }

    #[test]
    fn parses_query_credentials() {
        for (query, expected) in [
            ("a=b&user=joe&pass=p%26ss+w", password("joe", "p&ss w")),
            ("pass=abc", password("", "abc")),
            ("token=&jwt=abc", token("abc")),
            ("user=&pass=&superuser=joe", None),
        ] {
            assert_eq!(ClientCredentials::from_query(query), expected, "{query}");
        }
    }
}
