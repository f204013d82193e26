//! Limits on sources that listen.

/// Packets of an RTP source buffered while its path is being claimed. Further ones are dropped.
pub(crate) const RTP_SOURCE_EARLY_BYTES_MAX: usize = 4 << 20;
