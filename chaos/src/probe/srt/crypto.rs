//! The primitives that SRT needs, from aws-lc-rs.

use aws_lc_rs::cipher::{self, DecryptingKey, DecryptionContext, EncryptingKey, EncryptionContext, UnboundCipherKey};
use aws_lc_rs::pbkdf2::{PBKDF2_HMAC_SHA1, derive};
use weft_proto::srt::{AesKey, PBKDF2_ITERATIONS, SrtCrypto};

pub(super) struct ProbeCrypto;

/// Single blocks are only needed for key exchange, so only counter mode is prepared.
struct ProbeKey {
    bytes: Vec<u8>,
    counter: EncryptingKey,
}

impl SrtCrypto for ProbeCrypto {
    fn derive_key(&self, passphrase: &[u8], salt: &[u8], key: &mut [u8]) {
        derive(PBKDF2_HMAC_SHA1, PBKDF2_ITERATIONS.try_into().expect("not zero"), salt, passphrase, key);
    }

    fn aes(&self, key: &[u8]) -> Box<dyn AesKey> {
        Box::new(ProbeKey { bytes: key.to_vec(), counter: EncryptingKey::ctr(unbound(key)).expect("AES-CTR") })
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        rand::fill(bytes);
    }
}

impl AesKey for ProbeKey {
    fn encrypt_block(&self, block: &mut [u8; 16]) {
        EncryptingKey::ecb(unbound(&self.bytes)).and_then(|key| key.encrypt(block)).expect("AES-ECB");
    }

    fn decrypt_block(&self, block: &mut [u8; 16]) {
        let key = DecryptingKey::ecb(unbound(&self.bytes)).expect("AES-ECB");
        key.decrypt(block, DecryptionContext::None).expect("AES-ECB");
    }

    fn apply_keystream(&self, counter: [u8; 16], data: &mut [u8]) {
        self.counter.less_safe_encrypt(data, EncryptionContext::Iv128(counter.into())).expect("AES-CTR");
    }
}

fn unbound(key: &[u8]) -> UnboundCipherKey {
    let algorithm = [&cipher::AES_128, &cipher::AES_192, &cipher::AES_256][key.len() / 8 - 2];
    UnboundCipherKey::new(algorithm, key).expect("the algorithm fits the key")
}
