//! A user name or password as stored in the configuration.

use std::fmt;
use std::sync::Arc;

use argon2::{Algorithm, Argon2, Params, PasswordHash, PasswordHasher as _};
use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::keys::edge_profile::{AT_CORE, REHASHED};
use crate::limits::{ARGON2_KIB_MAX, ARGON2_PASSES_MAX};

/// A secret in plaintext, or hashed as in MediaMTX.
#[derive(Clone, PartialEq, Eq)]
pub enum StoredSecret {
    /// The text and its SHA-256, which can be compared without revealing the text's length.
    Plain(String, [u8; 32]),
    /// `sha256:` and base64.
    Sha256([u8; 32]),
    /// `argon2:` and a PHC string.
    Argon2(Arc<str>),
    /// On an edge: the PHC string of the password's SHA-256.
    Argon2OfSha256(Arc<str>),
    /// On an edge: only the core nodes can check it.
    AtCore,
}

impl StoredSecret {
    /// Returns the value of `pass` that stores a password as a salted hash. Blocks for some tens of milliseconds.
    pub fn hashed(password: &str, salt: uuid::Uuid) -> Option<String> {
        let hash = Argon2::default().hash_password_with_salt(password.as_bytes(), salt.as_bytes());
        Some(format!("argon2:{}", hash.ok()?))
    }

    /// Errors never include the text.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if text.starts_with(AT_CORE) {
            return Ok(Self::AtCore);
        }
        if let Some(Ok(Self::Argon2(hash))) = text.strip_prefix(REHASHED).map(Self::parse) {
            return Ok(Self::Argon2OfSha256(hash));
        }
        if let Some(encoded) = text.strip_prefix("sha256:") {
            let hash = STANDARD.decode(encoded).ok().and_then(|hash| hash.try_into().ok());
            let hint = "`sha256:` expects base64, as `openssl dgst -binary -sha256 | openssl base64` prints it";
            return hash.map(Self::Sha256).ok_or_else(|| hint.into());
        }
        let Some(encoded) = text.strip_prefix("argon2:") else {
            return Ok(Self::Plain(text.to_owned(), Self::sha256(text)));
        };
        let is_complete = |hash: &PasswordHash| hash.hash.is_some() && Algorithm::new(hash.algorithm.as_str()).is_ok();
        let cost = PasswordHash::new(encoded).ok().filter(is_complete).and_then(|hash| Params::try_from(&hash).ok());
        let cost = cost.ok_or("`argon2:` expects a hash like `$argon2id$v=19$m=…`; in Compose files, write `$$`")?;
        if cost.m_cost() > ARGON2_KIB_MAX || cost.t_cost() > ARGON2_PASSES_MAX {
            return Err(format!("an argon2 hash may cost at most m={ARGON2_KIB_MAX},t={ARGON2_PASSES_MAX}"));
        }
        Ok(Self::Argon2(encoded.into()))
    }

    /// The text, if it is not hashed.
    pub fn plain(&self) -> Option<&str> {
        if let Self::Plain(text, _) = self { Some(text) } else { None }
    }

    /// The SHA-256 of a string.
    pub fn sha256(text: &str) -> [u8; 32] {
        let mut hash = [0; 32];
        hash.copy_from_slice(digest(&SHA256, text.as_bytes()).as_ref());
        hash
    }
}

impl fmt::Debug for StoredSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<redacted>")
    }
}
