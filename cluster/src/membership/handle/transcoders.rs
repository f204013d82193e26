//! Tells whether a transcoded output can be started, and where a running one should go.

use weft_proto::id::PathName;

use super::cluster::Cluster;
use crate::ownership::{NoTranscoder, NodeId};
use crate::placement::{better_transcoder, place_transcoder};

impl Cluster {
    /// Checks that an output is running or has a node to run on.
    pub(crate) fn check_transcoder(&self, path: &PathName) -> Result<(), NoTranscoder> {
        let state = self.state.read();
        if state.paths().get(path).is_some_and(|record| record.owner.is_some()) {
            return Ok(());
        }
        let nodes = self.rules.transcoders(&state, path, &self.rules.candidates(&state, None));
        match place_transcoder(path, &nodes) {
            Some(_) => Ok(()),
            None if nodes.iter().any(|it| self.loads.awaits_transcoding(it.node)) => Ok(()),
            None if nodes.iter().any(|node| node.report.slots > 0) => Err(NoTranscoder::Slot),
            None => Err(NoTranscoder::Encoder),
        }
    }

    /// The node to which this one should hand an output, if any. `is_struggling` means that it cannot run it in time.
    pub fn better_transcoder(&self, path: &PathName, is_struggling: bool) -> Option<NodeId> {
        let state = self.state.read();
        let others = self.rules.transcoders(&state, path, &self.rules.candidates(&state, Some(self.id)));
        better_transcoder(path, &self.rules.transcoder(&state, self.id), &others, is_struggling)
    }
}
