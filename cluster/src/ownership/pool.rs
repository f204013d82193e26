//! Reads and changes the part of the state that concerns pool nodes.
//!
//! A pool node leaves nothing behind, not even a barred id, so the state does not grow as the nodes come and go.

use std::collections::BTreeMap;

use weft_proto::wire::entry::{EntryRefusal, EntryResponse, MemberInfo, NodeId, PoolChange, TokenHash};

use super::levels::POOL_LEVEL;
use super::pool_records::{PoolAdmission, PoolToken};
use super::state::{State, done};
use crate::limits::{PLACES_KEPT_FOR_CORE, POOL_TOKENS_MAX};

impl State {
    /// Whether a node is currently a member of the pool. Rights depend on this, and restrictions on [`NodeId::is_pool`].
    pub fn is_in_pool(&self, node: NodeId) -> bool {
        self.is_reserved_for_pool(node) && self.members.get(node).is_some() && !self.is_edge(node)
    }

    /// Whether a node may see all paths and secrets: a core node or a pool node.
    pub fn is_trusted(&self, node: NodeId) -> bool {
        self.is_core(node) || self.is_in_pool(node)
    }

    /// Returns the tokens for pool nodes. An expired one stays until it is revoked, because its nodes may still run.
    pub const fn pool_tokens(&self) -> &BTreeMap<TokenHash, PoolToken> {
        &self.pool.tokens
    }

    /// Logs from below this level may have such ids for core nodes.
    pub(super) const fn is_reserved_for_pool(&self, node: NodeId) -> bool {
        node.is_pool() && self.level >= POOL_LEVEL
    }

    pub(super) fn change_pool(&mut self, change: &PoolChange) -> EntryResponse {
        if self.level < POOL_LEVEL {
            return EntryResponse::Refused(EntryRefusal::BadLevel);
        }
        match change {
            PoolChange::AddToken { hash, expires_micros } => {
                if self.pool.tokens.len() >= POOL_TOKENS_MAX && !self.pool.tokens.contains_key(hash) {
                    return EntryResponse::Refused(EntryRefusal::TooMany);
                }
                self.pool.tokens.entry(*hash).or_insert(PoolToken { expires_micros: *expires_micros, used: 0 });
                EntryResponse::Done
            }
            PoolChange::RevokeToken(hash) => self.revoke_pool_token(*hash),
            PoolChange::Join { node, facts, token, request, now_micros } => {
                let admission = PoolAdmission { token: *token, request: *request };
                done(self.join_pool(*node, facts, admission, *now_micros))
            }
        }
    }

    fn join_pool(
        &mut self,
        node: NodeId,
        facts: &MemberInfo,
        admission: PoolAdmission,
        now_micros: i64,
    ) -> Result<(), EntryRefusal> {
        let is_valid = |hash| self.pool.tokens.get(&hash).is_some_and(|token| now_micros < token.expires_micros);
        if !node.is_pool() || !admission.token.is_none_or(is_valid) {
            return Err(EntryRefusal::BadToken);
        }
        // A retry from a node that did not receive the response.
        if self.pool.admissions.get(&node) == Some(&admission) {
            return Ok(());
        }
        if facts.level < self.level {
            return Err(EntryRefusal::TooOld);
        }
        // A restarted container has the name of its predecessor, which may not be forgotten yet.
        if self.members.iter().any(|(other, member)| !other.is_pool() && member.facts.name == facts.name) {
            return Err(EntryRefusal::NameUsed);
        }
        let facts = MemberInfo { witness: false, ..facts.clone() };
        let limit = self.sites.members_max(self.level, false) - PLACES_KEPT_FOR_CORE;
        if let EntryResponse::Refused(refusal) = self.members.join(node, &facts, limit) {
            return Err(refusal);
        }
        self.pool.admissions.insert(node, admission);
        if let Some(token) = admission.token.and_then(|hash| self.pool.tokens.get_mut(&hash)) {
            token.used = token.used.saturating_add(1);
        }
        Ok(())
    }

    fn revoke_pool_token(&mut self, hash: TokenHash) -> EntryResponse {
        if self.pool.tokens.remove(&hash).is_some_and(|token| token.used > 0) {
            // The token may have been stolen, and its nodes have seen this key. The core nodes propose a new one.
            self.signing_key = None;
        }
        for (node, admission) in self.pool.admissions.clone() {
            if admission.token == Some(hash) {
                self.forget_pool_node(node);
            }
        }
        EntryResponse::Done
    }

    pub(super) fn forget_pool_node(&mut self, node: NodeId) -> EntryResponse {
        self.members.take(node);
        self.pool.admissions.remove(&node);
        self.lose(node, EntryResponse::Done)
    }
}
