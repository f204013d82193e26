//! Single-use join tokens. Only their hashes are stored.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use weft_proto::wire::entry::{EntryRefusal, EntryResponse, NodeId, PresentedToken, TokenHash};

use crate::limits::TOKENS_MAX;

/// Unused and spent tokens, each with its expiry time. Spent tokens are kept so that a join can be retried.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(super) struct Tokens {
    valid: BTreeMap<TokenHash, i64>,
    spent: BTreeMap<TokenHash, SpentToken>,
}

/// Records which node a token has admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
struct SpentToken {
    node: NodeId,
    request: [u8; 32],
    expires_micros: i64,
}

impl Tokens {
    pub(super) fn add(&mut self, hash: TokenHash, expires_micros: i64) -> EntryResponse {
        // Evict the token that expires first, so that creating too many tokens only affects other tokens.
        make_room(&mut self.valid, |expires| *expires);
        self.valid.insert(hash, expires_micros);
        EntryResponse::Done
    }

    /// Returns the unused tokens with their expiry times.
    pub(super) fn unused(&self) -> impl Iterator<Item = (TokenHash, i64)> {
        self.valid.iter().map(|(hash, expires)| (*hash, *expires))
    }

    /// Revokes all tokens but these.
    pub(super) fn retain(&mut self, is_kept: impl Fn(&TokenHash) -> bool) {
        self.valid.retain(|hash, _| is_kept(hash));
        self.spent.retain(|hash, _| is_kept(hash));
    }

    /// Whether the token is still stored as unused.
    pub(super) fn is_unused(&self, hash: &TokenHash) -> bool {
        self.valid.contains_key(hash)
    }

    /// Checks that the token is unused and has not expired.
    pub(super) fn check(&self, invitation: &PresentedToken) -> Result<(), EntryRefusal> {
        let valid = self.valid.get(&invitation.hash).is_some_and(|expires| invitation.now_micros < *expires);
        if valid { Ok(()) } else { Err(EntryRefusal::BadToken) }
    }

    /// Whether this is a retry of a request from this node that was already granted.
    pub(super) fn was_spent(&self, invitation: &PresentedToken, node: NodeId) -> bool {
        let spent = self.spent.get(&invitation.hash);
        spent.is_some_and(|spent| {
            spent.node == node && spent.request == invitation.request && invitation.now_micros < spent.expires_micros
        })
    }

    pub(super) fn spend(&mut self, invitation: &PresentedToken, node: NodeId) {
        let Some(expires_micros) = self.valid.remove(&invitation.hash) else { return };
        make_room(&mut self.spent, |spent| spent.expires_micros);
        self.spent.insert(invitation.hash, SpentToken { node, request: invitation.request, expires_micros });
    }
}

fn make_room<T>(tokens: &mut BTreeMap<TokenHash, T>, expires: impl Fn(&T) -> i64) {
    if tokens.len() >= TOKENS_MAX
        && let Some(first) = tokens.iter().min_by_key(|(_, token)| expires(token)).map(|(hash, _)| *hash)
    {
        tokens.remove(&first);
    }
}
