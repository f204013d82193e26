//! The request with which a path's new owner collects the last units of the previous epoch, and its response.

use bincode::{Decode, Encode};

use super::{GroupHead, GroupReader, ReceivedUnit, UnitMeta, UnitWriter};
use crate::id::{Epoch, PathName, Position};
use crate::media::{Tracks, Unit};
use crate::wire::{from_bytes, messages, to_bytes};

messages! {
    /// A request of a path's new owner. Its kind differs from those of the other requests on relay connections.
    TailRequest {
        /// Stops the node's own publisher, and fetches the units that the new owner lacks.
        25 => Tail(LogTail),
    }
}

/// The end of a path's log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LogTail {
    /// The path.
    pub path: PathName,
    /// The epoch that the sender was granted.
    pub epoch: Epoch,
    /// The sender's last unit.
    pub after: Position,
}

/// Builds the response. Each unit is encoded as the only one of a group stream.
#[derive(Debug, Default)]
pub struct TailWriter(Vec<Vec<u8>>);

impl TailWriter {
    /// Adds the next unit.
    pub fn push(&mut self, head: &GroupHead, meta: UnitMeta, unit: &Unit, tracks: &Tracks) {
        let mut bytes = head.encode().to_vec();
        bytes.extend_from_slice(&UnitWriter::new(head.group).write(meta, unit, tracks, []));
        unit.payload.frames().flat_map(|frame| frame.slices()).for_each(|slice| bytes.extend_from_slice(slice));
        self.0.push(bytes);
    }

    /// Returns the response.
    pub fn finish(self) -> Vec<u8> {
        to_bytes(&self.0)
    }
}

/// Decodes the response. Units with the `expected` tracks share that list. Returns `None` if it is malformed.
pub fn decode_tail(bytes: &[u8], expected: Option<&Tracks>) -> Option<Vec<(GroupHead, ReceivedUnit)>> {
    let decode = |bytes: Vec<u8>| {
        let mut reader = GroupReader::new();
        if let Some(tracks) = expected {
            reader.expect(tracks);
        }
        reader.push(bytes.into());
        reader.head().ok()?.zip(reader.next().ok()?)
    };
    from_bytes::<Vec<Vec<u8>>>(bytes)?.into_iter().map(decode).collect()
}
