//! The state of a publisher, which the workload drives and faults modify.

use parking_lot::Mutex;

use super::Result;
use super::schema::StreamSpec;

pub(super) struct Encoder {
    pub(super) stream: StreamSpec,
    pub(super) path: String,
    pub(crate) state: Mutex<EncoderState>,
}

/// Mutable publisher state. Faults modify `node`, `drops` and `stalls`.
#[derive(Debug, Default)]
pub(crate) struct EncoderState {
    /// The node that it is publishing to or will try next.
    pub(crate) node: String,
    /// Number of active faults that keep it disconnected.
    pub(crate) drops: u32,
    /// Number of active faults that stall it.
    pub(crate) stalls: u32,
    /// Number of frames skipped while stalled.
    pub(crate) skipped: u64,
    pub(crate) connections: u32,
    pub(crate) refusals: u32,
    pub(super) is_standby: bool,
    pub(super) connected_to: Option<String>,
    pub(super) error: String,
}

impl Encoder {
    pub(crate) fn new(stream: &StreamSpec, path: &str, node: &str, is_standby: bool) -> Self {
        let state = EncoderState { node: node.into(), is_standby, ..EncoderState::default() };
        Self { stream: stream.clone(), path: path.into(), state: Mutex::new(state) }
    }

    /// Returns the node that the publisher is connected to.
    pub(crate) fn connection(&self) -> Result<String> {
        let state = self.state.lock();
        state.connected_to.clone().ok_or_else(|| format!("the publisher is not connected. {}", state.error))
    }
}
