//! Who was refused, and why: a line for the first time, and for all further ones of a minute together. Players ask again every few seconds,
//! and a log that is full of them tells nothing else.

use std::collections::HashMap;
use std::fmt::Display;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::info;

/// How often the same refusal is told.
const EVERY: Duration = Duration::from_secs(60);

/// Different refusals that are remembered; beyond that all are told anew.
const KNOWN_MAX: usize = 4096;

/// Refusals by what they are, when each was told last, and how often it came since.
type RecentRefusals = HashMap<u64, (Instant, u32)>;

static KNOWN: Mutex<Option<RecentRefusals>> = Mutex::new(None);

/// Somebody who does not get what he asks for.
#[derive(Clone, Copy, Debug)]
pub struct RefusedClient<'a> {
    /// `reader` or `publisher`.
    pub who: &'static str,
    /// The protocol's name, for people.
    pub protocol: &'static str,
    /// What was asked for, as it was written.
    pub path: &'a str,
    /// Who asks.
    pub peer: SocketAddr,
}

impl RefusedClient<'_> {
    /// Says why, unless that was said just now.
    pub fn because(&self, why: impl Display) {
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

/// Whether this is to be told now, and how often it was not.
fn logged(known: &mut RecentRefusals, what: u64, now: Instant) -> Option<u32> {
    if let Some((last, times)) = known.get_mut(&what) {
        *times += 1;
        if now.duration_since(*last) < EVERY {
            return None;
        }
        *last = now;
        return Some(core::mem::take(times));
    }
    if known.len() >= KNOWN_MAX {
        known.clear();
    }
    known.insert(what, (now, 0));
    Some(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_is_told_once_a_minute() {
        let (mut known, start) = (RecentRefusals::new(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(logged(&mut known, 1, at(0)), Some(0));
        assert_eq!((2..60).step_by(2).find_map(|second| logged(&mut known, 1, at(second))), None);
        assert_eq!(logged(&mut known, 2, at(30)), Some(0), "something else");
        assert_eq!(logged(&mut known, 1, at(60)), Some(30));
        assert_eq!(logged(&mut known, 1, at(62)), None);
        assert!((3..10_000).all(|other| logged(&mut known, other, at(63)) == Some(0)));
        assert!(known.len() <= KNOWN_MAX);
    }
}
