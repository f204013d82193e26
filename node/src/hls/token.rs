//! What a viewer shows with each request: an id with a proof that this node, or one with the same key, gave it out for this path.
//! Nothing need be remembered to check it.
//!
//! A token says until when it is good, so that a viewer may come from another address, as phones do between Wi-Fi and mobile networks.
//! Nodes of the first release know only tokens without that, which are good for one address; these are made while there may be such nodes.
//!
//! A viewer that needed credentials has its [`Grant`] behind a dot. That is encrypted, because it would allow guessing the password offline.

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::hmac::{HMAC_SHA256, Key, sign};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use tokio::sync::Notify;
use tokio::time::timeout;
use uuid::Uuid;

use crate::auth::{Grant, same};

/// Bytes of the proof that are shown: 128 bits cannot be guessed.
const PROOF_BYTES: usize = 16;

/// Bytes of an id.
const ID_BYTES: usize = 16;

/// Bytes of the second, after 1970, at which a token is over.
const EXPIRY_BYTES: usize = 4;

/// How long a token is good where nobody watches by it. Who watches is given another one in time.
const GOOD_FOR: Duration = Duration::from_secs(24 * 3600);

/// Makes and checks tokens: under the key that all nodes share, and under one of this node's own until that is known.
pub(super) struct TokenSigner {
    own: Key,
    shared: OnceLock<Key>,
    /// Told when it is there.
    changed: Notify,
    /// It has been waited for once, in vain.
    is_late: AtomicBool,
    /// All nodes know tokens that are good for every address.
    roams: AtomicBool,
}

/// For whom a token is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TokenSubject {
    /// The session.
    pub(super) id: Uuid,
    /// Who logged in; empty for anybody.
    pub(super) user: String,
    /// Why it may watch, see [`TokenSigner::seal`].
    pub(super) sealed_grant: String,
}

/// What a token says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TokenClaims {
    pub(super) subject: TokenSubject,
    /// It is good only for who is still watching.
    pub(super) is_over: bool,
    /// It is time for another one.
    pub(super) is_old: bool,
}

/// How long viewers wait for the key that all nodes share. It is there a moment after a node's start, where a quorum is.
const SHARED_WITHIN: Duration = Duration::from_secs(2);

impl std::fmt::Debug for TokenSigner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TokenSigner(<redacted>)")
    }
}

impl TokenSigner {
    /// A signer with a key of this node's own.
    pub(super) fn new(key: &[u8; 32]) -> Self {
        Self {
            own: Key::new(HMAC_SHA256, key),
            shared: OnceLock::new(),
            changed: Notify::new(),
            is_late: AtomicBool::new(false),
            roams: AtomicBool::new(false),
        }
    }

    /// Tokens are made under the key of all nodes from now on.
    pub(super) fn share(&self, key: &[u8; 32]) {
        // The first one stays, in the whole cluster.
        let _ = self.shared.set(Key::new(HMAC_SHA256, key));
        self.changed.notify_waiters();
    }

    /// Tokens are good for every address from now on: all nodes know them.
    pub(super) fn roam(&self) {
        self.roams.store(true, Ordering::Relaxed);
    }

    /// Waits until tokens are good on all nodes. Where that takes too long they are good on this one.
    pub(super) async fn ready(&self) {
        let changed = self.changed.notified();
        if self.shared.get().is_none()
            && !self.is_late.load(Ordering::Relaxed)
            && timeout(SHARED_WITHIN, changed).await.is_err()
        {
            self.is_late.store(true, Ordering::Relaxed);
        }
    }

    /// A token for who asks from this address.
    pub(super) fn token(&self, subject: &TokenSubject, address: IpAddr, path: &str, now: SystemTime) -> String {
        let (key, path) = (self.shared.get().unwrap_or(&self.own), &*scope(path, &subject.sealed_grant));
        let signed = match self.roams.load(Ordering::Relaxed) {
            true => roaming(key, subject, seconds(now).saturating_add(GOOD_FOR.as_secs() as u32), path),
            false => bound(key, subject.id, address, path),
        };
        if subject.sealed_grant.is_empty() { signed } else { format!("{signed}.{}", subject.sealed_grant) }
    }

