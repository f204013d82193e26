//! The MIKEY messages (RFC 3830) that carry SRTP keys in SDP and in the `KeyMgmt` header (RFC 4567).
//!
//! RTSPS uses only the form with a key in the clear, because TLS protects it. For the same reason the message's
//! timestamp is not checked, which also admits cameras with an unset clock.

use core::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::time::{NtpTime, WallClock};

/// The length of a master salt for AES in counter mode (RFC 3711 section 8.2).
pub const SALT_BYTES: usize = 14;

/// The length of an HMAC-SHA1-80 tag.
pub const TAG_BYTES: usize = 10;

/// Payload types (section 6.1).
const LAST: u8 = 0;
const KEMAC: u8 = 1;
const TIMESTAMP: u8 = 5;
const IDENTITY: u8 = 6;
const POLICY: u8 = 10;
const RANDOM: u8 = 11;
const EXTENSION: u8 = 21;

/// SRTP policy parameters (section 6.10.1).
const CIPHER: u8 = 0;
const CIPHER_KEY_LENGTH: u8 = 1;
const AUTHENTICATION: u8 = 2;
const AUTHENTICATION_KEY_LENGTH: u8 = 3;
const ENCRYPTS_RTP: u8 = 7;
const ENCRYPTS_RTCP: u8 = 8;
const AUTHENTICATES_RTP: u8 = 10;
const TAG_LENGTH: u8 = 11;

/// Key types (section 6.13).
const TEK: u8 = 2;
const TEK_AND_SALT: u8 = 3;

/// The keying of one sender, for AES in counter mode with HMAC-SHA1-80.
#[derive(Clone, PartialEq, Eq)]
pub struct MasterKey {
    /// 16 or 32 bytes.
    pub key: Vec<u8>,
    /// The master salt.
    pub salt: [u8; SALT_BYTES],
    /// The master key identifier that each packet carries; usually empty.
    pub identifier: Vec<u8>,
    /// The SSRC and the current rollover counter of each announced stream.
    pub rollovers: Vec<(u32, u32)>,
}

/// The reason a key cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MikeyError {
    /// The message is truncated, or has no key.
    #[error("malformed MIKEY message")]
    Malformed,
    /// The message needs a key exchange or a key derivation.
    #[error("unsupported MIKEY message: only an unencrypted traffic key is supported")]
    KeyExchange,
    /// The policy names other algorithms.
    #[error("unsupported SRTP policy: only AES-CM with HMAC-SHA1-80 is supported")]
    Policy,
}

impl fmt::Debug for MasterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MasterKey").finish_non_exhaustive()
    }
}

impl MasterKey {
    /// Parses a message in Base64, as in SDP.
    pub fn from_base64(text: &str) -> Result<Self, MikeyError> {
        Self::parse(&STANDARD.decode(text.trim()).map_err(|_| MikeyError::Malformed)?)
    }

    /// Parses a `KeyMgmt` header.
    pub fn from_header(value: &str) -> Result<Self, MikeyError> {
        // The URI precedes the data, and may contain anything.
        let data = value.rsplit(';').find_map(|part| part.trim().strip_prefix("data="));
        Self::from_base64(data.ok_or(MikeyError::Malformed)?.trim_matches('"'))
    }

    /// Parses a message.
    pub fn parse(message: &[u8]) -> Result<Self, MikeyError> {
        let mut input = Fields(message);
        let [version, data_type, mut next, _, _, _, _, _, sessions, _] = input.array()?;
        if (version, data_type) != (1, 0) {
            return Err(MikeyError::KeyExchange);
        }
        let (mut rollovers, mut found) = (Vec::new(), None);
        for _ in 0..sessions {
            let [_policy] = input.array()?;
            rollovers.push((u32::from_be_bytes(input.array()?), u32::from_be_bytes(input.array()?)));
        }
        while next != LAST {
            let [following, first] = input.array()?;
            match next {
                // A counter has 32 bits, and the NTP formats have 64.
                TIMESTAMP => _ = input.take(if first == 2 { 4 } else { 8 })?,
                RANDOM => _ = input.take(first.into())?,
                IDENTITY | EXTENSION => _ = input.sized()?,
                POLICY => {
                    let [_protocol] = input.array()?;
                    check_policy(Fields(input.sized()?))?;
                }
                KEMAC => {
                    let (keys, [mac]) = (input.sized()?, input.array()?);
                    if (first, mac) != (0, 0) {
                        return Err(MikeyError::KeyExchange);
                    }
                    found = Some(parse_key(Fields(keys))?);
                }
                _ => return Err(MikeyError::KeyExchange),
            }
            next = following;
        }
        Ok(Self { rollovers, ..found.ok_or(MikeyError::Malformed)? })
    }

