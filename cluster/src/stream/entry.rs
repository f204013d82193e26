//! An entry of a stream log: a unit and the metadata that the owner assigned to it.

use weft_proto::id::Position;
use weft_proto::media::{Marks, PlacedMessage, TimedMessage, Tracks, Unit, UnitDate};
use weft_proto::time::Now;

/// A unit with its log metadata. Immutable and shared by all readers.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The unit's position in the path, identical on every node.
    pub position: Position,
    /// The unit, with timestamps in path time.
    pub unit: Unit,
    /// Decoding time in path time, microseconds.
    pub dts_micros: i64,
    /// The arrival time on this node.
    pub arrived: Now,
    /// The date that the owner has given it.
    pub date: UnitDate,
    /// The segment and part boundaries before this unit.
    pub marks: Option<Marks>,
    /// Whether this unit starts a group.
    pub group_start: bool,
    /// The sequence number of the group's first unit. A publisher's first unit always starts a group.
    pub group: u64,
    /// Counts the publications of the path on this node; a change tells a reader that the publisher changed.
    pub generation: u32,
    /// The owner's generation. Together with the epoch, it identifies the publisher on every node.
    pub publication: u32,
    /// This node lacks earlier units that others have, so a segment built across the gap must not use the shared name.
    pub missed: bool,
    /// The length of the payload if the relay left it out, because no reader here needed it. Otherwise 0.
    pub omitted_bytes: u32,
    /// Whether the unit came from another node.
    pub is_relayed: bool,
    /// The tracks that apply from this unit on.
    pub tracks: Tracks,
}

/// The memory overhead of an entry besides its payload: the struct, reference counts and handles.
const ENTRY_OVERHEAD_BYTES: usize = size_of::<Entry>() + 64;

impl Entry {
    /// Whether the unit's track has units that depend on earlier ones, as video does.
    pub fn is_dependent(&self) -> bool {
        self.tracks.get(self.unit.track).is_some_and(|track| track.codec.has_dependent_units())
    }

    /// The message of timed data that it holds, if it does.
    pub fn message(&self) -> Option<TimedMessage> {
        TimedMessage::of_unit(&self.unit, self.date.zero)
    }

    /// The same with the path time that has its date.
    pub fn placed_message(&self) -> Option<PlacedMessage> {
        let message = self.message()?;
        Some(PlacedMessage { micros: self.date.path_micros(message.date), message })
    }

    /// Whether this node has only the unit's header.
    pub const fn is_omitted(&self) -> bool {
        self.omitted_bytes > 0
    }

    /// The length of the payload as it was published.
    pub const fn published_bytes(&self) -> usize {
        self.unit.payload.len() + self.omitted_bytes as usize
    }

    /// The bytes that the entry counts against the log's and the node's budgets.
    pub fn weight(&self) -> usize {
        self.unit.payload.len() + ENTRY_OVERHEAD_BYTES
    }
}
