//! Lets nodes with the bootstrap secret join a cluster that has already formed.

use std::sync::Arc;

use sha2::{Digest as _, Sha256};
use tokio::sync::OnceCell;
use weft_proto::wire::entry::TokenHash;
use weft_proto::wire::token::{Token, TokenSecret};

use super::options::BootstrapMode;
use crate::identity::{Authority, AuthoritySeed};
use crate::task::spawn_blocking;

/// Derives the secret that bootstrap peers use to join an existing cluster. It differs from the CA seed, so it allows
/// joining but not signing.
fn secret_of(secret: &[u8]) -> TokenSecret {
    TokenSecret(Sha256::new_with_prefix(b"weft formation").chain_update(secret).finalize().into())
}

/// Builds the token for a bootstrap peer that starts after the cluster has formed.
pub(super) fn invitation_of(secret: &[u8], authority: [u8; 32], addresses: Vec<String>) -> Token {
    Token { secret: secret_of(secret), authority, addresses, is_edge: false, is_pool: false }
}

/// Authenticates join requests from nodes that have the bootstrap secret.
#[derive(Clone)]
pub(super) struct FormationAuth(Arc<FormationKeys>);

struct FormationKeys {
    secret: Vec<u8>,
    /// The hash of the CA certificate derived from the secret.
    authority: OnceCell<Option<[u8; 32]>>,
}

impl FormationAuth {
    /// Returns `None` if the node has no bootstrap secret.
    pub(super) fn of(mode: &BootstrapMode) -> Option<Self> {
        match mode {
            BootstrapMode::Bootstrap { secret, .. } => {
                Some(Self(Arc::new(FormationKeys { secret: secret.clone(), authority: OnceCell::new() })))
            }
            _ => None,
        }
    }

    /// The token hash that bootstrap peers present.
    pub(super) fn hash(&self) -> TokenHash {
        secret_of(&self.0.secret).hash()
    }

    /// Whether the secret is still valid. Key rotation revokes it, because it may have leaked along with the old keys.
    pub(super) async fn counts(&self, authority: &Authority) -> bool {
        let follows = self.0.authority.get_or_init(|| async {
            let secret = self.0.secret.clone();
            // Takes about 100 ms, too long to block the cluster thread.
            let seed = spawn_blocking(move || AuthoritySeed::from_secret(&secret)).await.ok()?.ok()?;
            Some(Authority::from_seed(&seed).ok()?.certificate().hash())
        });
        *follows.await == Some(authority.certificate().hash())
    }
}
