//! Stateless session tokens, which viewers send with every request. A token holds a session id and a MAC that proves
//! that this node, or one with the same key, issued it for the path.
//!
//! A token has an expiry time and is valid from any address, because phones switch between Wi-Fi and mobile networks.
//!
//! If the viewer needed credentials, its [`Grant`] follows after a dot, encrypted to prevent offline password guessing.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use arc_swap::ArcSwapOption;
use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::hmac::{HMAC_SHA256, Key, sign};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use tokio::sync::Notify;
use tokio::time::timeout;
use uuid::Uuid;

use crate::auth::{Grant, constant_time_eq};

/// Length of the truncated MAC. 128 bits are infeasible to guess.
const MAC_BYTES: usize = 16;

/// Length of a session id.
const ID_BYTES: usize = 16;

/// Length of the expiry time, in seconds since the Unix epoch.
const EXPIRY_BYTES: usize = 4;

/// Lifetime of a token. Active viewers get a new one before it expires.
pub const TOKEN_LIFETIME: Duration = Duration::from_secs(24 * 3600);

/// Issues and verifies tokens with the cluster's shared key, or with a node-local key until the shared one is known.
pub struct TokenSigner {
    own: Key,
    shared: ArcSwapOption<Key>,
    /// Notified when the shared key is set.
    changed: Notify,
    /// A wait for the shared key has already timed out.
    is_late: AtomicBool,
}

/// The viewer that a token was issued to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenSubject {
    /// The session.
    pub id: Uuid,
    /// The authenticated user, or empty if anonymous.
    pub user: String,
    /// The encrypted grant; see [`TokenSigner::seal`].
    pub sealed_grant: String,
}

/// The contents of a verified token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenClaims {
    /// The session and user that the token was issued for.
    pub subject: TokenSubject,
    /// The token has expired and is only accepted for a session that is still active.
    pub is_expired: bool,
    /// The token should be renewed.
    pub needs_renewal: bool,
}

/// How long viewers wait for the shared key. Given a quorum, it is available shortly after the node starts.
const SHARED_KEY_TIMEOUT: Duration = Duration::from_secs(2);

impl std::fmt::Debug for TokenSigner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TokenSigner(<redacted>)")
    }
}

impl Default for TokenSigner {
    /// Creates a signer with a random node-local key.
    fn default() -> Self {
        Self::new(&super::token_key::random())
    }
}

impl TokenSigner {
    fn new(key: &[u8; 32]) -> Self {
        Self {
            own: Key::new(HMAC_SHA256, key),
            shared: ArcSwapOption::empty(),
            changed: Notify::new(),
            is_late: AtomicBool::new(false),
        }
    }

    /// Switches to the cluster's shared key for new tokens. Tokens of an earlier shared key become invalid.
    pub(super) fn share(&self, key: &[u8; 32]) {
        self.shared.store(Some(Arc::new(Key::new(HMAC_SHA256, key))));
        self.changed.notify_waiters();
    }

    /// Waits for the shared key. If that times out, new tokens are only valid on this node.
    pub async fn ready(&self) {
        let changed = self.changed.notified();
        if self.shared.load().is_none()
            && !self.is_late.load(Ordering::Relaxed)
            && timeout(SHARED_KEY_TIMEOUT, changed).await.is_err()
        {
            self.is_late.store(true, Ordering::Relaxed);
        }
    }

    /// Issues a token for a path.
    pub fn token(&self, subject: &TokenSubject, path: &str, now: SystemTime) -> String {
        let shared = self.shared.load();
        let (key, path) = (shared.as_deref().unwrap_or(&self.own), &*scope(path, &subject.sealed_grant));
        let expiry = seconds(now).saturating_add(TOKEN_LIFETIME.as_secs() as u32);
        let signed = signed_token(key, subject, expiry, path);
        if subject.sealed_grant.is_empty() { signed } else { format!("{signed}.{}", subject.sealed_grant) }
    }

    /// Encrypts a grant for one session. Anonymous viewers get an empty string.
    pub fn seal(&self, id: Uuid, grant: &Grant) -> String {
        let sealed = || {
            let (key, mut bytes) =
                (sealing_key(self.shared.load().as_deref().unwrap_or(&self.own), id)?, serde_json::to_vec(grant).ok()?);
            let nonce = key.seal_in_place_append_tag(Aad::empty(), &mut bytes).ok()?;
            Some(URL_SAFE_NO_PAD.encode([&nonce.as_ref()[..], &bytes].concat()))
        };
        if matches!(grant, Grant::Anonymous) { String::new() } else { sealed().unwrap_or_default() }
    }

