//! A frame as a reader reports it to an experiment.

use crate::probe::stamp::Stamp;

/// A video unit that arrived in full.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReceivedFrame {
    pub(crate) stamp: Stamp,
    pub(crate) arrived_ns: u64,
    /// The timestamp that the server gave it, at 90 kHz.
    pub(crate) timestamp: u32,
    /// Whether the payload differs from what was sent.
    pub(crate) is_corrupt: bool,
}
