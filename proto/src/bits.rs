//! A bit reader and writer for the parameters of codecs (ITU-T H.264 sections 7.2 and 9.1).

/// The input ended in the middle of a syntax element.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("bitstream ended early")]
pub struct EndOfBits;

/// Reads most significant bit first from a slice.
#[derive(Clone, Debug)]
pub struct BitReader<'a> {
    bytes: &'a [u8],
    bit: usize,
}

impl<'a> BitReader<'a> {
    /// Starts at the first bit of `bytes`.
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, bit: 0 }
    }

    /// Returns the number of unread bits.
    pub const fn remaining(&self) -> usize {
        self.bytes.len() * 8 - self.bit
    }

    /// Reads one bit as a flag.
    pub fn flag(&mut self) -> Result<bool, EndOfBits> {
        Ok(self.bits(1)? == 1)
    }

    /// Reads up to 32 bits as an unsigned integer.
    pub fn bits(&mut self, count: u32) -> Result<u32, EndOfBits> {
        debug_assert!(count <= 32);
        if self.remaining() < count as usize {
            return Err(EndOfBits);
        }
        let mut value = 0u64;
        for _ in 0..count {
            let byte = self.bytes[self.bit / 8];
            value = value << 1 | u64::from(byte >> (7 - self.bit % 8) & 1);
            self.bit += 1;
        }
        Ok(value as u32)
    }

    /// Skips `count` bits.
    pub fn skip(&mut self, count: usize) -> Result<(), EndOfBits> {
        if self.remaining() < count {
            return Err(EndOfBits);
        }
        self.bit += count;
        Ok(())
    }

    /// Reads an unsigned Exp-Golomb code, `ue(v)` (ITU-T H.264 section 9.1).
    pub fn ue(&mut self) -> Result<u32, EndOfBits> {
        let mut zeros = 0;
        while !self.flag()? {
            zeros += 1;
            if zeros > 31 {
                return Err(EndOfBits);
            }
        }
        Ok((1u32 << zeros) - 1 + self.bits(zeros)?)
    }

    /// Reads a signed Exp-Golomb code, `se(v)` (ITU-T H.264 section 9.1.1).
    pub fn se(&mut self) -> Result<i32, EndOfBits> {
        let k = self.ue()? as i64;
        Ok(if k % 2 == 1 { (k + 1) / 2 } else { -(k / 2) } as i32)
    }
}

/// Writes bits, most significant first.
#[derive(Default)]
pub(crate) struct BitWriter {
    pub(crate) bytes: Vec<u8>,
    used: u32,
}

impl BitWriter {
    pub(crate) fn put(&mut self, value: u32, count: u32) {
        for bit in (0..count).rev() {
            if self.used.is_multiple_of(8) {
                self.bytes.push(0);
            }
            if let Some(last) = self.bytes.last_mut() {
                *last |= ((value >> bit & 1) as u8) << (7 - self.used % 8);
            }
            self.used += 1;
        }
    }

    /// Leaves the rest of the current byte zero.
    pub(crate) const fn align(&mut self) {
        self.used = self.used.next_multiple_of(8);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_unsigned_exp_golomb() {
        // 1, 010, 011, 00100, 00101 => 0, 1, 2, 3, 4
        let mut reader = BitReader::new(&[0b1010_0110, 0b0100_0010, 0b1000_0000]);
        let read: Vec<u32> = (0..5).map(|_| reader.ue().unwrap()).collect();
        assert_eq!(read, [0, 1, 2, 3, 4]);
    }

    #[test]
    fn reads_signed_exp_golomb() {
        let mut reader = BitReader::new(&[0b1010_0110, 0b0100_0010, 0b1000_0000]);
        let read: Vec<i32> = (0..5).map(|_| reader.se().unwrap()).collect();
        assert_eq!(read, [0, 1, -1, 2, -2]);
    }

    #[test]
    fn truncated_input_is_an_error() {
        let mut reader = BitReader::new(&[0]);
        assert_eq!(reader.ue(), Err(EndOfBits));
        assert_eq!(BitReader::new(&[]).bits(1), Err(EndOfBits));
        assert_eq!(BitReader::new(&[0; 9]).ue(), Err(EndOfBits));
    }
}
