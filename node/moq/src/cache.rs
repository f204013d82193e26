//! Counts the groups that the library holds within the node's `logBudget`.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use moq_net::{Hop, broadcast, cache, origin};
use weft_cluster::stream::{Budget, Holder};
use weft_cluster::task::spawn_local;

/// How far a group may be behind the newest by its timestamps. A burst after a stall spans that much at once.
pub(crate) const CACHE_DURATION: Duration = Duration::from_secs(30);

/// How long a group is kept after it was last written or read. This is what limits the cache.
const CACHE_EXPIRY: Duration = Duration::from_secs(6);

/// The cache of all of a node's broadcasts.
#[derive(Debug)]
pub(crate) struct GroupCache {
    pool: cache::Pool,
    budget: OnceLock<Arc<Budget>>,
    reported: AtomicUsize,
}

impl GroupCache {
    pub(crate) fn new() -> Arc<Self> {
        let pool = cache::Pool::new(cache::Config::default().with_expiry(CACHE_EXPIRY));
        Arc::new(Self { pool, budget: OnceLock::new(), reported: AtomicUsize::new(0) })
    }

    /// Creates a table of broadcasts for one direction of one connection. Its task ends with its last handle.
    pub(crate) fn origin(&self) -> origin::Producer {
        let mut config = origin::Config::new(Hop::random());
        config.pool = self.pool.clone();
        config.cache_duration = CACHE_DURATION;
        config.default_max_age = CACHE_DURATION;
        let (origin, driver) = origin::Producer::new(config);
        spawn_local(moq_net::time::run(driver));
        origin
    }

    /// Creates a broadcast that any number of origins can serve.
    pub(crate) fn broadcast(&self) -> broadcast::Producer {
        let mut info = broadcast::Info::new();
        info.pool = self.pool.clone();
        info.cache_duration = CACHE_DURATION;
        info.produce()
    }

    /// Reports the cache's size to the node's budget, which only a stream knows.
    pub(crate) fn charge(self: &Arc<Self>, budget: &Arc<Budget>) {
        self.budget.get_or_init(|| {
            budget.register(Arc::downgrade(self) as _);
            budget.clone()
        });
        if self.report() {
            budget.enforce();
        } else if self.pool.capacity().is_some() && budget.held() < budget.max() / 2 {
            self.pool.resize(None);
        }
    }

    /// Returns whether the budget is exceeded. Call it also when a broadcast has ended.
    pub(crate) fn report(&self) -> bool {
        let Some(budget) = self.budget.get() else { return false };
        let held = self.held();
        budget.note(self.reported.swap(held, Ordering::Relaxed), held)
    }
}

impl Holder for GroupCache {
    fn held(&self) -> usize {
        self.pool.used() as usize
    }

    /// The library cannot drop groups on request. Each track drops its oldest ones at its next frames.
    fn shed(&self, bytes: usize) {
        self.pool.resize(self.pool.used().saturating_sub(bytes as u64));
    }
}

#[cfg(test)]
mod tests {
    use moq_net::Timestamp;

    use super::*;

    #[test]
    fn groups_stay_within_the_budget() {
        let budget = Budget::new(1 << 20);
        let cache = GroupCache::new();
        let broadcast = cache.broadcast();
        let mut track = broadcast.create_track("video", None).unwrap();
        // All are too young to expire.
        for _ in 0..500 {
            track.write_frame(Timestamp::ZERO, vec![0; 50_000]).unwrap();
            cache.charge(&budget);
        }
        assert!((50_000..2 << 20).contains(&budget.held()), "{}", budget.held());

        drop((track, broadcast));
        cache.report();
        assert_eq!(budget.held(), 0);
    }
}
