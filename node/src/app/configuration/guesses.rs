//! Slows down the guessing of secrets through the configuration.
//!
//! A dry run lists a secret that differs, and a protected key is refused only if it differs: both tell a caller without credentials
//! whether a guess was right. Wrong ones fill a leaky bucket, and while it is full such callers learn nothing. They share it, since
//! any of them can already undo the others' changes.

use std::time::Duration;

use weft_proto::time::Now;

use crate::api::ConfigError;

/// The wrong guesses that a node remembers.
#[derive(Default)]
pub(super) struct GuessThrottle {
    empty_at: Option<Now>,
}

impl GuessThrottle {
    /// Whether the outcome of a request may be told or take effect.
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

/// More mistakes than a script makes in one go.
const BURST: u32 = 50;

/// As for logins: a thousand guesses take 16 minutes.
const INTERVAL: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_bucket_hides_right_guesses_too_and_leaks() {
        let (mut throttle, now) = (GuessThrottle::default(), Now::from_micros(0));
        assert!((0..1000).all(|_| throttle.admit(false, now).is_ok()));
        assert_eq!((0..1000).filter(|_| throttle.admit(true, now).is_ok()).count(), 50);
        assert_eq!(throttle.admit(false, now), Err(ConfigError::Throttled));
        assert_eq!((0..1000).filter(|_| throttle.admit(true, now.after(3 * INTERVAL)).is_ok()).count(), 3);
    }
}
