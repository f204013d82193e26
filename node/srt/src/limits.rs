//! Limits on the memory of SRT publishers.

/// Bytes that all SRT publishers hold for their latency or until their tracks are known: 400 streams of 10 Mbit/s with
/// one second each. Beyond that, publishers that hold more than [`SRT_BUFFERED_BYTES_FREE`] are disconnected.
pub(crate) const SRT_BUFFERED_BYTES_MAX: usize = 512 << 20;

/// Bytes that an SRT publisher may always hold: 200 ms at 10 Mbit/s.
pub(crate) const SRT_BUFFERED_BYTES_FREE: usize = 256 << 10;
