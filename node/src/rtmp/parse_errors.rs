//! Messages that could not be read: the first is told at once, those of each minute behind it together. An encoder that
//! sends one sends them for as long as it runs.

use std::fmt;
use std::time::Duration;

use weft_proto::rtmp::ReceiverError;
use weft_proto::time::Now;

/// How often the log hears of one publisher's messages.
const EVERY: Duration = Duration::from_secs(60);

/// Those of one publisher that have not been told.
#[derive(Debug, Default)]
pub(super) struct ParseErrorThrottle {
    last: Option<ReceiverError>,
    times: u32,
    logged_at: Option<Now>,
}

/// What the log is told.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ParseErrorSummary {
    /// What was wrong with the last of them.
    why: ReceiverError,
    times: u32,
}

impl ParseErrorThrottle {
    pub(super) const fn add(&mut self, why: ReceiverError) {
        self.last = Some(why);
        self.times = self.times.saturating_add(1);
    }

    /// What came since it was told last, if that is long enough ago.
    pub(super) fn take(&mut self, now: Now) -> Option<ParseErrorSummary> {
        if self.last.is_none() || self.logged_at.is_some_and(|at| now.since(at) < EVERY) {
            return None;
        }
        self.logged_at = Some(now);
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
    fn the_first_is_told_at_once_and_the_others_once_a_minute() {
        let (mut parse_errors, why) = (ParseErrorThrottle::default(), ReceiverError::Tag(TagError::Ended));
        let at = |second: u64| Now::from_micros(second * 1_000_000);
        assert_eq!(parse_errors.take(at(0)), None);
        parse_errors.add(why);
        assert_eq!(parse_errors.take(at(1)), Some(ParseErrorSummary { why, times: 1 }));
        for second in 2..61 {
            parse_errors.add(why);
            assert_eq!(parse_errors.take(at(second)), None);
        }
        let logged = parse_errors.take(at(61)).unwrap();
        assert_eq!(logged.to_string(), "skipped 59 malformed messages (the last one: media: tag ended early)");
        assert_eq!(parse_errors.take(at(200)), None, "nothing came since");
    }
}
