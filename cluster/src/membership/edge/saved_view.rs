//! The file in which an edge keeps its view. It is a cache: one that cannot be read is fetched again.

use bincode::{Decode, Encode};
use sha2::{Digest as _, Sha256};
use weft_proto::wire::view::{CentreStatus, ViewCursor};
use weft_proto::wire::{state_from_bytes, to_bytes};

use crate::ownership::{NodeId, State};

/// The file begins with this, followed by the SHA-256 of the rest.
const MAGIC: &[u8] = b"weft view 1\n";

/// A view as it is stored.
#[derive(Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct SavedView<S = State> {
    pub(crate) node: NodeId,
    pub(crate) cursor: ViewCursor,
    pub(crate) centre: CentreStatus,
    /// Last, because it has optional parts at its end.
    pub(crate) state: S,
}

impl SavedView {
    /// Returns `None` if the file is damaged, of another format, or of another node.
    pub(crate) fn read(bytes: &[u8], node: NodeId) -> Option<Self> {
        let (digest, body) = bytes.strip_prefix(MAGIC)?.split_first_chunk::<32>()?;
        let is_intact = *digest == <[u8; 32]>::from(Sha256::digest(body));
        is_intact.then(|| state_from_bytes::<Self>(body))?.filter(|view| view.node == node)
    }
}

impl SavedView<&State> {
    pub(crate) fn write(&self) -> Vec<u8> {
        let body = to_bytes(self);
        [MAGIC, &Sha256::digest(&body), &body].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ownership::Entry;

    #[test]
    fn only_the_intact_file_of_this_node_is_read() {
        let mut state = State::default();
        state.apply(1, &Entry::RaiseBase { base: 7 });
        let (node, cursor) = (NodeId(3), ViewCursor { index: 9, ..ViewCursor::default() });
        let bytes = SavedView { node, cursor, centre: CentreStatus::default(), state: &state }.write();
        assert_eq!(
            SavedView::read(&bytes, node),
            Some(SavedView { node, cursor, centre: CentreStatus::default(), state })
        );
        assert_eq!(SavedView::read(&bytes, NodeId(4)), None);
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            assert_eq!((SavedView::read(&damaged, node), SavedView::read(&bytes[..at], node)), (None, None));
        }
    }
}
