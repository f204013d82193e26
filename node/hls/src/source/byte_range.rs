//! Cuts a byte range out of a whole file, for servers that ignore `Range` (RFC 9110 section 14.2 allows that).

use bytes::Bytes;

/// The offset and the length of a part of a resource.
pub(super) type ByteRange = (u64, u64);

/// The part of a body that is still to be skipped, and the part after it that is still wanted.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RangeCutter {
    skip: u64,
    remaining: u64,
}

impl RangeCutter {
    /// For a 200 response to a range request. `None` if the body is exactly the range, as some servers send it with that status.
    pub(super) fn new((start, length): ByteRange, body_length: Option<u64>) -> Option<Self> {
        (body_length != Some(length)).then_some(Self { skip: start, remaining: length })
    }

    /// The bytes of the body's next chunk that are inside the range.
    pub(super) fn cut(&mut self, chunk: &Bytes) -> Bytes {
        let length = chunk.len() as u64;
        let skipped = self.skip.min(length);
        let taken = self.remaining.min(length - skipped);
        self.skip -= skipped;
        self.remaining -= taken;
        chunk.slice(skipped as usize..(skipped + taken) as usize)
    }

    pub(super) const fn is_complete(&self) -> bool {
        self.remaining == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_is_cut_across_chunks() {
        let mut cutter = RangeCutter::new((4, 4), None).unwrap();
        let parts = ["abc", "def", "ghi"].map(|chunk| (cutter.cut(&Bytes::from(chunk)), cutter.is_complete()));
        assert_eq!(parts, [("".into(), false), ("ef".into(), false), ("gh".into(), true)]);
    }

    #[test]
    fn body_as_long_as_the_range_is_not_cut() {
        assert_eq!(RangeCutter::new((100, 4), Some(4)), None);
        assert!(RangeCutter::new((0, 4), Some(5)).is_some());
    }
}
