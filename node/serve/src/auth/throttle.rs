//! Slows down password guessing.
//!
//! Failures fill leaky buckets. While a bucket is full, attempts are refused immediately without being checked, so no
//! connection sleeps and opening more connections does not help. An attacker must not be able to lock others out:
//!
//! - an address's bucket exempts users and tokens that have logged in from that address;
//! - a user's bucket exempts addresses that have not failed as that user.

use std::hash::{BuildHasher as _, RandomState};
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{AuthError, Credentials, RecentMap};

/// Tracks the recent login failures on a node.
#[derive(Debug, Default)]
pub(super) struct Throttle {
    hasher: RandomState,
    history: Mutex<LoginHistory>,
}

/// All keys are hashes.
#[derive(Debug, Default)]
struct LoginHistory {
    /// When each bucket will be empty.
    buckets: RecentMap<u64, Instant>,
    /// Pairs of address and user that have failed.
    failed: RecentMap<u64, ()>,
    /// Wrong secrets that have been counted.
    counted: RecentMap<u64, ()>,
    /// See [`LoginAttempt::identity`].
    succeeded: RecentMap<u64, ()>,
}

/// One login attempt.
#[derive(Debug)]
pub(super) struct LoginAttempt<'a> {
    history: &'a Mutex<LoginHistory>,
    pair: u64,
    address: u64,
    /// `None` for tokens, which are limited only by address.
    user: Option<u64>,
    /// The hash of secret, address and user. `None` for a proof, which differs each time.
    secret: Option<u64>,
}

/// Allows a burst of failures, then one per interval.
#[derive(Clone, Copy)]
struct FailureRate {
    burst: u32,
    interval: Duration,
}

impl Throttle {
    pub(super) fn attempt(&self, address: IpAddr, credentials: &Credentials<'_>, query: &str) -> LoginAttempt<'_> {
        let network = match address.to_canonical() {
            // One host can use all addresses of its /64.
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            address => address,
        };
        let (hasher, user) = (&self.hasher, credentials.user());
        LoginAttempt {
            history: &self.history,
            pair: hasher.hash_one(("pair", network, user)),
            address: hasher.hash_one(("address", network)),
            user: (!user.is_empty()).then(|| hasher.hash_one(("user", user))),
            // An endpoint may take its secret from the query.
            secret: credentials.secret().map(|secret| hasher.hash_one(("secret", network, user, secret, query))),
        }
    }
}

impl LoginAttempt<'_> {
    /// Fails if the attempt is currently throttled.
    pub(super) fn check(&self) -> Result<(), AuthError> {
        let (history, now) = (self.history.lock(), Instant::now());
        let is_full = |key: u64, rate: FailureRate| {
            history.buckets.get(&key).is_some_and(|empty_at| *empty_at > now + rate.interval * (rate.burst - 1))
        };
        let is_known = self.identity().is_some_and(|identity| history.succeeded.get(&identity).is_some());
        let has_failed = history.failed.get(&self.pair).is_some();
        let is_throttled = is_full(self.pair, PER_PAIR)
            || !is_known && is_full(self.address, PER_ADDRESS)
            || !is_known && has_failed && self.user.is_some_and(|user| is_full(user, PER_USER));
        if is_throttled { Err(AuthError::Throttled) } else { Ok(()) }
    }

    /// Runs `verify` and records the result. Attempts can run concurrently, so the result is withheld if a bucket has
    /// filled in the meantime.
    pub(super) async fn run<T>(&self, verify: impl Future<Output = Result<T, AuthError>>) -> Result<T, AuthError> {
        self.check()?;
        let result = verify.await;
        let allowed = self.check();
        match result {
            Ok(_) if allowed.is_ok() => self.record_success(),
            Err(AuthError::WrongCredentials | AuthError::Denied) => self.record_failure(),
            _ => {}
        }
        allowed.and(result)
    }

    /// The key that records a successful login: the address plus the user or token. It never includes a user's
    /// password, or a correct guess would bypass a full bucket.
    fn identity(&self) -> Option<u64> {
        if self.user.is_some() { Some(self.pair) } else { self.secret }
    }

    fn record_success(&self) {
        if let Some(identity) = self.identity() {
            self.history.lock().succeeded.insert(identity, ());
        }
    }

