//! Measures the recently delivered bitrate from packet arrival times.

/// The bucket width and count. The window is half a second, which covers 15 frames at 30 fps.
const BUCKET_MICROS: i64 = 25_000;
const BUCKETS: usize = 20;

/// Minimum measurement period before a rate is reported, in microseconds.
const PERIOD_MICROS_MIN: i64 = 250_000;

/// An arrival time that goes back by more than this indicates that the receiver's clock was reset.
const CLOCK_JUMP_MICROS: i64 = 3_000_000;

/// A sliding window of delivered bytes, bucketed by arrival time.
#[derive(Clone, Debug)]
pub(super) struct AckedBitrate {
    /// A ring buffer indexed by bucket number.
    buckets: [u32; BUCKETS],
    /// The number of the newest bucket.
    newest: i64,
    /// Arrival times of the first and last packets.
    first: Option<i64>,
    last: i64,
}

impl AckedBitrate {
    pub(super) const fn new() -> Self {
        Self { buckets: [0; BUCKETS], newest: 0, first: None, last: 0 }
    }

    /// Records a packet that arrived at `at`, in microseconds on the receiver's clock.
    pub(super) fn push(&mut self, at: i64, bytes: u32) {
        let bucket = at.div_euclid(BUCKET_MICROS);
        if self.first.is_none() || self.last - at > CLOCK_JUMP_MICROS {
            *self = Self { first: Some(at), newest: bucket, last: at, ..Self::new() };
        }
        if bucket <= self.newest - BUCKETS as i64 {
            return;
        }
        let passed = (bucket - self.newest).clamp(0, BUCKETS as i64);
        (0..passed).for_each(|back| self.buckets[slot(bucket - back)] = 0);
        self.newest = self.newest.max(bucket);
        self.last = self.last.max(at);
        let bytes_of = &mut self.buckets[slot(bucket)];
        *bytes_of = bytes_of.saturating_add(bytes);
    }

    /// Returns the bitrate over the last half second, in bits per second.
    pub(super) fn rate(&self) -> Option<f64> {
        let begin = ((self.newest + 1 - BUCKETS as i64) * BUCKET_MICROS).max(self.first?);
        let micros = self.last - begin;
        let bytes: u64 = self.buckets.iter().map(|bytes| u64::from(*bytes)).sum();
        (micros >= PERIOD_MICROS_MIN).then(|| bytes as f64 * 8e6 / micros as f64)
    }
}

const fn slot(bucket: i64) -> usize {
    bucket.rem_euclid(BUCKETS as i64) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pushes a 1,250-byte packet every 10 ms and returns the rate in units of 100 kbit/s.
    fn push(delivered: &mut AckedBitrate, from_millis: i64, packets: i64) -> Option<u64> {
        (0..packets).for_each(|n| delivered.push((from_millis + 10 * n) * 1000, 1250));
        delivered.rate().map(|rate| (rate / 1e5).round() as u64)
    }

    #[test]
    fn rate_covers_half_a_second() {
        let mut delivered = AckedBitrate::new();
        assert_eq!(push(&mut delivered, 7, 20), None, "the period is too short");
        assert_eq!(push(&mut delivered, 207, 300), Some(10));
        assert_eq!(push(&mut delivered, 3307, 30), Some(8), "the window includes a pause");
        assert_eq!(push(&mut delivered, 60_000, 1), Some(0));
        delivered.push(59_400_000, 100_000);
        assert_eq!(push(&mut delivered, 60_010, 100), Some(10), "late packets are ignored");
    }

    #[test]
    fn clock_reset_restarts_measurement() {
        let mut delivered = AckedBitrate::new();
        push(&mut delivered, 3_600_000, 100);
        assert_eq!(push(&mut delivered, 5, 100), Some(10));
        assert_eq!(push(&mut delivered, -500_000_000, 100), Some(10));
    }
}
