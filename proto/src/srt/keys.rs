//! Payload encryption: key material messages, key wrap and key refresh (sections 3.2.2 and 6).

use core::ops::RangeInclusive;
use core::time::Duration;

use super::Rejection;
use crate::time::Now;

/// The lengths of a passphrase that libsrt accepts.
pub const PASSPHRASE_BYTES: RangeInclusive<usize> = 10..=79;

/// The iterations of [`SrtCrypto::derive_key`].
pub const PBKDF2_ITERATIONS: u32 = 2048;

/// The primitives that SRT needs.
pub trait SrtCrypto: Sync {
    /// Fills `key` by PBKDF2 with HMAC-SHA1 and [`PBKDF2_ITERATIONS`].
    fn derive_key(&self, passphrase: &[u8], salt: &[u8], key: &mut [u8]);

    /// Prepares an AES key of 16, 24 or 32 bytes.
    fn aes(&self, key: &[u8]) -> Box<dyn AesKey>;

    /// Fills `bytes` from a secure generator.
    fn fill_random(&self, bytes: &mut [u8]);
}

/// AES with one key.
pub trait AesKey: Send {
    /// Encrypts one block.
    fn encrypt_block(&self, block: &mut [u8; 16]);

    /// Decrypts one block.
    fn decrypt_block(&self, block: &mut [u8; 16]);

    /// Encrypts or decrypts in counter mode.
    fn apply_keystream(&self, counter: [u8; 16], data: &mut [u8]);
}

/// Packets sent with one key, as in libsrt.
pub(super) const REFRESH_PACKETS: i64 = 1 << 24;

/// Minimum time between key derivations for one peer. Each takes a millisecond.
const DERIVE_INTERVAL: Duration = Duration::from_secs(1);

/// Version 1, type "key material", and the signature.
const PREFIX: [u8; 3] = [0x12, 0x20, 0x29];
const CIPHER_CTR: u8 = 2;
const ENCAPSULATION_SRT: u8 = 2;
/// The initial value of RFC 3394 section 2.2.3.1.
const WRAP_CHECK: [u8; 8] = [0xa6; 8];

/// The keys of a connection. Media flows in one direction, so there is one set.
pub(super) struct SrtKeys {
    crypto: &'static dyn SrtCrypto,
    passphrase: String,
    salt: [u8; 16],
    key_bytes: usize,
    wrapping: Box<dyn AesKey>,
    derived_at: Option<Now>,
    /// The even and the odd key.
    keys: [Option<MediaKey>; 2],
}

struct MediaKey {
    bytes: Vec<u8>,
    aes: Box<dyn AesKey>,
}

/// A parsed key material message.
struct KeyMaterial<'a> {
    /// Bit 0 for the even key, bit 1 for the odd one.
    slots: u8,
    salt: [u8; 16],
    key_bytes: usize,
    wrapped: &'a [u8],
}

impl SrtKeys {
    /// A new salt and even key, for a caller.
    pub(super) fn generate(crypto: &'static dyn SrtCrypto, passphrase: &str, key_bytes: usize) -> Self {
        let mut salt = [0; 16];
        crypto.fill_random(&mut salt);
        let mut keys = Self::empty(crypto, passphrase, salt, key_bytes);
        keys.renew(0);
        keys
    }

    /// The keys in a caller's message.
    pub(super) fn receive(crypto: &'static dyn SrtCrypto, passphrase: &str, message: &[u8]) -> Result<Self, Rejection> {
        let material = KeyMaterial::parse(message)?;
        let mut keys = Self::empty(crypto, passphrase, material.salt, material.key_bytes);
        keys.install(&material)?;
        Ok(keys)
    }

    fn empty(crypto: &'static dyn SrtCrypto, passphrase: &str, salt: [u8; 16], key_bytes: usize) -> Self {
        let mut key = vec![0; key_bytes];
        crypto.derive_key(passphrase.as_bytes(), &salt[8..], &mut key);
        let (passphrase, wrapping) = (passphrase.to_owned(), crypto.aes(&key));
        Self { crypto, passphrase, salt, key_bytes, wrapping, derived_at: None, keys: [None, None] }
    }

    /// Takes the keys of a refresh. Returns whether the message is valid; if not, the old keys stay.
    pub(super) fn update(&mut self, message: &[u8], now: Now) -> bool {
        let Ok(material) = KeyMaterial::parse(message) else { return false };
        if (material.salt, material.key_bytes) == (self.salt, self.key_bytes) {
            return self.install(&material).is_ok();
        }
        if self.derived_at.is_some_and(|at| now.since(at) < DERIVE_INTERVAL) {
            return false;
        }
        let is_valid = Self::receive(self.crypto, &self.passphrase, message).map(|keys| *self = keys).is_ok();
        self.derived_at = Some(now);
        is_valid
    }