    /// The grant, if it was sealed for this session.
    pub fn unseal(&self, subject: &TokenSubject) -> Option<Grant> {
        if subject.sealed_grant.is_empty() {
            return Some(Grant::Anonymous);
        }
        let bytes = URL_SAFE_NO_PAD.decode(&subject.sealed_grant).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk::<NONCE_LEN>()?;
        let shared = self.shared.load();
        shared.as_deref().into_iter().chain([&self.own]).find_map(|key| {
            let (key, mut bytes) = (sealing_key(key, subject.id)?, sealed.to_vec());
            serde_json::from_slice(key.open_in_place(Nonce::from(nonce), Aad::empty(), &mut bytes).ok()?).ok()
        })
    }

    /// Signs a value that the client of a session must send back unchanged.
    pub fn sign(&self, id: Uuid, value: &str) -> String {
        signature(self.shared.load().as_deref().unwrap_or(&self.own), id, value)
    }

    /// Whether [`Self::sign`] returned `shown` for this session and value.
    pub fn is_signed(&self, id: Uuid, value: &str, shown: &str) -> bool {
        let is_by = |key| constant_time_eq(signature(key, id, value).as_bytes(), shown.as_bytes());
        let shared = self.shared.load();
        shared.as_deref().is_some_and(is_by) || is_by(&self.own)
    }

    /// Verifies a token for this path, and returns its claims.
    pub fn check(&self, token: &str, path: &str, now: SystemTime) -> Option<TokenClaims> {
        let (token, sealed) = token.split_once('.').unwrap_or((token, ""));
        let (bytes, sealed_grant, path) = (from_hex(token)?, sealed.to_owned(), &*scope(path, sealed));
        let id = Uuid::from_bytes(*bytes.first_chunk()?);
        let payload = bytes.get(ID_BYTES..bytes.len().checked_sub(MAC_BYTES)?)?;
        let (expiry, user) = payload.split_first_chunk::<EXPIRY_BYTES>()?;
        let expiry = u32::from_be_bytes(*expiry);
        let subject = TokenSubject { id, user: String::from_utf8(user.to_vec()).ok()?, sealed_grant };

        let is_by = |key| constant_time_eq(signed_token(key, &subject, expiry, path).as_bytes(), token.as_bytes());
        let shared = self.shared.load();
        let is_valid = shared.as_deref().is_some_and(is_by) || is_by(&self.own);

        let left = expiry.saturating_sub(seconds(now));
        let needs_renewal = u64::from(left) < TOKEN_LIFETIME.as_secs() / 2;
        is_valid.then_some(TokenClaims { is_expired: left == 0, needs_renewal, subject })
    }
}

/// Combines the path and the grant for signing. The result is unambiguous because paths cannot contain spaces.
fn scope<'a>(path: &'a str, sealed_grant: &str) -> Cow<'a, str> {
    if sealed_grant.is_empty() { path.into() } else { format!("{path} {sealed_grant}").into() }
}

/// Builds a token from the id, the expiry time, the user and the MAC.
fn signed_token(key: &Key, subject: &TokenSubject, expiry: u32, path: &str) -> String {
    /// The domain separator keeps it apart from signatures and from the sealing key.
    const MARK: &[u8] = b"\0roaming\0";
    let (id, expiry, user) = (subject.id.as_bytes(), expiry.to_be_bytes(), subject.user.as_bytes());
    let length = (user.len() as u32).to_be_bytes();
    let proof = proof(key, &[id, MARK, &expiry, &length, user, path.as_bytes()]);
    hex(&[id, &expiry, user, &proof])
}

/// The domain separator keeps it apart from tokens and from the sealing key.
fn signature(key: &Key, id: Uuid, value: &str) -> String {
    URL_SAFE_NO_PAD.encode(proof(key, &[id.as_bytes(), b"\0value\0", value.as_bytes()]))
}

/// Derives a per-session key, so that a grant cannot be moved to another session.
fn sealing_key(key: &Key, id: Uuid) -> Option<RandomizedNonceKey> {
    RandomizedNonceKey::new(&AES_256_GCM, sign(key, &[id.as_bytes(), &b"\0grant\0"[..]].concat()).as_ref()).ok()
}

fn proof(key: &Key, message: &[&[u8]]) -> [u8; MAC_BYTES] {
    let mut proof = [0; MAC_BYTES];
    proof.copy_from_slice(&sign(key, &message.concat()).as_ref()[..MAC_BYTES]);
    proof
}

