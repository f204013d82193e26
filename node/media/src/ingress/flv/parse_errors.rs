//! Throttles the logging of malformed messages: the first is logged immediately, later ones as one summary per minute.
//! An encoder that sends one usually keeps sending them.

use std::fmt;
use std::time::Duration;

use tokio::time::Instant;
use weft_cluster::LogThrottle;
use weft_proto::flv::ReceiverError;

/// Minimum interval between log lines for one publisher.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// One publisher's errors that have not been logged yet.
#[derive(Debug)]
pub(super) struct ParseErrorThrottle {
    last: Option<ReceiverError>,
    times: u32,
    throttle: LogThrottle,
}

/// The errors covered by one log line.
#[derive(Debug, PartialEq, Eq)]
pub struct ParseErrorSummary {
    /// The most recent error.
    why: ReceiverError,
    times: u32,
}

impl Default for ParseErrorThrottle {
    fn default() -> Self {
        Self { last: None, times: 0, throttle: LogThrottle::new(LOG_INTERVAL) }
    }
}

impl ParseErrorThrottle {
    pub(super) const fn add(&mut self, why: ReceiverError) {
        self.last = Some(why);
        self.times = self.times.saturating_add(1);
    }

    /// Returns the errors since the last summary, if the next one is due.
    pub(super) fn take(&mut self, now: Instant) -> Option<ParseErrorSummary> {
        if self.last.is_none() || !self.throttle.allows(now) {
            return None;
        }
        Some(ParseErrorSummary { why: self.last.take()?, times: std::mem::take(&mut self.times) })
    }
}

impl fmt::Display for ParseErrorSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.times {
            1 => write!(f, "skipped a malformed message ({})", self.why),
            times => write!(f, "skipped {times} malformed messages (the last one: {})", self.why),
        }
    }
}

#[cfg(test)]
mod tests {
    use weft_proto::rtmp::tag::TagError;

    use super::*;

    #[test]
    fn logs_first_error_then_once_per_minute() {
        let (mut parse_errors, why) = (ParseErrorThrottle::default(), ReceiverError::Tag(TagError::Ended));
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        assert_eq!(parse_errors.take(at(0)), None);
        parse_errors.add(why);
        assert_eq!(parse_errors.take(at(1)), Some(ParseErrorSummary { why, times: 1 }));
        for second in 2..61 {
            parse_errors.add(why);
            assert_eq!(parse_errors.take(at(second)), None);
        }
        let logged = parse_errors.take(at(61)).unwrap();
        assert_eq!(logged.to_string(), "skipped 59 malformed messages (the last one: media: tag ended early)");
        assert_eq!(parse_errors.take(at(200)), None, "no new errors");
    }
}
