//! Reads and changes the part of the state that concerns edges.

use std::collections::BTreeMap;

use weft_proto::id::PathName;
use weft_proto::wire::entry::{
    EntryRefusal, EntryResponse, FleetChange, MemberInfo, NodeId, PresentedToken, TokenHash,
};

use super::fleet_records::{EdgeRecord, OpenToken, ReturningEdge, SharedToken};
use super::levels::FLEET_LEVEL;
use super::scope::PathScope;
use super::state::{State, done};
use crate::limits::SHARED_TOKENS_MAX;

impl State {
    /// Returns the paths that a node may use. A node that is not a member may use none.
    pub fn scope(&self, node: NodeId) -> &PathScope {
        match self.fleet.edges.get(&node) {
            Some(edge) => &edge.scope,
            // Before there are scopes, it is taken for a member that this node has not heard of yet.
            None if self.members.get(node).is_none() && self.excludes_strangers(node) => PathScope::none(),
            None => PathScope::all(),
        }
    }

    fn excludes_strangers(&self, node: NodeId) -> bool {
        self.level >= FLEET_LEVEL || self.members.was_removed(node) || self.fleet.returning.contains_key(&node)
    }

    /// Whether a path is in a node's scope.
    pub fn may_use(&self, node: NodeId, path: &PathName) -> bool {
        self.scope(node).contains(path.as_str())
    }

    /// Whether an edge's line is metered.
    pub fn is_metered(&self, node: NodeId) -> bool {
        self.fleet.edges.get(&node).is_some_and(|edge| edge.is_metered)
    }

    /// Returns the edge whose place the last join with a token took.
    pub(crate) const fn replaced_edge(&self) -> Option<NodeId> {
        self.fleet.replaced
    }

    /// Returns the edges of a restored backup that have not been approved yet.
    pub const fn returning_edges(&self) -> &BTreeMap<NodeId, ReturningEdge> {
        &self.fleet.returning
    }

    /// Returns the join tokens that have uses left. Some may have expired.
    pub fn open_tokens(&self) -> Vec<OpenToken> {
        let single = self.tokens.unused().map(|(hash, expires_micros)| {
            let scope = self.fleet.token_scopes.get(&hash).unwrap_or(PathScope::all());
            let scope = self.sites.edge_tokens.contains(&hash).then(|| scope.clone());
            OpenToken { hash, expires_micros, uses: 1, used: 0, scope }
        });
        let shared = self.fleet.shared_tokens.iter().map(|(hash, token)| OpenToken {
            hash: *hash,
            expires_micros: token.expires_micros,
            uses: token.uses,
            used: u32::try_from(token.admitted.len()).unwrap_or(u32::MAX),
            scope: Some(PathScope::none().clone()),
        });
        single.chain(shared).filter(|token| token.used < token.uses).collect()
    }

    pub(super) fn change_fleet(&mut self, change: &FleetChange) -> EntryResponse {
        if self.level < FLEET_LEVEL {
            return EntryResponse::Refused(EntryRefusal::BadLevel);
        }
        match change {
            FleetChange::AddScopedToken { hash, expires_micros, scope } => {
                self.fleet.token_scopes.insert(*hash, PathScope::of(scope));
                self.add_edge_token(*hash, *expires_micros)
            }
            FleetChange::AddSharedToken { hash, expires_micros, uses } => {
                let tokens = &mut self.fleet.shared_tokens;
                let token = SharedToken { expires_micros: *expires_micros, uses: *uses, admitted: BTreeMap::new() };
                if tokens.len() >= SHARED_TOKENS_MAX
                    && !tokens.contains_key(hash)
                    && let Some((&first, _)) = tokens.iter().min_by_key(|(_, token)| token.expires_micros)
                {
                    tokens.remove(&first);
                }
                tokens.entry(*hash).or_insert(token);
                EntryResponse::Done
            }
            FleetChange::RevokeTokens(revoked) => {
                let is_kept = |hash: &TokenHash| revoked.is_some_and(|revoked| revoked != *hash);
                self.tokens.retain(is_kept);
                self.pool.tokens.retain(|hash, _| is_kept(hash));
                self.fleet.shared_tokens.retain(|hash, _| is_kept(hash));
                self.prune_edge_tokens();
                EntryResponse::Done
            }
            FleetChange::SetScope { node, scope } => self.edit_edge(*node, |edge| edge.scope = PathScope::of(scope)),
            FleetChange::SetMetered { node, is_metered } => self.edit_edge(*node, |edge| edge.is_metered = *is_metered),
            FleetChange::Approve { node, .. } if self.is_edge(*node) => EntryResponse::Done,
            FleetChange::Approve { facts, .. } if self.named(&facts.name).is_some() => {
                EntryResponse::Refused(EntryRefusal::NameUsed)
            }
            // It cannot return with an older release, so it must not hold the cluster's level down.
            FleetChange::Approve { node, facts, scope } => {
                done(self.add_edge(*node, &MemberInfo { level: self.level, ..facts.clone() }, PathScope::of(scope)))
            }
        }
    }

    pub(super) fn add_edge_token(&mut self, hash: TokenHash, expires_micros: i64) -> EntryResponse {
        let answer = self.tokens.add(hash, expires_micros);
        self.sites.edge_tokens.insert(hash);
        self.prune_edge_tokens();
        answer
    }

