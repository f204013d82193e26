//! Finds the internal user that credentials belong to.

use std::sync::Arc;

use argon2::{Argon2, PasswordVerifier as _};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use weft_cluster::task::spawn_blocking;
use weft_config::auth::{Access, StoredSecret, UserConfig};

use super::throttle::LoginAttempt;
use super::{AuthError, AuthManager, Credentials, RecentMap, constant_time_eq, delegation};

/// Verifies argon2 hashes off the worker threads. Survives reloads.
pub(super) struct Argon2Pool {
    /// One permit for each core.
    cores: Arc<Semaphore>,
    /// Keyed by the SHA-256 of hash and guess. A client is checked several times per handshake, a backend per request.
    results: Mutex<RecentMap<[u8; 32], bool>>,
}

impl Default for Argon2Pool {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self { cores: Arc::new(Semaphore::new(cores)), results: Mutex::default() }
    }
}

/// Looks up the user for one client's credentials.
pub(super) struct UserLookup<'a> {
    pub(super) access: Access<'a>,
    pub(super) credentials: &'a Credentials<'a>,
    pub(super) attempt: &'a LoginAttempt<'a>,
    pub(super) manager: &'a AuthManager,
}

impl UserLookup<'_> {
    /// The first entry that matches the credentials and allows the access. A user may have several entries.
    pub(super) async fn find<'u>(&self, users: &'u [UserConfig]) -> Result<&'u UserConfig, AuthError> {
        let name_hash = StoredSecret::sha256(self.credentials.user());
        let mut error = AuthError::WrongCredentials;
        for user in users {
            if self.is_user(user, &name_hash).await? {
                if user.rule.allows(&self.access) {
                    return Ok(user);
                }
                error = AuthError::Forbidden;
            }
        }
        Err(error)
    }

    /// All entries that match the credentials, whatever they allow.
    pub(super) async fn find_all(&self, users: &[UserConfig]) -> Result<Vec<UserConfig>, AuthError> {
        let name_hash = StoredSecret::sha256(self.credentials.user());
        let mut found = Vec::new();
        for user in users {
            match self.is_user(user, &name_hash).await {
                // A core node has confirmed the password of this edge's user.
                Ok(true) | Err(AuthError::Forbidden) => found.push(user.clone()),
                other => other.map(drop)?,
            }
        }
        Some(found).filter(|found| !found.is_empty()).ok_or(AuthError::WrongCredentials)
    }

    async fn is_user(&self, user: &UserConfig, name_hash: &[u8; 32]) -> Result<bool, AuthError> {
        Ok(user.rule.covers(self.access.address)
            && self.matches(&user.name, self.credentials.user(), name_hash).await?
            && self.knows_password(user).await?)
    }

    /// Whether any entry has the client's user name.
    pub(super) async fn is_listed(&self, users: &[UserConfig]) -> Result<bool, AuthError> {
        let name = self.credentials.user();
        let name_hash = StoredSecret::sha256(name);
        for user in users {
            if self.matches(&user.name, name, &name_hash).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    async fn knows_password(&self, user: &UserConfig) -> Result<bool, AuthError> {
        let Some(stored) = &user.password else { return Ok(true) };
        let is_proof_on_edge =
            matches!((stored, self.credentials), (StoredSecret::Argon2OfSha256(_), Credentials::Proof { .. }));
        match self.credentials {
            _ if *stored == StoredSecret::AtCore || is_proof_on_edge => self.ask_core().await,
            Credentials::Password { password, .. } => {
                self.matches(stored, password, &StoredSecret::sha256(password)).await
            }
            Credentials::Proof { proof, .. } => Ok(stored.plain().is_some_and(|password| proof.fits(password))),
            Credentials::Token(_) => Ok(false),
        }
    }

    async fn ask_core(&self) -> Result<bool, AuthError> {
        let _waiting = self.manager.admission.wait(self.access.address).ok_or(AuthError::Busy)?;
        match Box::pin(delegation::check_login(&self.manager.uplink, self.credentials, &self.access)).await {
            Err(AuthError::WrongCredentials) => Ok(false),
            result => result.map(|()| true),
        }
    }

    async fn matches(&self, stored: &StoredSecret, guess: &str, guess_hash: &[u8; 32]) -> Result<bool, AuthError> {
        match stored {
            StoredSecret::Plain(_, hash) | StoredSecret::Sha256(hash) => Ok(constant_time_eq(hash, guess_hash)),
            StoredSecret::Argon2(hash) => self.matches_argon2(hash.clone(), guess.into()).await,
            StoredSecret::Argon2OfSha256(hash) => self.matches_argon2(hash.clone(), guess_hash.into()).await,
            StoredSecret::AtCore => Ok(false),
        }
    }

    async fn matches_argon2(&self, hash: Arc<str>, guess: Vec<u8>) -> Result<bool, AuthError> {
        let key = StoredSecret::sha256(&format!("{hash}\0{guess:?}"));
        let known = || self.manager.argon2.results.lock().get(&key).copied();
        if let Some(matches) = known() {
            return Ok(matches);
        }
        let _waiting = self.manager.admission.wait(self.access.address).ok_or(AuthError::Busy)?;
        let core = self.manager.argon2.cores.clone().acquire_owned().await.map_err(|_| AuthError::Busy)?;
        // Earlier requests in the queue may have checked the same password, or used up this client's attempts.
        if let Some(matches) = known() {
            return Ok(matches);
        }
        self.attempt.check()?;
        // The task holds the permit, because it keeps running if the client leaves.
        let verify = move || (Argon2::default().verify_password(&guess, &*hash).is_ok(), core);
        let (matches, _core) = spawn_blocking(verify).await.map_err(|_| AuthError::Busy)?;
        self.manager.argon2.results.lock().insert(key, matches);
        Ok(matches)
    }
}
