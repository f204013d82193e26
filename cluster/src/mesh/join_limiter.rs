//! Limits the rate of join requests. Performs no I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Instant;

use parking_lot::Mutex;

use crate::limits::{JOINS_BURST, JOINS_PER_ADDRESS_BURST, JOINS_PER_SECOND, REFUSALS_LOGGED_MAX};

/// Rate-limits join requests per address and in total. Does not apply to member connections.
#[derive(Debug)]
pub(super) struct JoinRateLimiter(Mutex<TokenBuckets>);

#[derive(Debug)]
struct TokenBuckets {
    all: TokenBucket,
    by_address: BTreeMap<IpAddr, TokenBucket>,
}

#[derive(Clone, Copy, Debug)]
struct TokenBucket {
    tokens: f64,
    at: Instant,
}

impl JoinRateLimiter {
    pub(super) fn new(now: Instant) -> Self {
        Self(Mutex::new(TokenBuckets {
            all: TokenBucket { tokens: JOINS_BURST, at: now },
            by_address: BTreeMap::new(),
        }))
    }

    pub(super) fn admits(&self, from: IpAddr, now: Instant) -> bool {
        let TokenBuckets { all, by_address } = &mut *self.0.lock();
        // A full bucket is equivalent to no bucket.
        by_address.retain(|_, bucket| bucket.refill(JOINS_PER_ADDRESS_BURST, now) < JOINS_PER_ADDRESS_BURST);
        if by_address.len() >= REFUSALS_LOGGED_MAX && !by_address.contains_key(&from) {
            return false;
        }
        let own = by_address.entry(from).or_insert(TokenBucket { tokens: JOINS_PER_ADDRESS_BURST, at: now });
        all.refill(JOINS_BURST, now);
        let is_admitted = own.tokens >= 1.0 && all.tokens >= 1.0;
        if is_admitted {
            own.tokens -= 1.0;
            all.tokens -= 1.0;
        }
        is_admitted
    }
}

impl TokenBucket {
    fn refill(&mut self, most: f64, now: Instant) -> f64 {
        let since = now.saturating_duration_since(self.at).as_secs_f64();
        self.tokens = (self.tokens + since * JOINS_PER_SECOND).min(most);
        self.at = now;
        self.tokens
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn limits_per_address_and_in_total() {
        let start = Instant::now();
        let join_limiter = JoinRateLimiter::new(start);
        let address = |n: u8| IpAddr::from([10, 0, 0, n]);
        let admitted = |n: u8, at: Instant| (0..1000).filter(|_| join_limiter.admits(address(n), at)).count();
        assert_eq!(admitted(1, start), 8);
        assert_eq!(admitted(1, start + Duration::from_secs(1)), 4);
        let all: usize = (2..200).map(|n| admitted(n, start + Duration::from_secs(1))).sum();
        assert_eq!(all, 24);
        assert_eq!(admitted(1, start + Duration::from_secs(60)), 8);
        assert_eq!(join_limiter.0.lock().by_address.len(), 1, "idle addresses are removed");
    }
}
