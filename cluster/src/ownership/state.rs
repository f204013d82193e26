//! The replicated state, and how each entry changes it.

use std::collections::{BTreeSet, VecDeque};

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use weft_proto::id::{Epoch, PathName};
use weft_proto::wire::entry::{
    Amendment, ClaimId, Entry, EntryRefusal, EntryResponse, MemberInfo, NodeId, PathMove, PresentedToken,
    PublisherKind, TokenSigningKey,
};
use weft_proto::wire::{DATA_LEVEL, OLDEST_LEVEL};

use super::claims::Claims;
use super::config_items::ConfigItems;
use super::fleet_records::Fleet;
use super::levels::{FLEET_LEVEL, POOL_LEVEL, SCALE_LEVEL, SEAM_LEVEL, SITES_LEVEL};
use super::members::{MemberState, Members};
use super::minor::is_minor_document;
use super::paths::Paths;
use super::pool_records::Pool;
use super::record::{Owner, Standby};
use super::sites::{Sites, SourceFind};
use super::tokens::Tokens;
use crate::limits::{DOCUMENT_BYTES_MAX, REVISIONS_BYTES_MAX, REVISIONS_KEPT};

/// The cluster's replicated state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    pub(super) base: u64,
    pub(super) level: u32,
    pub(super) members: Members,
    pub(super) paths: Paths,
    pub(super) claims: Claims,
    pub(super) tokens: Tokens,
    /// Configuration documents with their revision numbers, oldest first. They precede all revisions of `config_items`.
    pub(super) revisions: VecDeque<(u64, String)>,
    pub(super) signing_key: Option<TokenSigningKey>,
    pub(super) sites: Sites,
    pub(super) config_items: Option<ConfigItems>,
    pub(super) fleet: Fleet,
    pub(super) pool: Pool,
}

/// Each later part follows its level number, and only if it is in use.
impl Encode for State {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let Self {
            base,
            level,
            members,
            paths,
            claims,
            tokens,
            revisions,
            signing_key,
            sites,
            config_items,
            fleet,
            pool,
        } = self;
        (base, level, members, paths, claims, tokens, revisions, signing_key).encode(encoder)?;
        if *sites != Sites::default() {
            (SITES_LEVEL, sites).encode(encoder)?;
        }
        if let Some(items) = config_items {
            (SCALE_LEVEL, items).encode(encoder)?;
        }
        if *fleet != Fleet::default() {
            (FLEET_LEVEL, fleet).encode(encoder)?;
        }
        if *pool == Pool::default() { Ok(()) } else { (POOL_LEVEL, pool).encode(encoder) }
    }
}

impl<Context> Decode<Context> for State {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (base, level, members, paths, claims, tokens, revisions, signing_key) = Decode::decode(decoder)?;
        let (mut sites, mut config_items, mut fleet) = (Sites::default(), None, Fleet::default());
        let mut pool = Pool::default();
        loop {
            match u32::decode(decoder) {
                Ok(SITES_LEVEL) => sites = Sites::decode(decoder)?,
                Ok(SCALE_LEVEL) => config_items = Some(ConfigItems::decode(decoder)?),
                Ok(FLEET_LEVEL) => fleet = Fleet::decode(decoder)?,
                Ok(POOL_LEVEL) => pool = Pool::decode(decoder)?,
                Ok(_) | Err(DecodeError::UnexpectedEnd { .. }) => break,
                Err(error) => return Err(error),
            }
        }
        Ok(Self {
            base,
            level,
            members,
            paths,
            claims,
            tokens,
            revisions,
            signing_key,
            sites,
            config_items,
            fleet,
            pool,
        })
    }
}

bincode::impl_borrow_decode!(State);

impl State {
    /// Returns the cluster's members.
    pub const fn members(&self) -> &Members {
        &self.members
    }

    /// Returns the members that joined as edges.
    pub const fn edges(&self) -> &BTreeSet<NodeId> {
        &self.sites.edges
    }

