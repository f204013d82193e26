//! An issuer's public keys (RFC 7517): fetched when the first token comes, when they are old, and when a token names an unknown one.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use hyper::Method;
use jsonwebtoken::{DecodingKey, Header};
use serde_json::Value as Json;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::Instant;

use super::AuthError;
use super::client::AuthServerClient;
use crate::config::auth::IssuerConfig;
use crate::worker::admission::WaitGuard;

/// The keys of one issuer. They stay in use while its server is down.
pub(super) struct JwksCache {
    client: AuthServerClient,
    refresh: Duration,
    keys: ArcSwapOption<Jwks>,
    /// When the last fetch ended; locked while one runs.
    last_fetch: Arc<Mutex<Option<Instant>>>,
}

/// A key set as it was fetched.
pub(super) struct Jwks {
    keys: Vec<VerifyingKey>,
    fetched_at: Instant,
}

struct VerifyingKey {
    id: Option<String>,
    key: DecodingKey,
}

impl JwksCache {
    pub(super) fn new(config: &IssuerConfig) -> Arc<Self> {
        let client = AuthServerClient::new(&config.jwks);
        Arc::new(Self { client, refresh: config.refresh, keys: ArcSwapOption::empty(), last_fetch: Arc::default() })
    }

    /// The keys to try a token with. Only a token whose key is unknown waits, in the place that `wait` gives it.
    pub(super) async fn get(
        self: &Arc<Self>,
        header: &Header,
        wait: impl FnOnce() -> Option<WaitGuard>,
    ) -> Result<Arc<Jwks>, AuthError> {
        if let Some(jwks) = self.keys.load_full().filter(|jwks| jwks.candidates(header).next().is_some()) {
            if jwks.fetched_at.elapsed() >= self.refresh
                && let Ok(last_fetch) = self.last_fetch.clone().try_lock_owned()
            {
                tokio::spawn(self.clone().update(last_fetch));
            }
            return Ok(jwks);
        }
        let _waiting = wait().ok_or(AuthError::Busy)?;
        let last_fetch = self.last_fetch.clone().lock_owned().await;
        // In a task, because others wait for it even if this client leaves.
        let _ = tokio::spawn(self.clone().update(last_fetch)).await;
        self.keys.load_full().ok_or(AuthError::Unavailable)
    }

    async fn update(self: Arc<Self>, mut last_fetch: OwnedMutexGuard<Option<Instant>>) {
        if last_fetch.is_some_and(|at| at.elapsed() < FETCH_PAUSE) {
            return;
        }
        if let Ok(jwks) = self.fetch().await {
            self.keys.store(Some(Arc::new(jwks)));
        }
        *last_fetch = Some(Instant::now());
    }

    async fn fetch(&self) -> Result<Jwks, AuthError> {
        let response = self.client.send(Method::GET, Bytes::new()).await?;
        if !response.status().is_success() {
            return Err(self.client.failed(format_args!("status {} for the JWKS", response.status())));
        }
        Jwks::parse(response.body()).ok_or_else(|| self.client.failed("the response is no JWKS: use the `jwks_uri`"))
    }
}

impl Jwks {
    /// Skips keys that cannot verify a signature: Keycloak lists one for encryption.
    fn parse(body: &[u8]) -> Option<Self> {
        let set: Json = serde_json::from_slice(body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body)).ok()?;
        let read = |jwk: &Json| {
            let key = DecodingKey::from_jwk(&serde_json::from_value(jwk.clone()).ok()?).ok()?;
            (jwk["use"] != "enc").then(|| VerifyingKey { id: jwk["kid"].as_str().map(str::to_owned), key })
        };
        Some(Self { keys: set["keys"].as_array()?.iter().filter_map(read).collect(), fetched_at: Instant::now() })
    }

    /// The keys that may have signed a token. The family must fit, or a public key could be used as an HMAC secret.
    pub(super) fn candidates(&self, header: &Header) -> impl Iterator<Item = &DecodingKey> {
        let is_named = |key: &&VerifyingKey| header.kid.is_none() || key.id.is_none() || key.id == header.kid;
        let keys = self.keys.iter().filter(is_named).map(|key| &key.key);
        keys.filter(|key| key.family().algorithms().contains(&header.alg))
    }
}

/// Strangers can name unknown keys; this bounds what they cause at the issuer.
const FETCH_PAUSE: Duration = Duration::from_secs(2);
