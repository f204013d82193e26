//! The shared configuration as a map of items, with a history of changes.
//!
//! A change costs what it changes: each revision keeps only the earlier values of its own items, and an old revision is
//! rebuilt by undoing the newer ones.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bincode::{Decode, Encode};
use weft_proto::wire::entry::{Amendment, EntryRefusal, ItemChange};

use super::minor::is_minor_note;
use crate::limits::{AMENDMENTS_KEPT, ITEMS_BYTES_MAX, MINOR_AMENDMENTS_KEPT, REVISIONS_BYTES_MAX};

/// The items of the configuration and their recent revisions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ConfigItems {
    items: BTreeMap<Arc<str>, Arc<str>>,
    item_bytes: usize,
    /// Oldest first.
    revisions: VecDeque<ItemRevision>,
    revision_bytes: usize,
}

/// A committed amendment.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
struct ItemRevision {
    number: u64,
    /// The amendment, with the values that its items had before. The oldest revision has no items.
    undo: Amendment,
}

impl ConfigItems {
    /// Returns the number and note of each kept revision, oldest first.
    pub fn revisions(&self) -> impl DoubleEndedIterator<Item = (u64, &str)> + ExactSizeIterator {
        self.revisions.iter().map(|revision| (revision.number, revision.undo.note.as_str()))
    }

    /// Like [`Self::revisions`], without the minor ones.
    pub(super) fn major(&self) -> impl DoubleEndedIterator<Item = (u64, &str)> {
        self.revisions().filter(|(_, note)| !is_minor_note(note))
    }

    /// Returns the oldest kept revision, if revisions between `since` and it have been dropped.
    pub(super) fn oldest_after_gap(&self, since: u64) -> Option<u64> {
        self.revisions.front().filter(|oldest| oldest.undo.expected != since).map(|oldest| oldest.number)
    }

    /// Returns the note of a kept revision.
    pub fn note(&self, revision: u64) -> Option<&str> {
        Some(&self.revisions[self.position(revision)?].undo.note)
    }

    /// Returns all items of a kept revision, sorted by key.
    pub fn at(&self, revision: u64) -> Option<Vec<ItemChange>> {
        let mut items = self.items.clone();
        for (key, value) in self.after(revision)?.rev().flat_map(|later| later.undo.items.iter().rev()) {
            set(&mut items, key, value.as_ref());
        }
        Some(items.into_iter().map(|(key, value)| (key, Some(value))).collect())
    }

    /// Returns the current values of the items that have changed since a kept revision, sorted by key.
    pub fn changes_since(&self, revision: u64) -> Option<Vec<ItemChange>> {
        let keys: BTreeSet<_> = self.after(revision)?.flat_map(|later| &later.undo.items).map(|(key, _)| key).collect();
        Some(keys.into_iter().map(|key| (key.clone(), self.items.get(key).cloned())).collect())
    }

    /// Returns the revision that carried out a request, and the request's fingerprint.
    pub fn request(&self, id: &str) -> Option<(u64, &str)> {
        self.revisions.iter().rev().find_map(|revision| {
            let (_, fingerprint) = revision.undo.requests.iter().find(|(known, _)| known == id)?;
            Some((revision.number, fingerprint.as_str()))
        })
    }

    /// Applies changes as the only revision. An edge keeps no earlier values, which may be secrets of a wider scope.
    pub(super) fn without_history(mut self, number: u64, changes: &[ItemChange]) -> Self {
        self.replace(changes.iter());
        let revisions = [ItemRevision { number, undo: Amendment::default() }].into();
        Self { revisions, revision_bytes: 0, ..self }
    }

    /// Returns the size of the history.
    pub(super) const fn revision_bytes(&self) -> usize {
        self.revision_bytes
    }

