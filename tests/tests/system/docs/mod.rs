//! Checks that the documentation's examples work and its references exist.

mod examples;
mod pages;
mod references;
