//! Marks that tell `tests/runner/summary.py` what kind of failure a test had.
//!
//! A failed test gets a second try only if all its panics come from [`assert_timing!`](crate::assert_timing) and it has reported
//! nothing [`fatal`].

/// The start of a timing failure's message.
pub const TIMING: &str = "[timing]";

/// The start of a line that rules out a second try.
pub const FATAL: &str = "[fatal]";

/// Like `assert!`, for a bound on elapsed time that a busy machine can break. Never use it for a safety rule or for lost data.
#[macro_export]
macro_rules! assert_timing {
    ($condition:expr, $($message:tt)+) => {
        assert!($condition, "{} {}", $crate::failure::TIMING, format_args!($($message)+))
    };
}

/// Fails the test for good. While it is already failing, this only prints, so that a timing failure cannot hide the cause.
#[track_caller]
pub fn fatal(cause: &str) {
    report_fatal(cause);
    assert!(std::thread::panicking(), "{cause}");
}

#[expect(clippy::print_stderr, reason = "summary.py reads it from the test's output")]
pub(crate) fn report_fatal(cause: &str) {
    eprintln!("\n{FATAL} {cause}");
}

/// The first report of a Rust panic in a program's output.
pub fn find_panic(log: &str) -> Option<&str> {
    log.lines().find(|line| line.contains("thread '") && line.contains(" panicked at "))
}

/// Fails the test if a program's output reports a panic.
#[track_caller]
pub fn assert_no_panic(name: &str, log: &str) {
    if let Some(line) = find_panic(log) {
        fatal(&format!("{name}: {line}"));
    }
}

/// The message that `work` panics with.
#[cfg(test)]
pub(crate) fn panic_message(work: impl FnOnce()) -> String {
    let panic = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work)).expect_err("a panic");
    *panic.downcast().expect("a formatted message")
}