    /// A grant, encrypted for one session. Empty for anonymous viewers, whose tokens older nodes thus understand.
    pub(super) fn seal(&self, id: Uuid, grant: &Grant) -> String {
        let sealed = || {
            let (key, mut bytes) =
                (sealing_key(self.shared.get().unwrap_or(&self.own), id)?, serde_json::to_vec(grant).ok()?);
            let nonce = key.seal_in_place_append_tag(Aad::empty(), &mut bytes).ok()?;
            Some(URL_SAFE_NO_PAD.encode([&nonce.as_ref()[..], &bytes].concat()))
        };
        if matches!(grant, Grant::Anonymous) { String::new() } else { sealed().unwrap_or_default() }
    }

    /// The grant, if it was sealed for this session.
    pub(super) fn unseal(&self, subject: &TokenSubject) -> Option<Grant> {
        if subject.sealed_grant.is_empty() {
            return Some(Grant::Anonymous);
        }
        let bytes = URL_SAFE_NO_PAD.decode(&subject.sealed_grant).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk::<NONCE_LEN>()?;
        self.shared.get().into_iter().chain([&self.own]).find_map(|key| {
            let (key, mut bytes) = (sealing_key(key, subject.id)?, sealed.to_vec());
            serde_json::from_slice(key.open_in_place(Nonce::from(nonce), Aad::empty(), &mut bytes).ok()?).ok()
        })
    }

    /// What a token says, if it was made for this path, and for this address where it names one.
    pub(super) fn check(&self, token: &str, address: IpAddr, path: &str, now: SystemTime) -> Option<TokenClaims> {
        let (token, sealed) = token.split_once('.').unwrap_or((token, ""));
        let (bytes, sealed_grant, path) = (from_hex(token)?, sealed.to_owned(), &*scope(path, sealed));
        let id = Uuid::from_bytes(*bytes.first_chunk()?);
        let is_good = |made: &dyn Fn(&Key) -> String| {
            let is_by = |key| same(made(key).as_bytes(), token.as_bytes());
            self.shared.get().is_some_and(is_by) || is_by(&self.own)
        };
        if bytes.len() == ID_BYTES + PROOF_BYTES {
            let subject = TokenSubject { id, user: String::new(), sealed_grant };
            let is_old = self.roams.load(Ordering::Relaxed);
            return is_good(&|key| bound(key, id, address, path)).then_some(TokenClaims {
                subject,
                is_over: false,
                is_old,
            });
        }
        let said = bytes.get(ID_BYTES..bytes.len().checked_sub(PROOF_BYTES)?)?;
        let (expiry, user) = said.split_first_chunk::<EXPIRY_BYTES>()?;
        let expiry = u32::from_be_bytes(*expiry);
        let subject = TokenSubject { id, user: String::from_utf8(user.to_vec()).ok()?, sealed_grant };
        let left = expiry.saturating_sub(seconds(now));
        let is_old = u64::from(left) < GOOD_FOR.as_secs() / 2;
        is_good(&|key| roaming(key, &subject, expiry, path)).then_some(TokenClaims {
            is_over: left == 0,
            is_old,
            subject,
        })
    }
}

/// What a proof covers as its path. No path has a space.
fn scope<'a>(path: &'a str, sealed_grant: &str) -> Cow<'a, str> {
    if sealed_grant.is_empty() { path.into() } else { format!("{path} {sealed_grant}").into() }
}

/// A token that is good for one address: the id and its proof.
fn bound(key: &Key, id: Uuid, address: IpAddr, path: &str) -> String {
    let address = address.to_canonical().to_string();
    // The id has a fixed length, an address no slash and no space.
    let proof = proof(key, &[id.as_bytes(), address.as_bytes(), b" ", path.as_bytes()]);
    hex(&[id.as_bytes(), &proof])
}

/// A token that is good for every address, up to a time: the id, the time, the user, and the proof of them.
fn roaming(key: &Key, subject: &TokenSubject, expiry: u32, path: &str) -> String {
    /// No address begins so: what is proved is never what [`bound`] proves.
    const MARK: &[u8] = b"\0roaming\0";
    let (id, expiry, user) = (subject.id.as_bytes(), expiry.to_be_bytes(), subject.user.as_bytes());
    let length = (user.len() as u32).to_be_bytes();
    let proof = proof(key, &[id, MARK, &expiry, &length, user, path.as_bytes()]);
    hex(&[id, &expiry, user, &proof])
}

/// A key for each session: a grant fits no other one.
fn sealing_key(key: &Key, id: Uuid) -> Option<RandomizedNonceKey> {
    RandomizedNonceKey::new(&AES_256_GCM, sign(key, &[id.as_bytes(), &b"\0grant\0"[..]].concat()).as_ref()).ok()
}