    /// Applies an amendment to revision `current`, as revision `next`. Returns the revision that contains it, which is
    /// an earlier one if it was proposed twice.
    pub(super) fn amend(&mut self, current: u64, next: u64, amendment: &Amendment) -> Result<u64, EntryRefusal> {
        if amendment.expected != current {
            if let Some((revision, _)) = amendment.requests.first().and_then(|(id, _)| self.request(id)) {
                return Ok(revision);
            }
            if self.conflicts(amendment) {
                return Err(EntryRefusal::OtherRevision(current));
            }
        }
        let before = self.replace(amendment.items.iter());
        if self.item_bytes > ITEMS_BYTES_MAX {
            self.replace(before.iter().rev());
            return Err(EntryRefusal::TooMany);
        }
        let Amendment { expected, is_exclusive, requests, note, .. } = amendment;
        let (expected, is_exclusive, requests, note) = (*expected, *is_exclusive, requests.clone(), note.clone());
        let undo = Amendment { expected, is_exclusive, requests, note, items: before };
        self.revision_bytes += undo.bytes();
        self.revisions.push_back(ItemRevision { number: next, undo });
        if is_minor_note(&amendment.note) {
            self.fold_minor();
        }
        self.trim();
        Ok(next)
    }

    /// Whether a revision that the author did not see could invalidate the amendment.
    fn conflicts(&self, amendment: &Amendment) -> bool {
        let Some(mut unseen) = self.after(amendment.expected).filter(|_| !amendment.is_exclusive) else { return true };
        let keys: BTreeSet<_> = amendment.items.iter().map(|(key, _)| key).collect();
        unseen.any(|other| other.undo.is_exclusive || other.undo.items.iter().any(|(key, _)| keys.contains(key)))
    }

    /// Sets items and returns their earlier values.
    fn replace<'a>(&mut self, changes: impl Iterator<Item = &'a ItemChange>) -> Vec<ItemChange> {
        let replace = |(key, value): &ItemChange| {
            let bytes = |value: Option<&Arc<str>>| value.map_or(0, |value| key.len() + value.len());
            let before = set(&mut self.items, key, value.as_ref());
            self.item_bytes = (self.item_bytes + bytes(value.as_ref())).saturating_sub(bytes(before.as_ref()));
            (key.clone(), before)
        };
        changes.map(replace).collect()
    }

    /// Merges all but the newest minor revisions into those that follow them.
    ///
    /// Nodes of releases that keep them decide every amendment alike: one that is based on a merged revision, or on an
    /// earlier one, conflicts with the exclusive ones that remain.
    fn fold_minor(&mut self) {
        let is_foldable = |revision: &ItemRevision| revision.undo.is_exclusive && is_minor_note(&revision.undo.note);
        let newest_first = (1..self.revisions.len()).rev().filter(|at| is_foldable(&self.revisions[*at]));
        for at in newest_first.skip(MINOR_AMENDMENTS_KEPT).collect::<Vec<_>>() {
            let Some(ItemRevision { undo: folded, .. }) = self.revisions.remove(at) else { continue };
            let next = &mut self.revisions[at].undo;
            self.revision_bytes = self.revision_bytes.saturating_sub(folded.bytes() + next.bytes());
            next.items.retain(|(key, _)| folded.items.iter().all(|(other, _)| other != key));
            next.items.extend(folded.items);
            self.revision_bytes += next.bytes();
        }
    }

    /// Drops old revisions, but never the one before the newest.
    fn trim(&mut self) {
        while let Some(oldest) = self.revisions.front_mut() {
            // Nothing older is kept, so nobody can undo this revision.
            self.revision_bytes = self.revision_bytes.saturating_sub(oldest.undo.bytes());
            oldest.undo.items = Vec::new();
            let bytes = oldest.undo.bytes();
            let is_over = self.revisions.len() > AMENDMENTS_KEPT || self.revision_bytes + bytes > REVISIONS_BYTES_MAX;
            if !is_over || self.revisions.len() <= 2 {
                self.revision_bytes += bytes;
                return;
            }
            self.revisions.pop_front();
        }
    }

    fn position(&self, revision: u64) -> Option<usize> {
        self.revisions.binary_search_by_key(&revision, |known| known.number).ok()
    }

    /// Returns the revisions that follow a kept one.
    fn after(&self, revision: u64) -> Option<impl DoubleEndedIterator<Item = &ItemRevision>> {
        Some(self.revisions.range(self.position(revision)? + 1..))
    }
}

fn set(items: &mut BTreeMap<Arc<str>, Arc<str>>, key: &Arc<str>, value: Option<&Arc<str>>) -> Option<Arc<str>> {
    match value {
        Some(value) => items.insert(key.clone(), value.clone()),
        None => items.remove(key),
    }
}
