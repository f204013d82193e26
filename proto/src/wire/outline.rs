//! The outline that the second storage keeps beside each recorded segment.

use bincode::{Decode, Encode};

use super::recording::StoredFragment;
use super::{state_from_bytes, to_bytes};

/// Identifies an outline, and its version.
const OUTLINE_MAGIC: &[u8] = b"weft-outline-1\n";

/// A segment without its media. Finding the fragments in the object itself would take a request for each.
#[derive(Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct StoredOutline {
    /// The content of `moov`, or the tables of a transport stream.
    pub header: Vec<u8>,
    /// In the order of their offsets.
    pub fragments: Vec<StoredFragment>,
}

impl StoredOutline {
    /// Encodes the object.
    pub fn to_bytes(&self) -> Vec<u8> {
        [OUTLINE_MAGIC, &to_bytes(self)].concat()
    }

    /// Decodes an object. Returns `None` if it is damaged, or of another version.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        state_from_bytes(bytes.strip_prefix(OUTLINE_MAGIC)?)
    }

    /// Returns the next fragments from `offset`, with about `bytes_max` of headers.
    pub fn fragments_from(&self, offset: u64, bytes_max: usize) -> Vec<StoredFragment> {
        let first = self.fragments.partition_point(|fragment| fragment.offset < offset || fragment.data.end <= offset);
        let mut bytes = 0;
        let fits = |fragment: &&StoredFragment| {
            let has_space = bytes < bytes_max;
            bytes += fragment.moof.len();
            has_space
        };
        self.fragments[first..].iter().take_while(fits).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outline_keeps_its_format() {
        let fragment = |offset| StoredFragment { offset, moof: vec![9], data: offset + 2..offset + 10 };
        let outline = StoredOutline { header: vec![1], fragments: vec![fragment(10), fragment(20)] };
        let bytes = b"weft-outline-1\n\x01\x01\x02\x0a\x01\x09\x0c\x14\x14\x01\x09\x16\x1e";
        assert_eq!(outline.to_bytes(), bytes);
        assert_eq!(StoredOutline::from_bytes(&bytes[..bytes.len() - 1]), None);
        let counts = [(0, 9), (0, 1), (20, 9), (30, 9)].map(|(offset, max)| outline.fragments_from(offset, max).len());
        assert_eq!((counts, StoredOutline::from_bytes(bytes)), ([2, 1, 1, 0], Some(outline)));
    }
}
