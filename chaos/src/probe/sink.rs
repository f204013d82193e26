//! The interface through which a publisher sends its units. Each protocol implements it.

use std::io;

use super::aac;
use super::h264::Unit;

/// Sends one publisher's units to a server. Calls block, and any error ends the publisher.
pub trait Sink: Send {
    /// Sends one video unit; `pts` counts 90 kHz ticks.
    fn video(&mut self, unit: &Unit<'_>, pts: u64) -> io::Result<()>;

    /// Sends one frame of [`Self::silence`]; `pts` counts samples.
    fn audio(&mut self, frame: &[u8], pts: u64) -> io::Result<()>;

    /// Returns the silent audio frame in the codec that this sink uses.
    fn silence(&self) -> SilentAudio {
        SilentAudio { frame: &aac::SILENCE, samples: aac::FRAME_SAMPLES }
    }

    /// Returns true if a keyframe has been requested since the last call.
    fn wants_key(&mut self) -> bool {
        false
    }

    /// Sends reports and keepalives, and drains the server's messages. Called about once a second.
    fn maintain(&mut self, now_ns: u64) -> io::Result<()>;
}

/// An encoded frame of silence at 48 kHz.
#[derive(Clone, Copy, Debug)]
pub struct SilentAudio {
    /// The encoded frame.
    pub frame: &'static [u8],
    /// Number of samples in the frame.
    pub samples: u32,
}

/// The parameters that [`publish`](super::protocol::publish) needs to describe a stream.
#[derive(Clone, Copy, Debug)]
pub struct StreamParams<'a> {
    /// H.264 sequence parameter set.
    pub sps: &'a [u8],
    /// H.264 picture parameter set.
    pub pps: &'a [u8],
    /// Whether there is an audio track.
    pub audio: bool,
}
