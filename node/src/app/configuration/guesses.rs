//! Slows down the guessing of secrets through the configuration.
//!
//! A dry run lists a secret only if it differs, and a protected key is refused only if it differs. Both reveal to an
//! unauthenticated caller whether a guess was right. Wrong guesses fill a leaky bucket, and while it is full such
//! callers learn nothing. They share one bucket, since any of them can already undo the others' changes.

use std::time::Duration;

use weft_admin::api::ConfigError;
use weft_proto::time::Now;

/// A leaky bucket of wrong guesses.
#[derive(Default)]
pub(super) struct GuessThrottle {
    empty_at: Option<Now>,
}

impl GuessThrottle {
    /// Checks whether a request's outcome may be revealed or applied.
    pub(super) fn admit(&mut self, is_wrong: bool, now: Now) -> Result<(), ConfigError> {
        let empty_at = self.empty_at.map_or(now, |at| at.max(now));
        if empty_at.since(now) > INTERVAL * (BURST - 1) {
            return Err(ConfigError::Throttled);
        }
        if is_wrong {
            self.empty_at = Some(empty_at.after(INTERVAL));
        }
        Ok(())
    }
}

/// More wrong guesses than a legitimate script makes in one run.
const BURST: u32 = 50;

/// As for logins: a thousand guesses take 16 minutes.
const INTERVAL: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_bucket_throttles_until_it_drains() {
        let (mut throttle, now) = (GuessThrottle::default(), Now::from_micros(0));
        assert!((0..1000).all(|_| throttle.admit(false, now).is_ok()));
        assert_eq!((0..1000).filter(|_| throttle.admit(true, now).is_ok()).count(), 50);
        assert_eq!(throttle.admit(false, now), Err(ConfigError::Throttled));
        assert_eq!((0..1000).filter(|_| throttle.admit(true, now.after(3 * INTERVAL)).is_ok()).count(), 3);
    }
}
