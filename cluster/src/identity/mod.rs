//! Node identity: the cluster's certificate authority (CA), node certificates and join tokens.
//!
//! This module works on bytes; the caller does the file I/O. `ca.pem` and `node.pem` are public. `node.key` and
//! `ca.key`, which only voters and their successors hold, are secret.

mod ca;
mod leaf;
mod tls_identity;
mod token;
mod trust;

pub(crate) use ca::AuthoritySeed;
pub use ca::{Authority, CaCertificate};
pub use leaf::{Leaf, LeafKey, node_of, server_name};
pub use tls_identity::TlsIdentity;
pub(crate) use token::draw_token;
pub use token::is_pinned;

/// An error while creating or loading a key or certificate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum IdentityError {
    /// The cluster secret is short enough to be guessed.
    #[error("the cluster's secret has {0} bytes, but must have at least {least}", least = crate::limits::SECRET_BYTES_MIN)]
    ShortSecret(usize),
    /// The private key is malformed.
    #[error("invalid private key")]
    BadKey,
    /// The certificate is not a valid node or CA certificate.
    #[error("invalid certificate")]
    BadCertificate,
    /// The certificate belongs to a different key.
    #[error("the certificate does not match the private key")]
    OtherKey,
    /// The signing request is malformed, or is not signed by the key that it contains.
    #[error("invalid certificate request")]
    BadRequest,
    /// The cryptography library failed to sign.
    #[error("cannot sign: {0}")]
    Signing(String),
}
