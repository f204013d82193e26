//! An edge's view: the part of the replicated state that it needs and may see, and the updates that keep it current.
//!
//! A view is a [`State`] like any other, so the rest of an edge does not know the difference. It has the core nodes, the
//! edges with which it may share a path, the records of the paths in its scope, and the settings that were chosen for
//! it. It has no tokens, claim results or earlier revisions.

use std::collections::BTreeSet;
use std::sync::Arc;

use bincode::{Decode, Encode};
use sha2::{Digest as _, Sha256};
use weft_proto::id::PathName;
use weft_proto::wire::entry::{ItemChange, NodeId, TokenSigningKey};

use super::config_items::ConfigItems;
use super::fleet_records::EdgeRecord;
use super::members::MemberRecord;
use super::record::PathRecord;
use super::sites::SourceFind;
use super::state::State;

/// The items of the shared configuration that one edge gets.
#[derive(Debug, PartialEq, Eq)]
pub struct EdgeSettings {
    revision: u64,
    /// Sorted by key.
    items: Vec<(Arc<str>, Arc<str>)>,
    digest: [u8; 16],
}

impl EdgeSettings {
    /// Takes the items that were derived from a revision, which is 0 if the cluster has no configuration. Equal inputs
    /// must give equal items on every core node, or an edge fetches them again whenever it turns to another.
    pub fn new(revision: u64, mut items: Vec<(Arc<str>, Arc<str>)>) -> Self {
        items.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        let mut hasher = Sha256::new();
        for text in items.iter().flat_map(|(key, value)| [key, value]) {
            hasher.update((text.len() as u64).to_le_bytes());
            hasher.update(text.as_bytes());
        }
        Self { revision, items, digest: hasher.finalize().first_chunk().copied().unwrap_or_default() }
    }

    /// Returns the items, sorted by key.
    pub fn items(&self) -> &[(Arc<str>, Arc<str>)] {
        &self.items
    }

    pub(crate) const fn digest(&self) -> [u8; 16] {
        self.digest
    }

    /// Returns the change from the settings that an edge has, if they are known.
    pub(crate) fn change_from(&self, before: Option<&Self>) -> SettingsChange {
        let value_in = |settings: &Self, key| {
            let at = settings.items.binary_search_by(|(other, _)| other.cmp(key)).ok()?;
            Some(settings.items[at].1.clone())
        };
        let set =
            self.items.iter().filter(|(key, value)| before.and_then(|it| value_in(it, key)).as_ref() != Some(value));
        let set = set.map(|(key, value)| (key.clone(), Some(value.clone())));
        let gone = before.iter().flat_map(|before| &before.items).filter(|(key, _)| value_in(self, key).is_none());
        let items = set.chain(gone.map(|(key, _)| (key.clone(), None))).collect();
        SettingsChange { revision: self.revision, is_whole: before.is_none(), items }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct SettingsChange {
    revision: u64,
    is_whole: bool,
    items: Vec<ItemChange>,
}

/// The parts of the state that have changed since an edge's last update.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StateChanges {
    pub(crate) members: BTreeSet<NodeId>,
    pub(crate) paths: BTreeSet<PathName>,
    /// The level or the signing key.
    pub(crate) header: bool,
}

/// The difference between two versions of a view, or a whole view. Records that are `None` are gone.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ViewUpdate {
    is_whole: bool,
    base: u64,
    level: u32,
    signing_key: Option<TokenSigningKey>,
    members: Vec<(NodeId, Option<ViewMember>)>,
    paths: Vec<(PathName, Option<PathRecord>, Option<SourceFind>)>,
    pub(crate) settings: Option<SettingsChange>,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct ViewMember {
    record: MemberRecord,
    edge: Option<EdgeRecord>,
}

impl ViewUpdate {
    pub(crate) const fn is_whole(&self) -> bool {
        self.is_whole
    }