    /// Whether a member joined as an edge.
    pub fn is_edge(&self, node: NodeId) -> bool {
        self.sites.edges.contains(&node)
    }

    /// Whether a node is a member, and neither an edge nor a pool node.
    pub fn is_core(&self, node: NodeId) -> bool {
        self.members.get(node).is_some() && !self.is_edge(node) && !self.is_reserved_for_pool(node)
    }

    /// Returns the record of the node that reached a path's source after others had failed.
    pub fn source_find(&self, path: &PathName) -> Option<&SourceFind> {
        self.sites.finds.get(path)
    }

    /// Returns the ownership records of all paths.
    pub const fn paths(&self) -> &Paths {
        &self.paths
    }

    /// Returns the base that all epochs exceed. It is 0 until it is first raised, and no path is owned before then.
    pub const fn base(&self) -> u64 {
        self.base
    }

    /// Returns the cluster's protocol level.
    pub const fn level(&self) -> u32 {
        self.level
    }

    /// Whether the cluster has reached the lowest level that this program supports. Data from an earlier release is below
    /// it until every member has come up again, and so is a new cluster for a moment.
    pub(crate) const fn has_supported_level(&self) -> bool {
        self.level >= OLDEST_LEVEL
    }

    /// Returns the members that keep the cluster from reaching that level.
    pub fn holding_level_down(&self) -> impl Iterator<Item = &MemberInfo> {
        self.members.iter().map(|(_, member)| &member.facts).filter(|facts| facts.level < OLDEST_LEVEL)
    }

    /// Returns the members that know nothing of timed data.
    pub fn lacking_data_level(&self) -> impl Iterator<Item = &MemberInfo> {
        let members = self.members.iter().map(|(_, member)| &member.facts);
        members.filter(|facts| self.level.max(facts.level) < DATA_LEVEL)
    }

    /// Raises the level of a stopped node that will continue alone, so that its state can be changed.
    pub fn raise_level_offline(&mut self) {
        self.level = self.level.max(OLDEST_LEVEL);
    }

    /// Returns the newest revision of the configuration; 0 before the first.
    pub fn revision(&self) -> u64 {
        let newest = self.config_items.as_ref().and_then(|items| items.revisions().next_back());
        newest.or_else(|| self.configuration()).map_or(0, |(revision, _)| revision)
    }

    /// Returns the newest revision that is not minor; 0 if there is none.
    pub fn settings_revision(&self) -> u64 {
        let items = self.config_items.as_ref();
        let of_documents = || self.revisions().filter(|(_, text)| !is_minor_document(text)).last();
        let kept = items.and_then(|items| items.major().next_back()).or_else(of_documents).map(|(number, _)| number);
        // An earlier release may have dropped all but minor ones.
        let last_document = self.configuration().map_or(0, |(number, _)| number);
        kept.or_else(|| items?.oldest_after_gap(last_document)).unwrap_or(0)
    }

    /// Returns the configuration if it is stored as items, which it is from the first [`Entry::Amend`] on.
    pub const fn config_items(&self) -> Option<&ConfigItems> {
        self.config_items.as_ref()
    }

    /// Returns the revision and text of the newest configuration that is stored as a document.
    pub fn configuration(&self) -> Option<(u64, &str)> {
        self.revisions.back().map(|(revision, document)| (*revision, document.as_str()))
    }

    /// Returns the retained configuration documents, oldest first.
    pub fn revisions(&self) -> impl ExactSizeIterator<Item = (u64, &str)> {
        self.revisions.iter().map(|(revision, document)| (*revision, document.as_str()))
    }

    /// Returns the key for client tokens, which one node signs and any other can verify. `None` until it is committed.
    pub const fn signing_key(&self) -> Option<TokenSigningKey> {
        self.signing_key
    }

    /// Returns the epoch that an entry at this log index grants.
    pub const fn epoch(&self, index: u64) -> Epoch {
        Epoch(self.base.saturating_add(index))
    }