    fn prune_edge_tokens(&mut self) {
        self.sites.edge_tokens.retain(|hash| self.tokens.is_unused(hash));
        self.fleet.token_scopes.retain(|hash, _| self.tokens.is_unused(hash));
    }

    fn edit_edge(&mut self, node: NodeId, edit: impl FnOnce(&mut EdgeRecord)) -> EntryResponse {
        if !self.is_edge(node) {
            return EntryResponse::Refused(EntryRefusal::NotAMember);
        }
        edit(self.fleet.edges.entry(node).or_default());
        EntryResponse::Done
    }

    /// Returns a member with this name.
    pub fn named(&self, name: &str) -> Option<NodeId> {
        self.members.iter().find(|(_, member)| member.facts.name == name).map(|(node, _)| node)
    }

    fn add_edge(&mut self, node: NodeId, facts: &MemberInfo, scope: PathScope) -> Result<(), EntryRefusal> {
        let facts = MemberInfo { witness: false, ..facts.clone() };
        if let EntryResponse::Refused(refusal) =
            self.members.join(node, &facts, self.sites.members_max(self.level, true))
        {
            return Err(refusal);
        }
        self.sites.edges.insert(node);
        self.fleet.edges.insert(node, EdgeRecord { scope, is_metered: false, has_had_log: false });
        self.fleet.returning.retain(|known, edge| *known != node && edge.facts.name != facts.name);
        Ok(())
    }

    /// Decides a join with a token for edges, from level 5 on. Returns `None` for any other join.
    pub(super) fn join_fleet(
        &mut self,
        node: NodeId,
        facts: &MemberInfo,
        token: &PresentedToken,
    ) -> Option<EntryResponse> {
        self.fleet.replaced = None;
        let is_shared = self.fleet.shared_tokens.contains_key(&token.hash);
        // A retry from a box that did not receive the response.
        if self.level >= FLEET_LEVEL && self.is_edge(node) && self.tokens.was_spent(token, node) {
            return Some(EntryResponse::Done);
        }
        if self.level < FLEET_LEVEL || !is_shared && !self.sites.edge_tokens.contains(&token.hash) {
            return None;
        }
        Some(done(match () {
            () if facts.level < self.level => Err(EntryRefusal::BadLevel),
            () if is_shared => self.join_shared(node, facts, token),
            () => self.join_single(node, facts, token),
        }))
    }

    /// Every stolen card has a shared token, so it only ever makes a new edge without paths.
    fn join_shared(&mut self, node: NodeId, facts: &MemberInfo, token: &PresentedToken) -> Result<(), EntryRefusal> {
        let shared =
            self.fleet.shared_tokens.get(&token.hash).filter(|shared| token.now_micros < shared.expires_micros);
        let shared = shared.ok_or(EntryRefusal::BadToken)?;
        if shared.admitted.get(&node) == Some(&token.request) && self.is_edge(node) {
            return Ok(());
        }
        if shared.admitted.len() >= shared.uses as usize {
            return Err(EntryRefusal::BadToken);
        }
        if self.members.get(node).is_some() || self.fleet.returning.contains_key(&node) {
            return Err(EntryRefusal::IdUsed);
        }
        if self.named(&facts.name).is_some() || self.fleet.returning.values().any(|it| it.facts.name == facts.name) {
            return Err(EntryRefusal::NameUsed);
        }
        self.add_edge(node, facts, PathScope::none().clone())?;
        self.fleet.shared_tokens.entry(token.hash).and_modify(|shared| _ = shared.admitted.insert(node, token.request));
        Ok(())
    }

    /// A single-use token also brings an absent edge back, with its old identity or in its place. The edge keeps its
    /// scope, unless the token has one.
    fn join_single(&mut self, node: NodeId, facts: &MemberInfo, token: &PresentedToken) -> Result<(), EntryRefusal> {
        self.tokens.check(token)?;
        let namesake = self.named(&facts.name);
        if self.members.was_removed(node) || self.members.get(node).is_some() && namesake != Some(node) {
            return Err(EntryRefusal::IdUsed);
        }
        let is_running = |node| self.members.is_running(node);
        if namesake.is_some_and(|namesake| !self.is_edge(namesake) || is_running(namesake)) {
            return Err(EntryRefusal::NameUsed);
        }
        let returning = self.fleet.returning.values().find(|edge| edge.facts.name == facts.name);
        let before = namesake.map(|namesake| self.scope(namesake)).or(returning.map(|edge| &edge.scope));
        let scope = self.fleet.token_scopes.get(&token.hash).or(before).unwrap_or(PathScope::all()).clone();
        if namesake == Some(node) {
            self.fleet.edges.entry(node).or_default().scope = scope;
        } else {
            if let Some(namesake) = namesake {
                self.remove(namesake);
            }
            self.add_edge(node, facts, scope)?;
        }
        self.fleet.replaced = namesake;
        self.tokens.spend(token, node);
        self.prune_edge_tokens();
        Ok(())
    }

    /// Takes an edge out of the members until an administrator approves it.
    pub(super) fn await_return(&mut self, node: NodeId) {
        let scope = self.scope(node).clone();
        if let Some(member) = self.members.take(node) {
            self.fleet.returning.insert(node, ReturningEdge { facts: member.facts, scope });
        }
        self.sites.edges.remove(&node);
        self.fleet.edges.remove(&node);
    }
}
