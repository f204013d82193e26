//! Puts the groups of a track back in order. Each has its own QUIC stream, so a lost packet lets later ones overtake it.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use moq_net::{group, track};
use tokio::time::{Instant, sleep_until};

use crate::cache::CACHE_DURATION;
use crate::limits::WAITING_GROUPS_MAX;

/// How long a group waits for earlier ones, which the publisher may have dropped.
const REORDER_WAIT: Duration = Duration::from_secs(3);

pub(super) struct OrderedFrames {
    /// `None` after the track's end.
    track: Option<track::Subscriber>,
    current: Option<group::Consumer>,
    /// The sequence number after that of the last group that was begun.
    next_sequence: Option<u64>,
    /// Later groups, each with the time at which it stops waiting.
    waiting: BTreeMap<u64, (group::Consumer, Instant)>,
}

/// The next thing on a track.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum TrackItem {
    Frame(Bytes),
    /// Frames are missing here.
    Loss,
}

impl OrderedFrames {
    pub(super) const fn new(track: track::Subscriber) -> Self {
        Self { track: Some(track), current: None, next_sequence: None, waiting: BTreeMap::new() }
    }

    /// Returns `None` after the last frame. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<TrackItem> {
        loop {
            if self.current.is_none() && self.is_next_here() {
                self.begin_next();
            }
            if self.current.is_none() && self.track.is_none() {
                return self.begin_next().then_some(TrackItem::Loss);
            }
            let is_crowded = self.waiting.len() >= WAITING_GROUPS_MAX;
            let deadline = self.waiting.values().map(|(_, deadline)| *deadline).min();
            tokio::select! {
                biased;
                Some(frame) = async { Some(self.current.as_mut()?.read_frame().await) } => match frame {
                    Ok(Some(frame)) => return Some(TrackItem::Frame(frame.payload)),
                    Ok(None) => self.current = None,
                    Err(_) => {
                        self.current = None;
                        return Some(TrackItem::Loss);
                    }
                },
                Some(group) = async { Some(self.track.as_mut()?.recv_group().await) }, if !is_crowded => match group {
                    Ok(Some(group)) => self.add(group),
                    Ok(None) | Err(_) => self.track = None,
                },
                Some(()) = async {
                    sleep_until(if is_crowded { Instant::now() } else { deadline? }).await;
                    Some(())
                } => {
                    self.begin_next();
                    return Some(TrackItem::Loss);
                }
            }
        }
    }

    fn add(&mut self, group: group::Consumer) {
        if self.next_sequence.is_none()
            && let Some(track) = &mut self.track
        {
            // The subscription has begun at the live edge. From here on, the peer must not drop what comes in a burst.
            let _ = track.update(track.subscription().with_max_age(CACHE_DURATION));
        }
        if self.next_sequence.is_none_or(|next| group.sequence >= next) {
            self.waiting.insert(group.sequence, (group, Instant::now() + REORDER_WAIT));
        }
    }

    fn is_next_here(&self) -> bool {
        let Some((first, _)) = self.waiting.first_key_value() else { return false };
        // Some publishers number their groups by time, so a long jump is no gap.
        self.next_sequence.is_none_or(|next| *first == next || *first - next > WAITING_GROUPS_MAX as u64)
    }

    /// Returns whether a group was waiting.
    fn begin_next(&mut self) -> bool {
        let Some((sequence, (group, _))) = self.waiting.pop_first() else { return false };
        self.current = Some(group);
        self.next_sequence = Some(sequence.saturating_add(1));
        true
    }
}

#[cfg(test)]
mod tests {
    use moq_net::{Timestamp, broadcast};
    use tokio::time::timeout;

    use super::*;

    fn open(track: &track::Producer, sequence: u64, frame: &'static str) -> group::Producer {
        let mut group = track.create_group(sequence.into()).unwrap();
        group.write_frame(Timestamp::ZERO, frame).unwrap();
        group
    }

    /// Takes what arrives within a time, with `-` for a loss.
    async fn take(frames: &mut OrderedFrames, millis: u64) -> String {
        let mut text = String::new();
        while let Ok(Some(item)) = timeout(Duration::from_millis(millis), frames.next()).await {
            match item {
                TrackItem::Frame(frame) => text.push_str(str::from_utf8(&frame).unwrap()),
                TrackItem::Loss => text.push('-'),
            }
        }
        text
    }

    #[tokio::test(start_paused = true)]
    async fn waits_for_late_groups_but_not_for_long() {
        let broadcast = broadcast::Info::new().produce();
        let track = broadcast.create_track("video", None).unwrap();
        let subscription = track::Subscription::default().with_max_age(REORDER_WAIT);
        let mut frames = OrderedFrames::new(track.subscribe(subscription));

        open(&track, 5, "a").finish().unwrap();
        open(&track, 7, "c").finish().unwrap();
        assert_eq!(take(&mut frames, 100).await, "a");
        open(&track, 6, "b").finish().unwrap();
        assert_eq!(take(&mut frames, 100).await, "bc");

        // One group never comes, and one never ends.
        let _stalled = open(&track, 9, "e");
        assert_eq!(take(&mut frames, 3500).await, "-e");
        open(&track, 10, "f").finish().unwrap();
        open(&track, 8, "d").finish().unwrap();
        assert_eq!(take(&mut frames, 3500).await, "-f");

        open(&track, 90_000, "g").finish().unwrap();
        assert_eq!(take(&mut frames, 100).await, "g");
    }
}
