//! Lets a debug build act as the next release, for tests of rolling upgrades. Release builds do not have this module.
//!
//! Once enabled, the process supports one more protocol level, decodes a log entry that this release cannot, and sends
//! messages that this release must skip. The program's `main` enables it, and the cluster checks the flag.

use std::sync::atomic::{AtomicBool, Ordering};

use bincode::de::Decoder;
use bincode::error::DecodeError;
use bincode::{Decode, Encode};

use super::WireFrame;

static ENABLED: AtomicBool = AtomicBool::new(false);

/// Makes this process act as the next release. Call it before any other thread starts.
pub fn enable() {
    ENABLED.store(true, Ordering::Relaxed);
}

/// Whether this process acts as the next release.
pub fn is_enabled() -> bool {
    ENABLED.load(Ordering::Relaxed)
}

/// If enabled, returns a frame of a kind that no release knows. It is sent wherever newer nodes may add messages.
pub fn unknown_message() -> Option<Vec<u8>> {
    is_enabled().then(|| WireFrame::write(0x7fff, &"said by the next release".to_owned()))
}

/// The body of a log entry that only the next release can decode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode)]
pub struct NextLevelEntry {
    /// The term of the leader that proposed the entry.
    pub term: u64,
}

impl<Context> Decode<Context> for NextLevelEntry {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        if !is_enabled() {
            return Err(DecodeError::Other("an entry of the next level"));
        }
        u64::decode(decoder).map(|term| Self { term })
    }
}

bincode::impl_borrow_decode!(NextLevelEntry);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::entry::Entry;
    use crate::wire::{from_bytes, to_bytes};

    #[test]
    fn next_level_is_disabled_by_default() {
        assert_eq!(from_bytes::<Entry>(&to_bytes(&Entry::NextLevel(NextLevelEntry { term: 1 }))), None);
        assert_eq!(unknown_message(), None);
    }
}