    /// Returns a copy without secrets, namely the join tokens and the signing key.
    pub fn without_secrets(&self) -> Self {
        let sites = Sites { edge_tokens: BTreeSet::new(), ..self.sites.clone() };
        let fleet = self.fleet.without_tokens();
        Self { tokens: Tokens::default(), signing_key: None, sites, fleet, pool: Pool::default(), ..self.clone() }
    }

    /// Returns a copy without secrets in which `node` is the only core node and no path has an owner. Future epochs
    /// exceed both `base` and all epochs granted so far.
    ///
    /// The edges never voted, so they stay members. But if `node` is new, the state is a backup, whose edges may have
    /// been removed since: they await approval.
    pub fn alone(&self, node: NodeId, facts: &MemberInfo, base: u64) -> Self {
        let highest = self.paths.iter().map(|(_, ownership)| ownership.epoch.0).max().unwrap_or(0);
        let mut state = self.without_secrets();
        state.base = state.base.max(base).max(highest + 1);
        let is_restored = self.members.get(node).is_none();
        for (other, member) in self.members.iter() {
            match other {
                _ if other == node => {}
                _ if self.is_in_pool(other) => _ = state.forget_pool_node(other),
                _ if !self.is_edge(other) => _ = state.members.remove(other),
                _ if is_restored => state.await_return(other),
                _ => _ = state.members.down(other, member.incarnation),
            }
            state.lose(other, EntryResponse::Done);
        }
        state.sites.finds.clear();
        state.sites.edges.remove(&node);
        state.fleet.edges.remove(&node);
        if is_restored {
            state.members.join(node, facts, 1);
        }
        state
    }

    /// Applies the entry at `index`, which must be higher than all earlier indexes. Never fails: an invalid entry is
    /// refused and changes nothing.
    pub fn apply(&mut self, index: u64, entry: &Entry) -> EntryResponse {
        self.paths.begin();
        match entry {
            Entry::RaiseBase { base } => {
                self.base = self.base.max(*base);
                EntryResponse::Done
            }
            Entry::RaiseLevel { level } => self.raise_level(*level),
            Entry::Join { node, .. } if self.is_reserved_for_pool(*node) => {
                EntryResponse::Refused(EntryRefusal::BadToken)
            }
            Entry::Join { node, facts, token } => self.join(*node, facts, *token),
            Entry::Remove { node } => self.remove(*node),
            Entry::NodeUp { facts, .. } if facts.level < self.level => EntryResponse::Refused(EntryRefusal::TooOld),
            Entry::NodeUp { node, incarnation, facts } => self.node_up(*node, *incarnation, facts),
            Entry::NodeDown { node, incarnation, plan } => self.node_down(index, *node, *incarnation, plan),
            Entry::Drain { node, incarnation, drained } => self.members.drain(*node, *incarnation, *drained),
            Entry::Claim { id, path, kind, now_micros, take_over } => {
                self.once(*id, |state| state.claim(index, *id, path, *kind, *now_micros, *take_over))
            }
            Entry::Release { path, epoch } => done(self.paths.release(path, *epoch)),
            Entry::Forget { path, epoch } => done(self.paths.forget(path, *epoch)),
            Entry::AddStandby { id, path, rank } => self.add_standby(*id, path, *rank),
            Entry::RemoveStandby { id, path } => done(self.paths.remove_standby(path, *id)),
            Entry::Promote { path, epoch, id } => self.once(*id, |state| state.promote(index, path, *epoch, *id)),
            Entry::AddToken { hash, expires_micros } => self.tokens.add(*hash, *expires_micros),
            Entry::Configure { expected, document } => self.configure(index, *expected, document),
            Entry::Amend(amendment) => self.amend(index, amendment),
            Entry::Seal { key } => {
                self.signing_key.get_or_insert(*key);
                EntryResponse::Done
            }
            Entry::AddEdgeToken { hash, expires_micros } => self.add_edge_token(*hash, *expires_micros),
            Entry::Fleet(change) => self.change_fleet(change),
            Entry::Pool(change) => self.change_pool(change),
            Entry::SourceFound { node, .. } if self.members.get(*node).is_none() => {
                EntryResponse::Refused(EntryRefusal::NotAMember)
            }
            Entry::SourceFound { path, node, failures } => {
                self.sites.record_find(index, path, *node, failures);
                EntryResponse::Done
            }
            #[cfg(debug_assertions)]
            Entry::NextLevel(entry) => {
                tracing::info!(term = entry.term, "an entry of the next level was agreed on");
                EntryResponse::Done
            }
        }
    }

