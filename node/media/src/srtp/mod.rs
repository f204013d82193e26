//! SRTP (RFC 3711) on aws-lc-rs. Performs no I/O.
//!
//! [`gcm`] sends with the AES-GCM profiles that DTLS negotiates. [`counter`] sends and receives with AES in counter mode
//! and HMAC-SHA1, which MIKEY negotiates.

pub mod counter;
pub mod gcm;
