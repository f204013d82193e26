//! An issuer's public keys (RFC 7517). They are fetched for the first token, when stale, and for an unknown key id.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use hyper::Method;
use jsonwebtoken::{DecodingKey, Header};
use serde_json::Value as Json;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::Instant;
use tracing::warn;
use weft_cluster::task::spawn;
use weft_config::auth::IssuerConfig;

use super::AuthError;
use super::client::AuthServerClient;
use super::delegation::FetchJwks;
use super::jwk::{JwkError, VerifyingKey, is_for_encryption};
use crate::io::worker::admission::WaitGuard;
use crate::uplink::Uplink;

/// The keys of one issuer. They stay in use while its server is down.
pub(super) struct JwksCache {
    pub(super) client: AuthServerClient,
    /// The issuer's position in the configuration.
    position: usize,
    refresh: Duration,
    keys: ArcSwapOption<Jwks>,
    /// When the last fetch ended; locked during a fetch.
    last_fetch: Arc<Mutex<Option<Instant>>>,
    /// When the last fetch ended, if it failed.
    failed_at: parking_lot::Mutex<Option<Instant>>,
}

/// A fetched key set. Each key is paired with its `kid`.
pub(super) struct Jwks {
    keys: Vec<(Option<String>, VerifyingKey)>,
    unusable: Vec<(Option<String>, JwkError)>,
    fetched_at: Instant,
}

impl JwksCache {
    pub(super) fn new(config: &IssuerConfig, position: usize, uplink: &Uplink) -> Arc<Self> {
        let (client, (keys, last_fetch, failed_at)) = (AuthServerClient::new(&config.jwks, uplink), Default::default());
        Arc::new(Self { client, position, refresh: config.refresh, keys, last_fetch, failed_at })
    }

    /// Returns the keys for verifying a token. If a fetch is needed first, the client holds the slot from `wait`.
    pub(super) async fn get(
        self: &Arc<Self>,
        header: &Header,
        wait: impl FnOnce() -> Option<WaitGuard>,
    ) -> Result<Arc<Jwks>, AuthError> {
        if let Some(jwks) = self.keys.load_full().filter(|jwks| jwks.candidates(header).next().is_some()) {
            if jwks.fetched_at.elapsed() < self.refresh {
                return Ok(jwks);
            }
            // A stale key may have been revoked, so it is used only while the issuer is known to be down.
            if self.failed_at.lock().is_some_and(|at| at.elapsed() < OUTAGE_ASSUMED_FOR) {
                self.fetch_in_background();
                return Ok(jwks);
            }
        }
        let _waiting = wait().ok_or(AuthError::Busy)?;
        let last_fetch = self.last_fetch.clone().lock_owned().await;
        // Spawned, because other clients wait for this fetch even if this one disconnects.
        let _ = spawn(self.clone().update(last_fetch)).await;
        self.keys.load_full().ok_or(AuthError::Unavailable)
    }

    /// Starts a fetch, unless one is running or has just ended.
    pub(super) fn fetch_in_background(self: &Arc<Self>) {
        if let Ok(last_fetch) = self.last_fetch.clone().try_lock_owned() {
            spawn(self.clone().update(last_fetch));
        }
    }

    async fn update(self: Arc<Self>, mut last_fetch: OwnedMutexGuard<Option<Instant>>) {
        if last_fetch.is_some_and(|at| at.elapsed() < FETCH_PAUSE) {
            return;
        }
        let fetched = self.fetch().await;
        *self.failed_at.lock() = fetched.is_err().then(Instant::now);
        if let Ok(jwks) = fetched {
            self.warn_of_new_problems(&jwks);
            self.keys.store(Some(Arc::new(jwks)));
        }
        *last_fetch = Some(Instant::now());
    }

    async fn fetch(&self) -> Result<Jwks, AuthError> {
        let delegated = || FetchJwks(self.position);
        let response = self.client.send_or_delegate((Method::GET, Bytes::new()), delegated).await?;
        if !response.status().is_success() {
            return Err(self.client.failed(format_args!("status {} for the JWKS", response.status())));
        }
        Jwks::parse(response.body()).ok_or_else(|| self.client.failed("the response is not a JWKS: use the `jwks_uri`"))
    }

    fn warn_of_new_problems(&self, jwks: &Jwks) {
        let (previous, server) = (self.keys.load_full(), self.client.origin());
        let is_new = |key: &&_| previous.as_ref().is_none_or(|previous| !previous.unusable.contains(key));
        for (kid, error) in jwks.unusable.iter().filter(is_new) {
            warn!(server, kid, "a key of the JWKS cannot be used: {error}");
        }
        if jwks.keys.is_empty() && previous.is_none_or(|previous| !previous.keys.is_empty()) {
            warn!(server, "the JWKS has no usable signing key, so all tokens of this issuer are refused");
        }
    }
}

impl Jwks {
    fn parse(body: &[u8]) -> Option<Self> {
        let set: Json = weft_base::json::parse(body).ok()?;
        let mut jwks = Self { keys: Vec::new(), unusable: Vec::new(), fetched_at: Instant::now() };
        for jwk in set["keys"].as_array()?.iter().filter(|jwk| !is_for_encryption(jwk)) {
            let id = jwk["kid"].as_str().map(str::to_owned);
            match VerifyingKey::parse(jwk) {
                Ok(key) => jwks.keys.push((id, key)),
                Err(error) => jwks.unusable.push((id, error)),
            }
        }
        Some(jwks)
    }

    /// The keys that may have signed a token.
    pub(super) fn candidates(&self, header: &Header) -> impl Iterator<Item = &DecodingKey> {
        let named = self.keys.iter().filter(|(id, _)| header.kid.is_none() || id.is_none() || *id == header.kid);
        named.filter(|(_, key)| key.algorithms.contains(&header.alg)).map(|(_, key)| &key.key)
    }

    /// The error for a token that no key verifies.
    pub(super) fn refusal(&self, header: &Header) -> AuthError {
        let is_unusable = self.keys.is_empty() || self.unusable.iter().any(|(id, _)| id.is_some() && *id == header.kid);
        if is_unusable { AuthError::UnusableKey } else { AuthError::InvalidToken }
    }
}

/// The minimum time between fetches. Any client can send unknown key ids, so this bounds the load on the issuer.
const FETCH_PAUSE: Duration = Duration::from_secs(2);

/// After a failed fetch, tokens with a known key do not wait for the next one for this long.
const OUTAGE_ASSUMED_FOR: Duration = Duration::from_secs(60);
