//! Rotates a running cluster's keys in three steps. All members complete each step before the next one starts.

use bincode::{Decode, Encode};

/// One step of a key rotation.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub enum Rekey {
    /// Trust this new authority (its certificate, DER) alongside the current one, and request a certificate from it.
    Trust(Vec<u8>),
    /// Switch to the new authority.
    Adopt {
        /// The receiver's new certificate, DER.
        certificate: Vec<u8>,
        /// The new authority's private key as PEM; only sent to voters.
        key: Option<String>,
    },
    /// Stop trusting the old authority.
    Finish,
}

impl core::fmt::Debug for Rekey {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str(match self {
            Self::Trust(_) => "Trust",
            Self::Adopt { .. } => "Adopt",
            Self::Finish => "Finish",
        })
    }
}
