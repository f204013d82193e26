//! Checks that the documentation's examples work and its references exist.

mod examples;
mod first_cluster;
mod pages;
mod references;
