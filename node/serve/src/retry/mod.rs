//! Retries for sources and forwards: backoff, and error messages without secrets or repetition.

mod backoff;
mod log_throttle;
mod message;

pub(crate) use self::backoff::ReconnectBackoff;
pub(crate) use self::log_throttle::RetryLogThrottle;
pub(crate) use self::message::{redact, without_errno};