    /// Returns the members that it changes.
    pub(crate) fn members(&self) -> impl Iterator<Item = NodeId> {
        self.members.iter().map(|(node, _)| *node)
    }

    /// Returns the paths that it changes.
    pub(crate) fn paths(&self) -> impl ExactSizeIterator<Item = &PathName> {
        self.paths.iter().map(|(path, ..)| path)
    }
}

impl State {
    /// Whether a member is in an edge's view.
    pub(crate) fn is_visible_to(&self, edge: NodeId, node: NodeId) -> bool {
        node == edge || self.is_trusted(node) || self.scope(edge).may_share(self.scope(node))
    }

    /// Builds an edge's update for these changes, or its whole view, without settings.
    pub(crate) fn view_update(&self, edge: NodeId, changes: Option<StateChanges>) -> ViewUpdate {
        let is_whole = changes.is_none();
        let changes = changes.unwrap_or_else(|| {
            let paths = self.paths.iter().map(|(path, _)| path).chain(self.sites.finds.keys());
            StateChanges {
                members: self
                    .members
                    .iter()
                    .map(|(node, _)| node)
                    .filter(|node| self.is_visible_to(edge, *node))
                    .collect(),
                paths: paths.filter(|path| self.may_use(edge, path)).cloned().collect(),
                header: true,
            }
        });
        let member = |node| {
            let record = self.members.get(node).filter(|_| self.is_visible_to(edge, node))?.clone();
            let edge = self.is_edge(node).then(|| self.fleet.edges.get(&node).cloned().unwrap_or_default());
            Some(ViewMember { record, edge })
        };
        let path = |path: PathName| {
            let (record, find) = (self.paths.get(&path).cloned(), self.source_find(&path).cloned());
            (path, record, find)
        };
        ViewUpdate {
            is_whole,
            base: self.base,
            level: self.level,
            signing_key: self.signing_key.map(|key| edge_key(key, edge)),
            members: changes.members.into_iter().map(|node| (node, member(node))).collect(),
            paths: changes.paths.into_iter().map(path).collect(),
            settings: None,
        }
    }

    /// Applies an update to a view. [`Paths::changed`](super::Paths::changed) then lists its paths.
    pub(crate) fn apply_view(&mut self, update: ViewUpdate) {
        let ViewUpdate { is_whole, base, level, signing_key, members, paths, settings } = update;
        let revision = self.revision();
        if is_whole {
            *self = Self { config_items: self.config_items.take(), ..Self::default() };
        }
        (self.base, self.level, self.signing_key) = (base, level, signing_key);
        for (node, member) in members {
            self.members.take(node);
            self.sites.edges.remove(&node);
            self.fleet.edges.remove(&node);
            let Some(ViewMember { record, edge }) = member else {
                self.sites.finds.retain(|_, find| find.node != node);
                continue;
            };
            self.members.put(node, record);
            if let Some(edge) = edge {
                self.sites.edges.insert(node);
                self.fleet.edges.insert(node, edge);
            }
        }
        self.paths.begin();
        for (path, record, find) in paths {
            self.paths.put(&path, record);
            match find {
                Some(find) => self.sites.finds.insert(path, find),
                None => self.sites.finds.remove(&path),
            };
        }
        if let Some(change) = settings {
            let before = self.config_items.take().filter(|_| !change.is_whole).unwrap_or_default();
            // The same revision has other items for another scope, and a restore turns the revisions back.
            let number = change.revision.max(revision + 1);
            self.config_items =
                (change.revision > 0).then(|| ConfigItems::without_history(before, number, &change.items));
        }
    }
}

/// Derives the key with which an edge signs its viewers' tokens. No other node accepts those.
fn edge_key(key: TokenSigningKey, edge: NodeId) -> TokenSigningKey {
    let key = aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, &key.0);
    let tag = aws_lc_rs::hmac::sign(&key, format!("weft edge key {edge}").as_bytes());
    TokenSigningKey(tag.as_ref().first_chunk().copied().unwrap_or_default())
}