    /// Returns a node's standby registrations that can never be promoted because their claim id has already been
    /// decided: a promotion had an outdated epoch, or the id has expired.
    pub(crate) fn spent_standbys(&self, node: NodeId) -> Vec<(PathName, ClaimId)> {
        let spent = |path: &PathName| {
            let standby = self.paths.get(path)?.standbys.iter().find(|standby| standby.claim.node == node)?;
            self.claims.decided(standby.claim).map(|_| (path.clone(), standby.claim))
        };
        self.paths.with_standbys_concerning(node).filter_map(spent).collect()
    }

    /// Whether a claim can never be granted, because it has been decided.
    pub(crate) fn is_spent(&self, claim: ClaimId) -> bool {
        self.claims.decided(claim).is_some()
    }

    /// Decides a claim once, and returns the same result whenever it is proposed again.
    fn once(&mut self, id: ClaimId, decide: impl FnOnce(&mut Self) -> Result<Epoch, EntryRefusal>) -> EntryResponse {
        // Refuse claims from an old process, so that they do not displace the results of the current one.
        match self.members.get(id.node) {
            None => return EntryResponse::Refused(EntryRefusal::NotAMember),
            Some(member) if member.incarnation != id.incarnation => {
                return EntryResponse::Refused(EntryRefusal::OtherIncarnation);
            }
            Some(_) => {}
        }
        if let Some(answer) = self.claims.decided(id) {
            return answer;
        }
        let answer = decide(self).map_or_else(EntryResponse::Refused, EntryResponse::Owned);
        self.claims.decide(id, answer, self.sites.claims_remembered(self.level, id.node));
        answer
    }

    fn claim(
        &mut self,
        index: u64,
        id: ClaimId,
        path: &PathName,
        kind: PublisherKind,
        now_micros: i64,
        take_over: bool,
    ) -> Result<Epoch, EntryRefusal> {
        self.members.check_serving(id.node, id.incarnation)?;
        if self.is_in_pool(id.node) && !path.is_transcoded() {
            return Err(EntryRefusal::NotFromPool);
        }
        if let Some(owner) = self.paths.get(path).and_then(|ownership| ownership.owner_node())
            && owner != id.node
            && !take_over
        {
            return Err(EntryRefusal::Owned(owner));
        }
        let epoch = self.epoch(index);
        self.paths.own(path, Owner { claim: id, kind }, epoch, now_micros)?;
        Ok(epoch)
    }

    fn promote(&mut self, index: u64, path: &PathName, epoch: Epoch, id: ClaimId) -> Result<Epoch, EntryRefusal> {
        self.members.check_serving(id.node, id.incarnation)?;
        let ownership = self.paths.at(path, epoch)?;
        let waits = ownership.standbys.iter().any(|standby| standby.claim == id);
        if !waits {
            return Err(EntryRefusal::OtherEpoch);
        }
        let born_micros = ownership.born_micros;
        // The standby of a source pulls it too.
        let kind = match ownership.owner {
            Some(owner) if self.level >= SEAM_LEVEL => owner.kind,
            _ => PublisherKind::Pushed,
        };
        let next = self.epoch(index);
        self.paths.own(path, Owner { claim: id, kind }, next, born_micros)?;
        Ok(next)
    }