fn hex(parts: &[&[u8]]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let bytes = parts.iter().copied().flatten();
    bytes.flat_map(|byte| [byte >> 4, byte & 15]).map(|digit| char::from(DIGITS[usize::from(digit)])).collect()
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digit = |byte: u8| char::from(byte).to_digit(16).map(|digit| digit as u8);
    let pairs = text.as_bytes().chunks(2);
    pairs.map(|pair| Some(digit(pair[0])? << 4 | digit(*pair.get(1)?)?)).collect()
}

/// Seconds since the Unix epoch. 32 bits last until 2106.
fn seconds(at: SystemTime) -> u32 {
    at.duration_since(UNIX_EPOCH).map_or(0, |since| u32::try_from(since.as_secs()).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: SystemTime = UNIX_EPOCH;

    fn subject(user: &str) -> TokenSubject {
        TokenSubject { id: Uuid::from_u128(1), user: user.into(), sealed_grant: String::new() }
    }

    #[test]
    fn token_is_bound_to_key_and_path() {
        let signer = TokenSigner::new(&[7; 32]);
        let id = |token: &str, path| signer.check(token, path, NOW).map(|claims| claims.subject.id);
        let token = signer.token(&subject(""), "cam", NOW);
        assert_eq!(id(&token, "cam"), Some(Uuid::from_u128(1)));
        assert_eq!(id(&token, "cam/b"), None);
        assert_eq!(TokenSigner::new(&[8; 32]).check(&token, "cam", NOW), None);
        for bad in ["", "x", &token[..63], &token[..64], &format!("{token}0"), &token.to_uppercase(), &"ä".repeat(32)]
        {
            assert_eq!(id(bad, "cam"), None, "{bad}");
        }
    }

    /// During an upgrade, nodes of both releases check each other's tokens.
    #[test]
    fn token_format_is_stable() {
        let token = TokenSigner::new(&[7; 32]).token(&subject("anna"), "cam", NOW);
        assert_eq!(token, "0000000000000000000000000000000100015180616e6e610c7dc720503655861536c92ff77a95fe");
    }

    #[test]
    fn token_lasts_one_day() {
        let signer = TokenSigner::new(&[7; 32]);
        for user in ["", "anna", "Jürgen"] {
            let token = signer.token(&subject(user), "cam", NOW);
            let claims = |hours: u64| signer.check(&token, "cam", NOW + Duration::from_secs(hours * 3600)).unwrap();
            assert_eq!(claims(1), TokenClaims { subject: subject(user), is_expired: false, needs_renewal: false });
            assert_eq!(
                (claims(13).is_expired, claims(13).needs_renewal),
                (false, true),
                "due for renewal at half-life"
            );
            assert!(claims(24).is_expired);
            assert_eq!(signer.check(&token, "other", NOW), None);
            for at in 0..token.len() {
                let mut other = token.clone();
                other.replace_range(at..=at, if &token[at..=at] == "0" { "1" } else { "0" });
                assert_eq!(signer.check(&other, "cam", NOW), None, "{at}");
            }
        }
    }

    #[test]
    fn grant_is_bound_to_session() {
        let signer = TokenSigner::new(&[7; 32]);
        let sealed_grant = signer.seal(subject("").id, &Grant::User(5));
        let token = signer.token(&TokenSubject { sealed_grant, ..subject("") }, "cam", NOW);
        let shown = signer.check(&token, "cam", NOW).unwrap().subject;
        assert!(matches!(signer.unseal(&shown), Some(Grant::User(5))));
        assert!(TokenSigner::new(&[8; 32]).unseal(&shown).is_none());
        assert!(signer.unseal(&TokenSubject { id: Uuid::from_u128(2), ..shown }).is_none());
        for other in [format!("{token}A"), token.split('.').next().unwrap().to_owned()] {
            assert_eq!(signer.check(&other, "cam", NOW), None);
        }
    }

    #[test]
    fn shared_key_works_across_nodes() {
        let (a, b) = (TokenSigner::new(&[1; 32]), TokenSigner::new(&[2; 32]));
        let subject = subject("");
        let before = a.token(&subject, "cam", NOW);
        assert_eq!(b.check(&before, "cam", NOW), None);
        a.share(&[3; 32]);
        b.share(&[3; 32]);
        assert!(b.check(&a.token(&subject, "cam", NOW), "cam", NOW).is_some());
        assert!(a.check(&before, "cam", NOW).is_some(), "earlier tokens stay valid");
        assert_eq!(b.check(&before, "cam", NOW), None);
    }
}
