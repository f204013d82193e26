//! Limits, time, text, exit codes and operating system calls.

pub mod clock;
pub mod exit;
pub mod limits;
pub mod rate;
pub mod sys;
pub mod text;