    /// Writes the message in Base64. Peers compare `now` with their own clock.
    pub fn to_base64(&self, now: WallClock, random: [u8; 16]) -> String {
        let mut out = vec![1, 0, TIMESTAMP, 0];
        out.extend_from_slice(&random[..4]);
        out.extend([self.rollovers.len() as u8, 0]);
        for (ssrc, rollovers) in &self.rollovers {
            out.extend([0].into_iter().chain(ssrc.to_be_bytes()).chain(rollovers.to_be_bytes()));
        }
        out.extend([RANDOM, 0].into_iter().chain(NtpTime::from_wall(now).0.to_be_bytes()));
        out.extend([POLICY, 16].into_iter().chain(random));
        let policy = [
            (CIPHER, 1),
            (CIPHER_KEY_LENGTH, self.key.len() as u8),
            (AUTHENTICATION, 1),
            (AUTHENTICATION_KEY_LENGTH, 20),
            (ENCRYPTS_RTP, 1),
            (ENCRYPTS_RTCP, 1),
            (AUTHENTICATES_RTP, 1),
            (TAG_LENGTH, TAG_BYTES as u8),
        ];
        out.extend([KEMAC, 0, 0, 0, 3 * policy.len() as u8]);
        out.extend(policy.into_iter().flat_map(|(name, value)| [name, 1, value]));
        let has_identifier = !self.identifier.is_empty();
        let mut key = vec![LAST, TEK << 4 | u8::from(has_identifier), 0, (self.key.len() + SALT_BYTES) as u8];
        key.extend(self.key.iter().chain(&self.salt));
        if has_identifier {
            key.push(self.identifier.len() as u8);
            key.extend(&self.identifier);
        }
        out.extend([LAST, 0].into_iter().chain((key.len() as u16).to_be_bytes()).chain(key).chain([0]));
        STANDARD.encode(out)
    }
}

/// Builds a `KeyMgmt` header from a track's URI and a message in Base64.
pub fn key_management_header(uri: &str, message: &str) -> String {
    format!("prot=mikey;uri=\"{}\";data=\"{message}\"", uri.replace('"', "%22"))
}

/// The unread part of a message.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [u8], MikeyError> {
        self.0.split_off(..count).ok_or(MikeyError::Malformed)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], MikeyError> {
        self.take(N)?.try_into().map_err(|_| MikeyError::Malformed)
    }

    /// Reads a field that follows its 16-bit length.
    fn sized(&mut self) -> Result<&'a [u8], MikeyError> {
        let length = u16::from_be_bytes(self.array()?);
        self.take(length.into())
    }
}

fn check_policy(mut parameters: Fields<'_>) -> Result<(), MikeyError> {
    while !parameters.0.is_empty() {
        let [name, length] = parameters.array()?;
        let value = parameters.take(length.into())?;
        let is_supported = match name {
            CIPHER | AUTHENTICATION | ENCRYPTS_RTP | ENCRYPTS_RTCP | AUTHENTICATES_RTP => value == [1],
            TAG_LENGTH => value == [TAG_BYTES as u8],
            // GStreamer puts the tag's length here.
            AUTHENTICATION_KEY_LENGTH => matches!(value, [10 | 20]),
            _ => true,
        };
        if !is_supported {
            return Err(MikeyError::Policy);
        }
    }
    Ok(())
}

/// Parses the first key of a KEMAC payload.
fn parse_key(mut input: Fields<'_>) -> Result<MasterKey, MikeyError> {
    const HAS_IDENTIFIER: u8 = 1;
    let ([_next, kinds], data) = (input.array()?, input.sized()?);
    let (key, salt) = match kinds >> 4 {
        // The salt is appended to the key.
        TEK => data.split_at(data.len().saturating_sub(SALT_BYTES)),
        TEK_AND_SALT => (data, input.sized()?),
        _ => return Err(MikeyError::KeyExchange),
    };
    let (16 | 32, Ok(salt)) = (key.len(), salt.try_into()) else { return Err(MikeyError::Policy) };
    let [length] = if kinds & 0xf == HAS_IDENTIFIER { input.array()? } else { [0] };
    Ok(MasterKey { key: key.to_vec(), salt, identifier: input.take(length.into())?.to_vec(), rollovers: Vec::new() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(identifier: &[u8]) -> (MasterKey, String) {
        let key = MasterKey {
            key: vec![1; 16],
            salt: [2; 14],
            identifier: identifier.to_vec(),
            rollovers: vec![(7, 3), (8, 0)],
        };
        let message = key.to_base64(WallClock::from_unix_micros(0), [9; 16]);
        (key, message)
    }

    #[test]
    fn header_round_trips() {
        for identifier in [&[][..], &[0, 0, 0, 1]] {
            let (key, message) = sample(identifier);
            assert_eq!(MasterKey::from_header(&key_management_header("rtsps://h/a;data=b", &message)), Ok(key));
        }
    }

    #[test]
    fn truncated_message_is_refused() {
        let message = STANDARD.decode(sample(&[1]).1).unwrap();
        (0..message.len()).for_each(|end| assert_eq!(MasterKey::parse(&message[..end]), Err(MikeyError::Malformed)));
    }

    #[test]
    fn weaker_policy_is_refused() {
        let message = STANDARD.decode(sample(&[]).1).unwrap();
        for (parameter, value) in [([ENCRYPTS_RTP, 1, 1], 0), ([AUTHENTICATES_RTP, 1, 1], 0), ([TAG_LENGTH, 1, 10], 4)]
        {
            let mut weaker = message.clone();
            weaker[message.windows(3).position(|bytes| bytes == parameter).unwrap() + 2] = value;
            assert_eq!(MasterKey::parse(&weaker), Err(MikeyError::Policy));
        }
    }
}
