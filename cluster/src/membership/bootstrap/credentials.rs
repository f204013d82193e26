//! Reports a join token or a bootstrap secret that has no effect on a node that is already a member.

use std::io;

use sha2::{Digest as _, Sha256};
use tracing::{info, warn};
use weft_proto::wire::token::Token;

use super::error::BootstrapError;
use super::files::{self, IdentityFiles};
use super::options::{BootstrapMode, BootstrapOptions};
use super::progress::BootstrapNotice;
use crate::identity::{Authority, AuthoritySeed, TlsIdentity};
use crate::ownership::MemberInfo;
use crate::state_files::SECRET_DIGEST;

impl BootstrapOptions {
    pub(super) async fn check_credentials(
        &self,
        identity: &IdentityFiles,
        facts: &MemberInfo,
    ) -> Result<(), BootstrapError> {
        match &self.mode {
            BootstrapMode::Token(token) => self.check_token(token, &identity.current, facts)?,
            // A key rotation revokes the secret on purpose.
            BootstrapMode::Bootstrap { .. } if files::has_rotated_keys(&self.folder) || identity.current.is_edge() => {}
            BootstrapMode::Bootstrap { secret, .. } => {
                if !identity.derives_from(secret).await {
                    self.progress.set_notice(Some(BootstrapNotice::SecretChanged));
                }
            }
            BootstrapMode::Alone | BootstrapMode::Found => {}
        }
        Ok(())
    }

    /// Refuses another cluster's token for an edge. A member may be started with its old token for ever, even after a key
    /// rotation, so that one is recognized by its addresses.
    fn check_token(&self, token: &Token, identity: &TlsIdentity, facts: &MemberInfo) -> Result<(), BootstrapError> {
        if token.is_edge && identity.is_edge() {
            // `redeem` has dealt with it.
            return Ok(());
        }
        let has_other_keys = token.authority != identity.authority().hash();
        if token.is_edge && has_other_keys {
            return Err(BootstrapError::HasData);
        }
        let members = files::members(&self.folder);
        let is_known = |address: &String| *address == facts.address || members.iter().any(|(_, it)| it == address);
        if token.addresses.iter().any(is_known) && (!has_other_keys || files::has_rotated_keys(&self.folder)) {
            info!("the join token is ignored: this node is already a member");
        } else {
            warn!("the join token is ignored: this node is a member of another cluster");
            self.progress.set_notice(Some(BootstrapNotice::TokenIgnored(token.addresses.join(", "))));
        }
        Ok(())
    }
}

impl IdentityFiles {
    /// Whether the CA is the one that this secret yields.
    async fn derives_from(&self, secret: &[u8]) -> bool {
        let stored = self.storage().and_then(|storage| std::fs::read(storage.folder().join(SECRET_DIGEST)));
        if stored.is_ok_and(|it| it == self.digest_with(secret)) {
            return true;
        }
        let derived = AuthoritySeed::from_secret(secret).and_then(|seed| Authority::from_seed(&seed));
        let is_same = derived.is_ok_and(|authority| *authority.certificate() == self.current.authority());
        if is_same {
            // Without the digest, the next start derives the CA again.
            let _ = self.remember_secret(secret).await;
        }
        is_same
    }

    /// Records that the CA derives from this secret.
    pub(super) async fn remember_secret(&self, secret: &[u8]) -> io::Result<()> {
        self.storage()?.replace(SECRET_DIGEST, self.digest_with(secret)).await.map_err(io::Error::other)?
    }

    fn digest_with(&self, secret: &[u8]) -> Vec<u8> {
        Sha256::new_with_prefix(self.current.authority().hash()).chain_update(secret).finalize().to_vec()
    }
}
