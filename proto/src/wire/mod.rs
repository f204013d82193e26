//! The wire format between nodes: messages, Raft log entries, framing and versioning.
//!
//! A frame is a version byte, a kind, a length and a body in bincode's standard encoding. `bincode` 2 specifies that
//! format: variable-length little-endian integers, and an enum's variant as an integer. Receivers skip unknown kinds,
//! so newer nodes can add messages. Compatibility depends on these rules:
//!
//! - A kind's number is never reused, and a released body is never changed. A change needs a new kind with a new
//!   number, sent only to nodes whose hello shows that they support it.
//! - Log entries ([`entry::Entry`]) cannot be skipped, because all nodes must apply them identically. A new variant
//!   goes at the end, and is only proposed once every member supports it.
//! - `golden/` holds each release's encodings. The next release must decode them and encode the same bytes.
//!
//! Declared lengths are never trusted: a body is bounded by its frame, and its fields by the body.

pub mod check_in;
pub mod control;
pub mod entry;
#[cfg(test)]
mod fleet_test;
mod frame;
pub mod group;
#[cfg(test)]
mod handshake_test;
pub mod hello;
pub mod join;
pub mod links;
pub mod load;
#[cfg(debug_assertions)]
pub mod next_level;
pub mod outline;
#[cfg(test)]
mod pool_test;
pub mod raft;
pub mod recording;
pub mod rekey;
pub mod relay;
pub mod storage;
#[cfg(test)]
mod tests;
pub mod token;
pub mod view;
pub mod window;

pub use frame::{FRAME_HEAD_BYTES, VERSION, WireFrame, WireFrameError, WireFrameHead};

use bincode::config::{Configuration, Limit, LittleEndian, Varint};

/// The maximum total allocation per decode in bytes, regardless of the lengths that the input declares.
const BODY_MEMORY_MAX: usize = 64 << 20;

/// The same limit for the replicated state.
const STATE_MEMORY_MAX: usize = 256 << 20;

const ENCODING: Configuration<LittleEndian, Varint, Limit<BODY_MEMORY_MAX>> =
    bincode::config::standard().with_limit::<BODY_MEMORY_MAX>();

/// A message body that cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed message of kind {kind}")]
pub struct BadBody {
    /// The kind of the malformed message.
    pub kind: u16,
}

/// Encodes a value for a message body or the log.
pub fn to_bytes(value: &impl bincode::Encode) -> Vec<u8> {
    // Encoding to memory only fails for values such as a poisoned lock or a time before 1970, and none are used here.
    bincode::encode_to_vec(value, ENCODING).unwrap_or_default()
}

/// Decodes a value from a message body or the log. Ignores trailing bytes, which newer releases may add.
pub fn from_bytes<T: bincode::Decode<()>>(bytes: &[u8]) -> Option<T> {
    from_bytes_with_rest(bytes).map(|(value, _)| value)
}

/// Like [`from_bytes`] for a snapshot or backup of the replicated state, which may be larger than any message.
pub fn state_from_bytes<T: bincode::Decode<()>>(bytes: &[u8]) -> Option<T> {
    let encoding = bincode::config::standard().with_limit::<STATE_MEMORY_MAX>();
    bincode::decode_from_slice(bytes, encoding).ok().map(|(value, _)| value)
}

/// Like [`from_bytes`], but also returns the trailing bytes. They hold the extensions of a message.
fn from_bytes_with_rest<T: bincode::Decode<()>>(bytes: &[u8]) -> Option<(T, &[u8])> {
    bincode::decode_from_slice(bytes, ENCODING).ok().map(|(value, read)| (value, &bytes[read..]))
}

/// The protocol level of the last release, 0.5.0. Nodes that support only lower ones are refused.
pub const OLDEST_LEVEL: u32 = 7;

/// The protocol level at which relays may carry messages of timed data.
pub const DATA_LEVEL: u32 = 8;

/// Returns the lowest and highest protocol levels that this build supports.
pub fn levels() -> (u32, u32) {
    let highest = DATA_LEVEL;
    #[cfg(debug_assertions)]
    let highest = highest + u32::from(next_level::is_enabled());
    (OLDEST_LEVEL, highest)
}

/// Defines an enum of messages with stable kind numbers.
macro_rules! messages {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $number:literal => $variant:ident($body:ty),)* }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq)]
        pub enum $name { $($(#[$variant_doc])* $variant($body),)* }

        impl $name {
            /// Returns the message's kind number on the wire.
            pub const fn kind(&self) -> u16 {
                match self { $(Self::$variant(_) => $number,)* }
            }

            /// Encodes the message as a complete frame.
            pub fn encode(&self) -> Vec<u8> {
                match self { $(Self::$variant(body) => $crate::wire::WireFrame::write($number, body),)* }
            }

            /// Decodes a frame. Returns `None` if its kind is unknown.
            pub fn decode(frame: &$crate::wire::WireFrame) -> Result<Option<Self>, $crate::wire::BadBody> {
                match frame.kind {
                    $($number => {
                        let body = $crate::wire::from_bytes(&frame.body);
                        body.map(|body| Some(Self::$variant(body))).ok_or($crate::wire::BadBody { kind: frame.kind })
                    })*
                    _ => Ok(None),
                }
            }
        }
    };
}
pub(crate) use messages;