    fn add_standby(&mut self, id: ClaimId, path: &PathName, rank: u8) -> EntryResponse {
        let serving = self.members.check_serving(id.node, id.incarnation);
        done(serving.and_then(|()| self.paths.add_standby(path, Standby { claim: id, rank })))
    }

    pub(super) fn remove(&mut self, node: NodeId) -> EntryResponse {
        if self.is_in_pool(node) {
            return self.forget_pool_node(node);
        }
        let answer = self.members.remove(node);
        let has_had_log = self.fleet.edges.remove(&node).is_none_or(|edge| edge.has_had_log);
        if self.sites.remove(node) && has_had_log {
            // The edge may have been stolen, and its disk has this key. The remaining nodes propose a new one.
            self.signing_key = None;
        }
        self.lose(node, answer)
    }

    fn node_up(&mut self, node: NodeId, incarnation: u64, facts: &MemberInfo) -> EntryResponse {
        let mut facts = facts.clone();
        if let Some(joined) = self.members.get(node).filter(|_| self.is_edge(node)) {
            // These decide which sources an edge gets, so it cannot change them.
            (facts.name, facts.zone, facts.witness) = (joined.facts.name.clone(), joined.facts.zone.clone(), false);
        }
        if self.is_in_pool(node)
            && let Some(joined) = self.members.get(node)
        {
            // It is still the process that joined, and the node that admitted it may have completed its address.
            facts = joined.facts.clone();
        }
        let answer = self.members.up(node, incarnation, &facts);
        self.lose(node, answer)
    }

    fn node_down(&mut self, index: u64, node: NodeId, incarnation: u64, plan: &[PathMove]) -> EntryResponse {
        let answer = self.members.down(node, incarnation);
        if answer != EntryResponse::Done {
            return answer;
        }
        let owned: Vec<(PathName, Epoch, PublisherKind)> = (self.paths.owned_by(node))
            .filter_map(|(path, ownership)| Some((path.clone(), ownership.epoch, ownership.owner?.kind)))
            .collect();
        self.lose(node, answer);
        for planned in plan {
            let is_its = owned.iter().find(|(path, epoch, _)| *path == planned.path && *epoch == planned.epoch);
            if let Some((_, _, kind)) = is_its {
                self.hand_over(index, planned, *kind);
            }
        }
        answer
    }

    /// Moves a dead node's path to its planned owner. If that node cannot take it, the path stays unowned until
    /// claimed.
    fn hand_over(&mut self, index: u64, planned: &PathMove, kind: PublisherKind) {
        let PathMove { path, epoch, to, claim } = planned;
        if claim.node == *to {
            self.once(*claim, |state| {
                state.members.check_serving(claim.node, claim.incarnation)?;
                let born_micros = state.paths.at(path, *epoch)?.born_micros;
                let next = state.epoch(index);
                state.paths.own(path, Owner { claim: *claim, kind }, next, born_micros)?;
                Ok(next)
            });
        }
    }

    /// Drops a departed process's paths, standbys and claim results, if the entry that reported it succeeded.
    pub(super) fn lose(&mut self, node: NodeId, answer: EntryResponse) -> EntryResponse {
        if answer == EntryResponse::Done {
            self.paths.take_from(node);
            self.claims.forget(node);
        }
        answer
    }

