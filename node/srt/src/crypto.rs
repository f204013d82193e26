//! SRT's cryptographic primitives, from aws-lc-rs.

use std::num::NonZeroU32;

use aws_lc_rs::cipher::{
    AES_128, AES_192, AES_256, DecryptingKey, DecryptionContext, EncryptingKey, EncryptionContext, UnboundCipherKey,
};
use aws_lc_rs::{pbkdf2, rand};
use weft_proto::srt::{AesKey, PBKDF2_ITERATIONS, SrtConnection, SrtCrypto};

pub(super) struct AwsLcCrypto;

struct AwsLcAes {
    encrypting: EncryptingKey,
    decrypting: DecryptingKey,
    counter: EncryptingKey,
}

/// A socket id that others cannot guess, so that they cannot inject packets.
pub(super) fn random_socket_id() -> u32 {
    let mut bytes = [0; 4];
    AwsLcCrypto.fill_random(&mut bytes);
    SrtConnection::socket_id_from(u32::from_be_bytes(bytes))
}

impl SrtCrypto for AwsLcCrypto {
    fn derive_key(&self, passphrase: &[u8], salt: &[u8], key: &mut [u8]) {
        let iterations = const { NonZeroU32::new(PBKDF2_ITERATIONS).unwrap() };
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA1, iterations, salt, passphrase, key);
    }

    fn aes(&self, key: &[u8]) -> Box<dyn AesKey> {
        let algorithm = match key.len() {
            16 => &AES_128,
            24 => &AES_192,
            _ => &AES_256,
        };
        let unbound = || UnboundCipherKey::new(algorithm, key).expect("a key of 16, 24 or 32 bytes");
        Box::new(AwsLcAes {
            encrypting: EncryptingKey::ecb(unbound()).expect("AES has ECB mode"),
            decrypting: DecryptingKey::ecb(unbound()).expect("AES has ECB mode"),
            counter: EncryptingKey::ctr(unbound()).expect("AES has counter mode"),
        })
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        rand::fill(bytes).expect("the system has a random generator");
    }
}

impl AesKey for AwsLcAes {
    fn encrypt_block(&self, block: &mut [u8; 16]) {
        self.encrypting.encrypt(block).expect("a whole block");
    }

    fn decrypt_block(&self, block: &mut [u8; 16]) {
        self.decrypting.decrypt(block, DecryptionContext::None).expect("a whole block");
    }

    fn apply_keystream(&self, counter: [u8; 16], data: &mut [u8]) {
        let context = EncryptionContext::Iv128(counter.into());
        self.counter.less_safe_encrypt(data, context).expect("counter mode takes any length");
    }
}
