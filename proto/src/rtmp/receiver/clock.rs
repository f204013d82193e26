//! RTMP timestamps, which are 32-bit millisecond counts.

/// Extends timestamps that wrap at 2^32 ms (49.7 days) to 64 bits.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TimestampUnwrapper {
    last: Option<(u32, i64)>,
}

impl TimestampUnwrapper {
    /// Unwraps a timestamp, assuming that it is within 2^31 ms of the previous one.
    pub(super) fn millis(&mut self, timestamp: u32) -> i64 {
        let millis = match self.last {
            None => timestamp.into(),
            Some((last, millis)) => millis + i64::from(timestamp.wrapping_sub(last) as i32),
        };
        self.last = Some((timestamp, millis));
        millis
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_continue_across_wraparound() {
        let mut unwrapper = TimestampUnwrapper::default();
        assert_eq!(unwrapper.millis(u32::MAX - 10), 4_294_967_285);
        assert_eq!(unwrapper.millis(5), 4_294_967_301);
        assert_eq!(unwrapper.millis(u32::MAX), 4_294_967_295, "audio may lag slightly behind video");
    }
}
