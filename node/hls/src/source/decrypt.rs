//! Segments that are encrypted as a whole (RFC 8216 section 4.3.2.4, `AES-128`).

use aws_lc_rs::cipher::{AES_128, DecryptionContext, StreamingDecryptingKey, UnboundCipherKey};
use aws_lc_rs::iv::FixedLength;

/// The size of a key, an IV and a block, in bytes.
const BLOCK: usize = 16;

/// Decrypts one segment incrementally.
pub(super) struct Decryptor(StreamingDecryptingKey);

/// Decryption failed.
#[derive(Clone, Copy, Debug)]
pub(super) struct DecryptError;

impl Decryptor {
    pub(super) fn new(key: &[u8], iv: [u8; 16]) -> Result<Self, DecryptError> {
        let key = UnboundCipherKey::new(&AES_128, key).map_err(|_| DecryptError)?;
        let iv = DecryptionContext::Iv128(FixedLength::from(iv));
        StreamingDecryptingKey::cbc_pkcs7(key, iv).map(Self).map_err(|_| DecryptError)
    }

    /// Decrypts the next chunk.
    pub(super) fn update(&mut self, bytes: &[u8]) -> Result<Vec<u8>, DecryptError> {
        let mut plain = vec![0; bytes.len() + BLOCK];
        let written = self.0.update(bytes, &mut plain).map_err(|_| DecryptError)?.written().len();
        plain.truncate(written);
        Ok(plain)
    }

    /// Returns the final bytes, without padding.
    pub(super) fn finish(self) -> Result<Vec<u8>, DecryptError> {
        let mut plain = vec![0; BLOCK];
        let written = self.0.finish(&mut plain).map_err(|_| DecryptError)?.written().len();
        plain.truncate(written);
        Ok(plain)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decrypts_any_chunk_size() {
        // openssl enc -aes-128-cbc -K 000102030405060708090a0b0c0d0e0f -iv 000000000000000000000000000000ff
        let key: Vec<u8> = (0..16).collect();
        let iv = 255u128.to_be_bytes();
        let secret = CIPHER;
        for portion in [1, 7, 16, 100] {
            let mut decryptor = Decryptor::new(&key, iv).unwrap();
            let mut plain = Vec::new();
            for portion in secret.chunks(portion) {
                plain.extend(decryptor.update(portion).unwrap());
            }
            plain.extend(decryptor.finish().unwrap());
            assert_eq!(plain, b"twenty-one bytes long");
        }
        let mut cut = Decryptor::new(&key, iv).unwrap();
        cut.update(&secret[..20]).unwrap();
        assert!(cut.finish().is_err());
        assert!(Decryptor::new(&key[..5], iv).is_err());
    }

    const CIPHER: [u8; 32] = [
        0x6f, 0x6d, 0xcb, 0xc0, 0x31, 0x77, 0xd7, 0xe5, 0x71, 0x62, 0x52, 0x2e, 0xe3, 0x94, 0xdb, 0x4a, 0xca, 0x4e,
        0x81, 0x0a, 0xf4, 0xa9, 0x1c, 0xca, 0x37, 0x15, 0x25, 0x2c, 0xf9, 0xc7, 0x43, 0x9a,
    ];
}
