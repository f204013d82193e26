//! How soon readers who join get a picture, and how far behind live they stand.

use std::thread;
use std::time::{Duration, Instant};

use crate::rtsp::Arrival;
use crate::{rtmp, rtsp};

/// Seconds within which a picture comes.
const SECONDS: u64 = 5;

/// For how long a reader is watched.
const SPAN: Duration = Duration::from_secs(2);

/// Who joins together. A stall of the machine makes some of them late; a server that makes its readers wait does so with all.
const PLAYERS: usize = 5;

/// A reader of pictures.
pub trait VideoReader: Send {
    /// When it asked for the path.
    fn asked(&self) -> Instant;

    /// The next picture within so many seconds.
    fn picture(&mut self, seconds: u64) -> Arrival;
}

impl VideoReader for rtsp::Player {
    fn asked(&self) -> Instant {
        self.asked
    }

    fn picture(&mut self, seconds: u64) -> Arrival {
        self.video(seconds)
    }
}

impl VideoReader for rtmp::Player {
    fn asked(&self) -> Instant {
        self.asked
    }

    fn picture(&mut self, seconds: u64) -> Arrival {
        self.video(seconds)
    }
}

/// What came of readers who joined one after the other in the same group of pictures.
#[derive(Clone, Copy, Debug)]
pub struct Joined {
    /// The time that the quickest of them waited for its first picture.
    pub waited: Duration,
    /// How far the nearest of them stands behind live.
    pub behind: Duration,
}

/// Readers who start like that join. Each of them begins with a random access point.
pub fn join<V: VideoReader>(start: impl Fn() -> V) -> Joined {
    let players: Vec<(V, Arrival)> = (0..PLAYERS)
        .map(|_| {
            let mut player = start();
            let first = player.picture(SECONDS);
            assert!(first.random_access, "a reader begins with a random access point");
            (player, first)
        })
        .collect();
    let waited = players.iter().map(|(player, first)| first.at - player.asked()).min().expect("some have joined");
    let behind = thread::scope(|scope| {
        let watch = |(mut player, first): (V, Arrival)| scope.spawn(move || behind_live(&mut player, &first));
        let watched: Vec<_> = players.into_iter().map(watch).collect();
        let each = watched.into_iter().map(|thread| thread.join().expect("it gets pictures"));
        each.min().expect("some have joined")
    });
    Joined { waited, behind }
}

/// How far a player that showed this picture when it arrived stands behind live: pictures come in real time, so it is the newest
/// one's distance to it in their own time, against the time that passed since.
pub fn behind_live(player: &mut impl VideoReader, first: &Arrival) -> Duration {
    let end = Instant::now() + SPAN;
    let mut newest = player.picture(SECONDS);
    while Instant::now() < end {
        newest = player.picture(SECONDS);
    }
    let shown_at = first.at + Duration::from_micros((newest.micros - first.micros).max(0) as u64);
    shown_at.saturating_duration_since(newest.at)
}

/// A reader that stopped reads on: what lay in buffers comes first, then a random access point, from which on it is live. Says how
/// far it is behind that.
pub fn read_on(player: &mut impl VideoReader) -> Duration {
    let mut previous = player.picture(SECONDS);
    let first = loop {
        let next = player.picture(SECONDS);
        if next.micros - previous.micros > 1_000_000 {
            break next;
        }
        previous = next;
    };
    assert!(first.random_access, "it goes on at a random access point");
    behind_live(player, &first)
}

/// Reads pictures for eight seconds. None is missing for long.
pub fn read_without_holes(player: &mut impl VideoReader) {
    let mut last = player.picture(SECONDS);
    for _ in 0..200 {
        let next = player.picture(SECONDS);
        let step = next.micros - last.micros;
        assert!((1..=400_000).contains(&step), "a hole of {step} µs at the reader that reads");
        last = next;
    }
}