fn proof(key: &Key, message: &[&[u8]]) -> [u8; PROOF_BYTES] {
    let mut proof = [0; PROOF_BYTES];
    proof.copy_from_slice(&sign(key, &message.concat()).as_ref()[..PROOF_BYTES]);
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

/// Seconds after 1970: 32 bits are enough up to 2106.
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

    fn address(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn a_token_is_good_for_its_address_and_path_only() {
        let signer = TokenSigner::new(&[7; 32]);
        let (here, there) = (address("10.0.0.1"), address("10.0.0.2"));
        let id = |token: &str, address, path| signer.check(token, address, path, NOW).map(|claims| claims.subject.id);
        let token = signer.token(&subject(""), here, "cam", NOW);
        let own = Some(Uuid::from_u128(1));
        assert_eq!(id(&token, here, "cam"), own);
        assert_eq!(id(&token, address("::ffff:10.0.0.1"), "cam"), own);
        assert_eq!(id(&token, there, "cam"), None);
        assert_eq!(id(&token, here, "cam/b"), None);
        assert_eq!(TokenSigner::new(&[8; 32]).check(&token, here, "cam", NOW), None);
        for bad in ["", "x", &token[..63], &format!("{token}0"), &token.to_uppercase(), &"ä".repeat(32)] {
            assert_eq!(id(bad, here, "cam"), None, "{bad}");
        }
    }

    #[test]
    fn a_token_of_the_first_release_is_as_it_was() {
        let token = TokenSigner::new(&[7; 32]).token(&subject(""), address("10.0.0.1"), "cam", NOW);
        assert_eq!(token, "0000000000000000000000000000000140d5de5cb84fdb370e2123c54470c239");
    }

    #[test]
    fn a_token_that_roams_is_good_for_a_day() {
        let signer = TokenSigner::new(&[7; 32]);
        let (here, there) = (address("10.0.0.1"), address("2001:db8::1"));
        let before = signer.token(&subject(""), here, "cam", NOW);
        signer.roam();
        assert!(signer.check(&before, here, "cam", NOW).unwrap().is_old, "it is exchanged for one that roams");
        for user in ["", "anna", "Jürgen"] {
            let token = signer.token(&subject(user), here, "cam", NOW);
            let claims =
                |hours: u64| signer.check(&token, there, "cam", NOW + Duration::from_secs(hours * 3600)).unwrap();
            assert_eq!(claims(1), TokenClaims { subject: subject(user), is_over: false, is_old: false });
            assert_eq!((claims(13).is_over, claims(13).is_old), (false, true), "who watches is given another one");
            assert!(claims(24).is_over);
            assert_eq!(signer.check(&token, here, "other", NOW), None);
            for at in 0..token.len() {
                let mut other = token.clone();
                other.replace_range(at..=at, if &token[at..=at] == "0" { "1" } else { "0" });
                assert_eq!(signer.check(&other, here, "cam", NOW), None, "{at}");
            }
        }
    }

    #[test]
    fn a_grant_fits_only_its_session() {
        let (signer, here) = (TokenSigner::new(&[7; 32]), address("10.0.0.1"));
        let sealed_grant = signer.seal(subject("").id, &Grant::User(5));
        let token = signer.token(&TokenSubject { sealed_grant, ..subject("") }, here, "cam", NOW);
        let shown = signer.check(&token, here, "cam", NOW).unwrap().subject;
        assert!(matches!(signer.unseal(&shown), Some(Grant::User(5))));
        assert!(TokenSigner::new(&[8; 32]).unseal(&shown).is_none());
        assert!(signer.unseal(&TokenSubject { id: Uuid::from_u128(2), ..shown }).is_none());
        for other in [format!("{token}A"), token.split('.').next().unwrap().to_owned()] {
            assert_eq!(signer.check(&other, here, "cam", NOW), None);
        }
    }

    #[test]
    fn a_token_is_good_on_every_node_that_has_the_shared_key() {
        let (a, b) = (TokenSigner::new(&[1; 32]), TokenSigner::new(&[2; 32]));
        let (subject, address) = (subject(""), address("10.0.0.1"));
        let before = a.token(&subject, address, "cam", NOW);
        assert_eq!(b.check(&before, address, "cam", NOW), None);
        a.share(&[3; 32]);
        b.share(&[3; 32]);
        assert!(b.check(&a.token(&subject, address, "cam", NOW), address, "cam", NOW).is_some());
        assert!(a.check(&before, address, "cam", NOW).is_some(), "what it gave before stays good");
        assert_eq!(b.check(&before, address, "cam", NOW), None);
    }
}
