//! A value that is computed on demand, in the background, and reused for as long as its cost justifies.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use weft_cluster::task::spawn;

/// A request waits this long for a new value, and then takes the previous one. Other nodes wait 5 s for an answer.
const WAIT: Duration = Duration::from_secs(3);

/// Cheap to clone.
pub(super) struct Cached<T>(watch::Sender<CachedState<T>>);

struct CachedState<T> {
    value: Option<Arc<T>>,
    valid_until: Instant,
    is_running: bool,
}

impl<T: Send + Sync + 'static> Cached<T> {
    /// `compute` returns the value unless it fails, and how long that result stays valid.
    pub(super) async fn get(
        &self,
        compute: impl Future<Output = (Option<T>, Duration)> + Send + 'static,
    ) -> Option<Arc<T>> {
        let begins = self.0.send_if_modified(|state| {
            state.valid_until <= Instant::now() && !std::mem::replace(&mut state.is_running, true)
        });
        if begins {
            let sender = self.0.clone();
            spawn(async move {
                // A panic has been logged.
                let (value, lifetime) = spawn(compute).await.unwrap_or((None, WAIT));
                sender.send_modify(|state| {
                    let value = value.map(Arc::new).or(state.value.take());
                    *state = CachedState { value, valid_until: Instant::now() + lifetime, is_running: false };
                });
            });
        }
        let mut receiver = self.0.subscribe();
        let _ = timeout(WAIT, receiver.wait_for(|state| !state.is_running)).await;
        self.0.borrow().value.clone()
    }
}

impl<T> Default for Cached<T> {
    fn default() -> Self {
        Self(watch::Sender::new(CachedState { value: None, valid_until: Instant::now(), is_running: false }))
    }
}

impl<T> Clone for Cached<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_value_is_computed_once() {
        let cached = Cached::default();
        let slow = async |value: u32| {
            sleep(WAIT * 3 / 2).await;
            (Some(value), 10 * WAIT)
        };
        assert_eq!(cached.get(slow(1)).await, None);
        assert_eq!(cached.get(slow(2)).await, Some(Arc::new(1)));
        sleep(10 * WAIT).await;
        assert_eq!(cached.get(slow(3)).await, Some(Arc::new(1)));
        assert_eq!(cached.get(slow(4)).await, Some(Arc::new(3)));
    }
}