    fn record_failure(&self) {
        let (mut history, now) = (self.history.lock(), Instant::now());
        // A camera or a browser tab that repeats an old secret is not guessing.
        if let Some(secret) = self.secret {
            let is_repeat = history.counted.get(&secret).is_some();
            history.counted.insert(secret, ());
            if is_repeat {
                return;
            }
        }
        history.failed.insert(self.pair, ());
        let of_user = self.user.into_iter().flat_map(|user| [(self.pair, PER_PAIR), (user, PER_USER)]);
        for (key, rate) in of_user.chain([(self.address, PER_ADDRESS)]) {
            let empty_at = history.buckets.get(&key).map_or(now, |at| now.max(*at)) + rate.interval;
            history.buckets.insert(key, empty_at.min(now + rate.interval * rate.burst + LOCKOUT_MAX));
        }
    }
}

/// A thousand passwords for one user from one address take 16 minutes.
const PER_PAIR: FailureRate = FailureRate { burst: 20, interval: Duration::from_secs(1) };

/// A thousand users or tokens from one address take almost 4 minutes.
const PER_ADDRESS: FailureRate = FailureRate { burst: 100, interval: Duration::from_millis(250) };

/// The same for one user from many addresses.
const PER_USER: FailureRate = PER_ADDRESS;

/// The most by which concurrent failures can overfill a bucket.
const LOCKOUT_MAX: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;

    async fn log_in(throttle: &Throttle, host: u8, user: &str, password: &str) -> Result<(), AuthError> {
        let verify = async {
            tokio::time::sleep(Duration::from_millis(1)).await;
            if password == "right" { Ok(()) } else { Err(AuthError::WrongCredentials) }
        };
        throttle.attempt([10, 0, 0, host].into(), &Credentials::Password { user, password }, "").run(verify).await
    }

    #[tokio::test(start_paused = true)]
    async fn guessing_is_slowed_without_locking_others_out() {
        for (hosts, users, minutes) in [(1, 1, 16), (1, 1000, 3), (50, 1, 3)] {
            let (throttle, began) = (Throttle::default(), Instant::now());
            log_in(&throttle, 0, "neighbour", "right").await.unwrap();
            for guess in 0..1000 {
                let (host, user) = ((guess % hosts) as u8, format!("user{}", guess % users));
                while log_in(&throttle, host, &user, &guess.to_string()).await == Err(AuthError::Throttled) {
                    tokio::time::sleep(Duration::from_millis(240)).await;
                }
                assert_eq!(log_in(&throttle, 0, "neighbour", "right").await, Ok(()));
            }
            assert_eq!(log_in(&throttle, 200, "user0", "right").await, Ok(()));
            assert_eq!(began.elapsed().as_secs() / 60, minutes, "{hosts} hosts, {users} users");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn concurrent_guesses_are_throttled() {
        let throttle = Throttle::default();
        let guesses: Vec<String> = (0..29).map(|guess| guess.to_string()).chain(["right".into()]).collect();
        let results =
            futures_util::future::join_all(guesses.iter().map(|guess| log_in(&throttle, 1, "a", guess))).await;
        assert_eq!(results[20..], [Err(AuthError::Throttled); 10]);
    }

    #[tokio::test(start_paused = true)]
    async fn repeated_wrong_password_is_not_throttled() {
        let throttle = Throttle::default();
        for _ in 0..200 {
            assert_eq!(log_in(&throttle, 1, "camera", "old").await, Err(AuthError::WrongCredentials));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn many_stale_tokens_count_once_each() {
        let throttle = Throttle::default();
        for attempt in 0..1000 {
            let stale = format!("stale{}", attempt % 32);
            assert_eq!(log_in(&throttle, 1, "", &stale).await, Err(AuthError::WrongCredentials));
        }
        assert_eq!(log_in(&throttle, 1, "", "right").await, Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn good_token_survives_a_guessing_neighbour() {
        let throttle = Throttle::default();
        log_in(&throttle, 1, "", "right").await.unwrap();
        for guess in 0..200 {
            log_in(&throttle, 1, "", &guess.to_string()).await.unwrap_err();
        }
        assert_eq!(log_in(&throttle, 1, "", "another").await, Err(AuthError::Throttled));
        assert_eq!(log_in(&throttle, 1, "", "right").await, Ok(()));
    }
}
