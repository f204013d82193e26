//! Checks that the documentation's examples work and its references exist.

mod examples_work_as_written;
mod pages;
mod references_hold;
