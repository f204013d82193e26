//! The documentation: its examples work, and what it names exists.

mod examples_work_as_written;
mod pages;
mod references_hold;
