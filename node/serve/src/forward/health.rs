//! Measures how well a destination keeps up: bitrate, loss and backlog. Pure.

use std::time::{Duration, Instant};

/// The bitrate is averaged over this long, which is a typical group.
const RATE_WINDOW: Duration = Duration::from_secs(2);

/// A destination counts as degraded for this long after it has lost media.
const LOSS_MEMORY: Duration = Duration::from_secs(30);

/// The totals of a connection whose protocol reports on its link.
#[derive(Clone, Copy, Debug, Default)]
pub struct LinkReport {
    /// Packets that the destination reported missing, even if they were resent.
    pub packets_lost: u64,
    /// Packets that were given up.
    pub packets_dropped: u64,
    /// The time needed to send what the connection has queued.
    pub queued: Duration,
}

/// The measurements of one destination.
#[derive(Debug, Default)]
pub(super) struct ForwardHealth {
    pub(super) bytes: u64,
    pub(super) frames_skipped: u64,
    pub(super) packets_lost: u64,
    pub(super) packets_dropped: u64,
    /// Why the destination does not get the right audio.
    pub(super) audio_problem: Option<String>,
    /// The arrival of the oldest unit that is being sent.
    pub(super) behind_since: Option<Instant>,
    link: LinkReport,
    /// The start of the current window, with `bytes` at that time.
    window: Option<(Instant, u64)>,
    bitrate: u64,
    lost_media_at: Option<Instant>,
}

impl ForwardHealth {
    pub(super) fn count_sent(&mut self, bytes: usize, now: Instant) {
        let (since, before) = *self.window.get_or_insert((now, self.bytes));
        if now - since >= RATE_WINDOW {
            self.bitrate = bitrate(self.bytes - before, now - since);
            self.window = Some((now, self.bytes));
        }
        self.bytes += bytes as u64;
    }

    pub(super) const fn count_skipped(&mut self, frames: u64, now: Instant) {
        self.frames_skipped += frames;
        self.lost_media_at = Some(now);
    }

    /// Returns whether more packets were given up.
    pub(super) const fn report(&mut self, link: LinkReport, now: Instant) -> bool {
        let dropped = link.packets_dropped.saturating_sub(self.link.packets_dropped);
        self.packets_lost += link.packets_lost.saturating_sub(self.link.packets_lost);
        self.packets_dropped += dropped;
        self.link = link;
        if dropped > 0 {
            self.lost_media_at = Some(now);
        }
        dropped > 0
    }

    /// Forgets what belonged to a connection. The totals stay.
    pub(super) fn disconnect(&mut self) {
        let Self { bytes, frames_skipped, packets_lost, packets_dropped, .. } = *self;
        *self = Self { bytes, frames_skipped, packets_lost, packets_dropped, ..Self::default() };
    }

    /// In bits per second. It falls while nothing is sent.
    pub(super) fn bitrate(&self, now: Instant) -> u64 {
        let overdue = self.window.filter(|(since, _)| now - *since >= RATE_WINDOW);
        overdue.map_or(self.bitrate, |(since, before)| bitrate(self.bytes - before, now - since))
    }

    pub(super) fn backlog(&self, now: Instant) -> Duration {
        self.behind_since.map_or(Duration::ZERO, |since| now - since) + self.link.queued
    }

    pub(super) fn degradation(&self, now: Instant) -> Option<String> {
        let has_lost_media = self.lost_media_at.is_some_and(|at| now - at < LOSS_MEMORY);
        self.audio_problem
            .clone()
            .or_else(|| has_lost_media.then(|| "the link is too slow or lossy, so media is lost".into()))
    }
}

fn bitrate(bytes: u64, duration: Duration) -> u64 {
    (bytes as f64 * 8.0 / duration.as_secs_f64()) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bitrate_follows_the_stream_and_falls_in_a_stall() {
        let (mut health, start) = (ForwardHealth::default(), Instant::now());
        let at = |millis| start + Duration::from_millis(millis);
        (0..=100).for_each(|frame| health.count_sent(5_000, at(frame * 40)));
        assert_eq!([health.bitrate(at(4_000)), health.bitrate(at(14_000))], [1_000_000, 4_000]);
    }

    #[test]
    fn loss_adds_up_across_connections() {
        let (mut health, now) = (ForwardHealth::default(), Instant::now());
        assert!(!health.report(LinkReport { packets_lost: 5, ..LinkReport::default() }, now));
        assert_eq!(health.degradation(now), None, "they were resent");
        health.disconnect();
        assert!(health.report(LinkReport { packets_lost: 2, packets_dropped: 1, ..LinkReport::default() }, now));
        assert_eq!((health.packets_lost, health.packets_dropped), (7, 1));
        assert!(health.degradation(now).is_some() && health.degradation(now + LOSS_MEMORY).is_none());
        health.disconnect();
        assert_eq!(health.degradation(now), None, "a dead receiver says nothing about its successor");
    }
}
