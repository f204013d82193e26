//! Logs refused clients: the first refusal immediately, and repeats as one line per minute. Players retry every few
//! seconds and would otherwise flood the log.

use std::collections::HashMap;
use std::fmt::Display;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::info;

/// Minimum interval between log lines for the same refusal.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Number of distinct refusals that are logged in that interval. A flood must not fill the queue of the log.
const KNOWN_MAX: usize = 1024;

/// Maps a refusal's hash to when it was last logged and how often it has occurred since.
type RecentRefusals = HashMap<u64, (Instant, u32)>;

static KNOWN: Mutex<Option<RecentRefusals>> = Mutex::new(None);

/// A client whose request was refused.
#[derive(Clone, Copy, Debug)]
pub struct RefusedClient<'a> {
    /// `reader` or `publisher`.
    pub who: &'static str,
    /// The protocol's display name.
    pub protocol: &'static str,
    /// The requested path, as the client sent it.
    pub path: &'a str,
    /// The client's address.
    pub peer: SocketAddr,
}

impl RefusedClient<'_> {
    /// Logs the refusal unless the same one was logged recently.
    pub fn log(&self, why: impl Display) {
        let why = why.to_string();
        let mut hasher = DefaultHasher::new();
        (self.who, self.protocol, self.path, self.peer.ip(), &why).hash(&mut hasher);
        let Some(before) = logged(KNOWN.lock().get_or_insert_default(), hasher.finish(), Instant::now()) else {
            return;
        };
        let Self { who, protocol, path, peer } = self;
        match before {
            0 => info!(%path, %peer, protocol, "{who} refused: {why}"),
            times => info!(%path, %peer, protocol, times, "{who} refused again: {why}"),
        }
    }
}

/// If the refusal should be logged now, returns the number of repeats since it was last logged.
fn logged(known: &mut RecentRefusals, what: u64, now: Instant) -> Option<u32> {
    if let Some((last, times)) = known.get_mut(&what) {
        *times += 1;
        if now.duration_since(*last) < LOG_INTERVAL {
            return None;
        }
        *last = now;
        return Some(core::mem::take(times));
    }
    if known.len() >= KNOWN_MAX {
        known.retain(|_, (last, _)| now.duration_since(*last) < LOG_INTERVAL);
    }
    if known.len() >= KNOWN_MAX {
        return None;
    }
    known.insert(what, (now, 0));
    Some(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeats_are_logged_once_per_minute() {
        let (mut known, start) = (RecentRefusals::new(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(logged(&mut known, 1, at(0)), Some(0));
        assert_eq!((2..60).step_by(2).find_map(|second| logged(&mut known, 1, at(second))), None);
        assert_eq!(logged(&mut known, 2, at(30)), Some(0), "something else");
        assert_eq!(logged(&mut known, 1, at(60)), Some(30));
        assert_eq!(logged(&mut known, 1, at(62)), None);
        assert_eq!((3..2000).filter_map(|other| logged(&mut known, other, at(63))).count(), KNOWN_MAX - 2);
        assert_eq!(logged(&mut known, 0, at(123)), Some(0));
    }
}