    fn install(&mut self, material: &KeyMaterial<'_>) -> Result<(), Rejection> {
        let plain = unwrap_keys(&*self.wrapping, material.wrapped).ok_or(Rejection::BAD_SECRET)?;
        let slots = (0..2).filter(|slot| material.slots >> slot & 1 == 1);
        for (slot, key) in slots.zip(plain.chunks_exact(self.key_bytes)) {
            self.keys[slot] = Some(MediaKey { bytes: key.to_vec(), aes: self.crypto.aes(key) });
        }
        Ok(())
    }

    /// Puts a new random key into a slot: 0 is even and 1 is odd.
    pub(super) fn renew(&mut self, slot: usize) {
        let mut bytes = vec![0; self.key_bytes];
        self.crypto.fill_random(&mut bytes);
        self.keys[slot] = Some(MediaKey { aes: self.crypto.aes(&bytes), bytes });
    }

    /// The first slot that has a key.
    pub(super) const fn first_slot(&self) -> usize {
        if self.keys[0].is_some() { 0 } else { 1 }
    }

    pub(super) const fn key_bytes(&self) -> usize {
        self.key_bytes
    }

    /// The message that announces the keys.
    pub(super) fn message(&self) -> Vec<u8> {
        let slots = u8::from(self.keys[0].is_some()) | u8::from(self.keys[1].is_some()) << 1;
        let plain: Vec<u8> = self.keys.iter().flatten().flat_map(|key| key.bytes.iter().copied()).collect();
        let fields = [slots, 0, 0, 0, 0, CIPHER_CTR, 0, ENCAPSULATION_SRT, 0, 0, 0, 4, (self.key_bytes / 4) as u8];
        [&PREFIX[..], &fields, &self.salt, &wrap_keys(&*self.wrapping, &plain)].concat()
    }

    /// Encrypts or decrypts a payload. Returns false if the slot has no key.
    pub(super) fn apply(&self, slot: usize, sequence: u32, payload: &mut [u8]) -> bool {
        let Some(Some(key)) = self.keys.get(slot) else { return false };
        let counter = u128::from_be_bytes(self.salt) & !0xffff ^ u128::from(sequence) << 16;
        key.aes.apply_keystream(counter.to_be_bytes(), payload);
        true
    }
}

impl<'a> KeyMaterial<'a> {
    fn parse(message: &'a [u8]) -> Result<Self, Rejection> {
        let (head, rest) = message.split_first_chunk::<16>().ok_or(Rejection::ROGUE)?;
        let (salt, wrapped) = rest.split_first_chunk().ok_or(Rejection::ROGUE)?;
        if head[8] != CIPHER_CTR {
            return Err(Rejection::CIPHER);
        }
        let (slots, key_bytes) = (head[3] & 3, usize::from(head[15]) * 4);
        let is_valid = head[..3] == PREFIX
            && head[14] == 4
            && slots != 0
            && matches!(key_bytes, 16 | 24 | 32)
            && wrapped.len() == WRAP_CHECK.len() + key_bytes * slots.count_ones() as usize;
        is_valid.then_some(Self { slots, salt: *salt, key_bytes, wrapped }).ok_or(Rejection::ROGUE)
    }
}

/// RFC 3394 section 2.2.1. aws-lc-rs has no key wrap for AES-192.
fn wrap_keys(aes: &dyn AesKey, plain: &[u8]) -> Vec<u8> {
    let (mut check, mut halves) = (u64::from_be_bytes(WRAP_CHECK), plain.as_chunks::<8>().0.to_vec());
    for step in 0..6 * halves.len() {
        let at = step % halves.len();
        let mut block = join(check, halves[at]);
        aes.encrypt_block(&mut block);
        (check, halves[at]) = split(block);
        check ^= step as u64 + 1;
    }
    [&check.to_be_bytes(), halves.as_flattened()].concat()
}

/// RFC 3394 section 2.2.2. Returns `None` if the wrapping key is wrong.
fn unwrap_keys(aes: &dyn AesKey, wrapped: &[u8]) -> Option<Vec<u8>> {
    let (check, halves) = wrapped.as_chunks::<8>().0.split_first()?;
    let (mut check, mut halves) = (u64::from_be_bytes(*check), halves.to_vec());
    for step in (0..6 * halves.len()).rev() {
        let at = step % halves.len();
        let mut block = join(check ^ (step as u64 + 1), halves[at]);
        aes.decrypt_block(&mut block);
        (check, halves[at]) = split(block);
    }
    (check.to_be_bytes() == WRAP_CHECK).then(|| halves.into_flattened())
}

const fn join(high: u64, low: [u8; 8]) -> [u8; 16] {
    ((high as u128) << 64 | u64::from_be_bytes(low) as u128).to_be_bytes()
}

const fn split(block: [u8; 16]) -> (u64, [u8; 8]) {
    let block = u128::from_be_bytes(block);
    ((block >> 64) as u64, (block as u64).to_be_bytes())
}
