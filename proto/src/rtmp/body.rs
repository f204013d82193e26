//! A message payload, stored as slices of the receive buffer.

use bytes::{Bytes, BytesMut};
use smallvec::SmallVec;

/// A message payload, with one slice per received piece. Reads consume bytes from the front without copying.
#[derive(Clone, Debug, Default)]
pub struct MessageBody {
    slices: SmallVec<Bytes, 2>,
    /// Index of the first unread slice.
    first: usize,
    bytes: usize,
}

impl MessageBody {
    /// Appends a slice.
    pub fn push(&mut self, slice: Bytes) {
        if !slice.is_empty() {
            self.bytes += slice.len();
            self.slices.push(slice);
        }
    }

    /// Returns the number of unread bytes.
    pub const fn len(&self) -> usize {
        self.bytes
    }

    /// Whether all bytes have been read.
    pub const fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Returns the unread slices in order. None of them is empty.
    pub fn slices(&self) -> &[Bytes] {
        &self.slices[self.first..]
    }

    /// Reads the next `N` bytes. Consumes nothing if fewer remain.
    pub fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let array = self.peek()?;
        self.advance(N);
        Some(array)
    }

    /// Returns the next `N` bytes without consuming them.
    pub fn peek<const N: usize>(&self) -> Option<[u8; N]> {
        if self.bytes < N {
            return None;
        }
        let mut array = [0; N];
        let all = self.slices().iter().flat_map(|slice| slice.iter());
        array.iter_mut().zip(all).for_each(|(to, byte)| *to = *byte);
        Some(array)
    }

    /// Reads one byte.
    pub fn byte(&mut self) -> Option<u8> {
        self.array::<1>().map(|[byte]| byte)
    }

    /// Reads a big-endian unsigned 24-bit integer.
    pub fn u24(&mut self) -> Option<u32> {
        self.array::<3>().map(|[a, b, c]| u32::from_be_bytes([0, a, b, c]))
    }

    /// Reads a big-endian signed 24-bit integer.
    pub fn i24(&mut self) -> Option<i32> {
        self.u24().map(|value| ((value << 8) as i32) >> 8)
    }

    /// Splits off the next `count` bytes as a separate body. Consumes nothing if fewer remain.
    pub fn split_to(&mut self, count: usize) -> Option<MessageBody> {
        if self.bytes < count {
            return None;
        }
        let mut front = MessageBody::default();
        let mut missing = count;
        while missing > 0 {
            let slice = &mut self.slices[self.first];
            if slice.len() <= missing {
                missing -= slice.len();
                front.push(core::mem::take(slice));
                self.first += 1;
            } else {
                front.push(slice.split_to(missing));
                missing = 0;
            }
        }
        self.bytes -= count;
        Some(front)
    }

    /// Returns the unread bytes as one buffer. Copies only if they span several slices.
    pub fn to_bytes(&self) -> Bytes {
        match self.slices() {
            [] => Bytes::new(),
            [only] => only.clone(),
            several => {
                let mut joined = BytesMut::with_capacity(self.bytes);
                several.iter().for_each(|slice| joined.extend_from_slice(slice));
                joined.freeze()
            }
        }
    }

    /// Copies the unread bytes, for long-lived data that must not keep the receive buffer alive.
    pub fn copied(&self) -> Bytes {
        let mut copy = BytesMut::with_capacity(self.bytes);
        self.slices().iter().for_each(|slice| copy.extend_from_slice(slice));
        copy.freeze()
    }

    /// Returns the number of unread slices.
    pub fn count(&self) -> usize {
        self.slices.len() - self.first
    }

    /// Merges the slices from index `from` onwards into one.
    pub(super) fn join_from(&mut self, from: usize) {
        let tail: SmallVec<Bytes, 2> = self.slices.drain(self.first + from..).collect();
        let bytes: usize = tail.iter().map(Bytes::len).sum();
        let mut joined = BytesMut::with_capacity(bytes);
        tail.iter().for_each(|slice| joined.extend_from_slice(slice));
        self.slices.push(joined.freeze());
    }

    fn advance(&mut self, count: usize) {
        self.bytes -= count;
        let mut missing = count;
        while missing > 0 {
            let slice = &mut self.slices[self.first];
            let taken = slice.len().min(missing);
            let _ = slice.split_to(taken);
            missing -= taken;
            self.first += usize::from(slice.is_empty());
        }
    }
}

impl From<Bytes> for MessageBody {
    fn from(bytes: Bytes) -> Self {
        let mut body = Self::default();
        body.push(bytes);
        body
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body() -> MessageBody {
        let mut body = MessageBody::default();
        [&b"ab"[..], b"", b"cde", b"f"].into_iter().for_each(|slice| body.push(Bytes::from_static(slice)));
        body
    }

    #[test]
    fn reading_crosses_slices() {
        let mut body = body();
        assert_eq!((body.peek::<3>(), body.len()), (Some(*b"abc"), 6));
        assert_eq!(body.array::<3>(), Some(*b"abc"));
        assert_eq!(body.split_to(2).unwrap().to_bytes(), &b"de"[..]);
        assert_eq!(body.array::<2>(), None);
        assert_eq!((body.byte(), body.byte(), body.is_empty()), (Some(b'f'), None, true));
    }

    #[test]
    fn split_shares_memory() {
        let whole = Bytes::from_static(b"0123456789");
        let mut body = MessageBody::from(whole.clone());
        let front = body.split_to(4).unwrap();
        assert_eq!(front.slices()[0].as_ptr(), whole.as_ptr());
        assert_eq!(body.to_bytes().as_ptr(), whole[4..].as_ptr());
    }

    #[test]
    fn reads_signed_and_unsigned_24_bit() {
        let mut body = MessageBody::from(Bytes::from_static(&[0xff, 0xff, 0xfe, 0, 1, 0]));
        assert_eq!((body.i24(), body.u24()), (Some(-2), Some(256)));
    }

    #[test]
    fn joining_slices_preserves_bytes() {
        let mut body = body();
        body.array::<1>();
        body.join_from(1);
        assert_eq!((body.count(), body.to_bytes()), (2, Bytes::from_static(b"bcdef")));
    }
}
