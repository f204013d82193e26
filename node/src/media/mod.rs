//! Conversion between packets and media units, done once per stream.

pub mod convert;
pub mod egress;
pub mod filler;
pub mod ingress;
pub mod inspect;
pub mod snapshot;
pub mod srtp;
#[cfg(test)]
pub mod testing;
