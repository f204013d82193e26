//! Measures new readers' time to first frame and their latency.

use std::thread;
use std::time::{Duration, Instant};

use crate::rtsp::Arrival;
use crate::{rtmp, rtsp};

/// The timeout for a frame, in seconds.
const SECONDS: u64 = 5;

/// For how long a reader is watched.
const SPAN: Duration = Duration::from_secs(2);

/// The number of readers that join together. A machine stall delays some of them, but a slow server delays all.
const PLAYERS: usize = 5;

/// A reader of video frames.
pub trait VideoReader: Send {
    /// When the reader requested the path.
    fn asked(&self) -> Instant;

    /// Waits up to `seconds` for the next frame.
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

/// The results of readers that joined within one GOP.
#[derive(Clone, Copy, Debug)]
pub struct Joined {
    /// The shortest time to first frame.
    pub waited: Duration,
    /// The lowest latency.
    pub behind: Duration,
}

/// Starts several readers and checks that each begins with a random access point.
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
        let each = watched.into_iter().map(|thread| thread.join().expect("the reader receives frames"));
        each.min().expect("some have joined")
    });
    Joined { waited, behind }
}

/// The latency of a player that displayed `first` on arrival: the media time up to the newest frame, minus the real
/// time elapsed.
pub fn behind_live(player: &mut impl VideoReader, first: &Arrival) -> Duration {
    let end = Instant::now() + SPAN;
    let mut newest = player.picture(SECONDS);
    while Instant::now() < end {
        newest = player.picture(SECONDS);
    }
    let shown_at = first.at + Duration::from_micros((newest.micros - first.micros).max(0) as u64);
    shown_at.saturating_duration_since(newest.at)
}

/// Resumes a stalled reader, which gets buffered frames and then skips to a random access point. Returns its latency
/// from there.
pub fn read_on(player: &mut impl VideoReader) -> Duration {
    let mut previous = player.picture(SECONDS);
    let first = loop {
        let next = player.picture(SECONDS);
        if next.micros - previous.micros > 1_000_000 {
            break next;
        }
        previous = next;
    };
    assert!(first.random_access, "the reader resumes at a random access point");
    behind_live(player, &first)
}

/// Reads eight seconds of video and asserts that there are no long gaps.
pub fn read_without_holes(player: &mut impl VideoReader) {
    let mut last = player.picture(SECONDS);
    for _ in 0..200 {
        let next = player.picture(SECONDS);
        let step = next.micros - last.micros;
        assert!((1..=400_000).contains(&step), "a gap of {step} µs at the active reader");
        last = next;
    }
}