    fn join(&mut self, node: NodeId, facts: &MemberInfo, token: Option<PresentedToken>) -> EntryResponse {
        if let Some(answer) = token.and_then(|token| self.join_fleet(node, facts, &token)) {
            return answer;
        }
        if let Some(invitation) = token {
            // A retry from a node that was admitted but did not receive the response.
            let waits = self.members.get(node).is_some_and(|member| member.state == MemberState::Joined);
            if waits && self.tokens.was_spent(&invitation, node) {
                return EntryResponse::Done;
            }
            if let Err(refusal) = self.tokens.check(&invitation) {
                return EntryResponse::Refused(refusal);
            }
        }
        if facts.level < self.level {
            return EntryResponse::Refused(EntryRefusal::BadLevel);
        }
        let is_edge = token.is_some_and(|token| self.sites.edge_tokens.contains(&token.hash));
        if is_edge && let Err(refusal) = self.check_edge(node, facts) {
            return EntryResponse::Refused(refusal);
        }
        let answer = self.members.join(node, facts, self.sites.members_max(self.level, is_edge));
        if let (EntryResponse::Done, Some(invitation)) = (answer, token) {
            self.tokens.spend(&invitation, node);
            if self.sites.edge_tokens.remove(&invitation.hash) {
                self.sites.edges.insert(node);
            }
        }
        answer
    }

    fn check_edge(&self, node: NodeId, facts: &MemberInfo) -> Result<(), EntryRefusal> {
        // A valid token also gets an absent member a new certificate. An edge's token must not get that of a core node.
        if self.is_core(node) {
            return Err(EntryRefusal::BadToken);
        }
        let is_name_used = self.members.iter().any(|(_, member)| member.facts.name == facts.name);
        if is_name_used && !self.is_edge(node) { Err(EntryRefusal::NameUsed) } else { Ok(()) }
    }

    fn raise_level(&mut self, level: u32) -> EntryResponse {
        if level <= self.level || self.members.common_level().is_none_or(|common| level > common) {
            return EntryResponse::Refused(EntryRefusal::BadLevel);
        }
        self.level = level;
        EntryResponse::Done
    }

    fn configure(&mut self, index: u64, expected: u64, document: &str) -> EntryResponse {
        let revision = self.revision();
        if revision != expected {
            return EntryResponse::Refused(EntryRefusal::OtherRevision(revision));
        }
        if self.config_items.is_some() {
            return EntryResponse::Refused(EntryRefusal::BadLevel);
        }
        if document.len() > DOCUMENT_BYTES_MAX {
            return EntryResponse::Refused(EntryRefusal::TooMany);
        }
        // A restore restarts the log, so its indexes can be below the retained revisions.
        let next = index.max(revision + 1);
        self.revisions.retain(|(_, text)| !is_minor_document(text));
        self.revisions.push_back((next, document.to_owned()));
        self.trim_documents();
        EntryResponse::Revision(next)
    }

    fn amend(&mut self, index: u64, amendment: &Amendment) -> EntryResponse {
        if self.level < SCALE_LEVEL {
            return EntryResponse::Refused(EntryRefusal::BadLevel);
        }
        let current = self.revision();
        let answer = self.config_items.get_or_insert_default().amend(current, index.max(current + 1), amendment);
        // A refused first amendment leaves the configuration in its document.
        self.config_items.take_if(|items| items.revisions().len() == 0);
        self.trim_documents();
        answer.map_or_else(EntryResponse::Refused, EntryResponse::Revision)
    }

    /// Drops the documents that newer revisions have pushed out of the history.
    fn trim_documents(&mut self) {
        let items = self.config_items.as_ref().filter(|_| !self.revisions.is_empty());
        let (newer, newer_bytes) = items.map_or((0, 0), |items| (items.major().count(), items.revision_bytes()));
        let bytes = |revisions: &VecDeque<(u64, String)>| revisions.iter().map(|(_, text)| text.len()).sum::<usize>();
        let minor = self.revisions.back().is_some_and(|(_, text)| is_minor_document(text));
        while !self.revisions.is_empty()
            && (self.revisions.len() + newer > REVISIONS_KEPT + usize::from(minor)
                || bytes(&self.revisions) + newer_bytes > REVISIONS_BYTES_MAX)
        {
            self.revisions.pop_front();
        }
    }
}

pub(super) fn done(result: Result<(), EntryRefusal>) -> EntryResponse {
    result.map_or_else(EntryResponse::Refused, |()| EntryResponse::Done)
}
