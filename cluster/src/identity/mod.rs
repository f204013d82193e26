//! Who a node is: the cluster's own authority, a node's certificate, and tokens that let new nodes in.
//!
//! Files are the caller's: this gives and takes bytes. `ca.pem` and `node.pem` may be read by anyone; `ca.key`, which only
//! voters hold, and `node.key` are secrets.

mod ca;
mod leaf;
mod tls_identity;
mod token;
mod trust;

pub use ca::{Authority, AuthoritySeed, CaCertificate};
pub use leaf::{Leaf, LeafKey, node_of, server_name};
pub use tls_identity::TlsIdentity;
pub use token::{draw_token, is_pinned};

/// Why there is no key or certificate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum IdentityError {
    /// A secret that could be guessed.
    #[error("the cluster's secret has {0} bytes, but must have at least {least}", least = crate::limits::SECRET_BYTES_MIN)]
    ShortSecret(usize),
    /// Bytes that are no key.
    #[error("invalid private key")]
    BadKey,
    /// Bytes that are no certificate of a node or of an authority.
    #[error("invalid certificate")]
    BadCertificate,
    /// A certificate of another key.
    #[error("the certificate does not match the private key")]
    OtherKey,
    /// A request for a certificate that is not one, or is not signed by the key that it names.
    #[error("invalid certificate request")]
    BadRequest,
    /// The library could not sign.
    #[error("cannot sign: {0}")]
    Signing(String),
}

/// The released name of [`TlsIdentity`].
#[deprecated(note = "renamed to `TlsIdentity`")]
pub type Current = TlsIdentity;
