//! Files that are encrypted as for MediaMTX: the base64 of a nonce and a NaCl secretbox, whose key is in `MTX_CONFKEY`.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use poly1305::Poly1305;
use poly1305::universal_hash::KeyInit as _;
use salsa20::XSalsa20;
use salsa20::cipher::{KeyIvInit as _, StreamCipher as _};

use super::env::{KEY_VARIABLE, split_prefix};
use crate::syntax::encoding::{self, DecodedText};

const KEY_BYTES: usize = 32;
const NONCE_BYTES: usize = 24;
const TAG_BYTES: usize = 16;

/// The base64 of a nonce and a tag, which is an empty file once it is encrypted.
const TEXT_BYTES_MIN: usize = 56;

/// Returns the name and the value of the variable that holds the key.
pub(super) fn key_variable(environment: &[(String, String)]) -> Option<&(String, String)> {
    let is_key = |name: &str| split_prefix(name).is_some_and(|(_, name)| name == KEY_VARIABLE);
    environment.iter().filter(|(name, _)| is_key(name)).max_by_key(|(name, _)| split_prefix(name))
}

/// Whether a file has only the characters of base64. A file with keys has at least one colon.
fn is_encrypted(text: &str) -> bool {
    let is_base64 = |byte: u8| byte.is_ascii_alphanumeric() || b"+/=\r\n".contains(&byte);
    let text = text.trim();
    text.len() >= TEXT_BYTES_MIN && text.bytes().all(is_base64)
}

/// Decrypts the content of a file if it is encrypted. The error says why that failed.
pub(super) fn decrypted(saved: DecodedText, environment: &[(String, String)]) -> Result<DecodedText, String> {
    if !is_encrypted(&saved.text) {
        return Ok(saved);
    }
    let (variable, secret) = key_variable(environment).ok_or("it is encrypted: put its key into MTX_CONFKEY")?;
    // `base64` breaks its output into lines.
    let joined: String = saved.text.split_whitespace().collect();
    let bytes = STANDARD.decode(joined).map_err(|_| "it is encrypted, but its base64 is cut short or damaged")?;

    // MediaMTX derives no key: it pads the text with zeros, or cuts it.
    let mut key = [0; KEY_BYTES];
    for (byte, given) in key.iter_mut().zip(secret.bytes()) {
        *byte = given;
    }
    let opened = open(&key, &bytes).ok_or_else(|| format!("{variable} is not its key, or the file is damaged"))?;
    Ok(encoding::decode(opened))
}

/// Opens a secretbox that follows its nonce. Returns `None` if it is not authentic.
fn open(key: &[u8; KEY_BYTES], bytes: &[u8]) -> Option<Vec<u8>> {
    let (nonce, rest) = bytes.split_first_chunk::<NONCE_BYTES>()?;
    let (tag, sealed) = rest.split_first_chunk::<TAG_BYTES>()?;
    let mut cipher = XSalsa20::new(key.into(), nonce.into());

    // The start of the key stream is the authenticator's key.
    let mut tag_key = poly1305::Key::default();
    cipher.apply_keystream(&mut tag_key);
    verify_slices_are_equal(&Poly1305::new(&tag_key).compute_unpadded(sealed), tag).ok()?;

    let mut text = sealed.to_vec();
    cipher.apply_keystream(&mut text);
    Some(text)
}
