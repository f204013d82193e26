//! The ownership records of all paths.

use std::collections::BTreeMap;

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use weft_proto::id::{Epoch, PathName};

use weft_proto::wire::entry::{ClaimId, EntryRefusal, NodeId};

use super::index::PathIndex;
use super::record::{Owner, PathRecord, Standby};
use crate::limits::{PATHS_MAX, STANDBYS_MAX};

/// All known paths.
#[derive(Clone, Debug, Default)]
pub struct Paths {
    paths: BTreeMap<PathName, PathRecord>,
    index: PathIndex,
    /// The paths that the last entry changed.
    changed: Vec<PathName>,
    /// The changed paths that lost an owner, with that owner's claim.
    displaced: Vec<(PathName, ClaimId)>,
}

/// Compares only the records: `index` is derived from them, and the rest is transient.
impl PartialEq for Paths {
    fn eq(&self, other: &Self) -> bool {
        self.paths == other.paths
    }
}

impl Eq for Paths {}

impl Encode for Paths {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        self.paths.encode(encoder)
    }
}

impl<Context> Decode<Context> for Paths {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let paths = BTreeMap::decode(decoder)?;
        let index = PathIndex::of(&paths);
        Ok(Self { paths, index, changed: Vec::new(), displaced: Vec::new() })
    }
}

bincode::impl_borrow_decode!(Paths);

impl Paths {
    /// Looks up a path.
    pub fn get(&self, path: &PathName) -> Option<&PathRecord> {
        self.paths.get(path)
    }

    /// Iterates over all paths, sorted by name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&PathName, &PathRecord)> {
        self.paths.iter()
    }

    /// Returns the paths that a node owns, sorted by name.
    pub fn owned_by(&self, node: NodeId) -> impl Iterator<Item = (&PathName, &PathRecord)> {
        self.index.owned_by(node).filter_map(|path| self.paths.get_key_value(path))
    }

    /// Returns the paths of a node that have standbys on other nodes.
    pub(crate) fn awaited_of(&self, node: NodeId) -> impl Iterator<Item = &PathName> {
        let is_its = move |path: &&PathName| self.get(path).is_some_and(|known| known.owner_node() == Some(node));
        self.index.awaited().filter(is_its)
    }

    /// Like [`Self::awaited_of`], plus the paths for which the node itself has registered a standby.
    pub(crate) fn with_standbys_concerning(&self, node: NodeId) -> impl Iterator<Item = &PathName> {
        self.awaited_of(node).chain(self.index.awaited_by(node))
    }

    /// Returns the standbys of all paths. Some may be listed twice.
    pub(crate) fn standbys(&self) -> impl Iterator<Item = (&PathName, ClaimId)> {
        let records = self.index.awaited().filter_map(|path| self.paths.get_key_value(path));
        records.flat_map(|(path, record)| record.standbys.iter().map(move |standby| (path, standby.claim)))
    }

    /// Returns the number of paths that a node owns.
    pub fn owned_count(&self, node: NodeId) -> usize {
        self.index.count(node)
    }

    /// Returns the paths that have no owner, sorted by name.
    pub fn idle(&self) -> impl Iterator<Item = (&PathName, &PathRecord)> {
        self.index.idle().filter_map(|path| self.paths.get_key_value(path))
    }

    /// Returns the paths that the last entry changed or removed.
    pub fn changed(&self) -> &[PathName] {
        &self.changed
    }

    /// Returns the paths that the last entry took from an owner, with that owner's claim.
    pub(crate) fn displaced(&self) -> &[(PathName, ClaimId)] {
        &self.displaced
    }

    /// Clears the change list before an entry is applied.
    pub(super) fn begin(&mut self) {
        self.changed.clear();
        self.displaced.clear();
    }

    /// Modifies an existing path and updates the index.
    fn edit<R>(&mut self, path: &PathName, change: impl FnOnce(&mut PathRecord) -> R) -> Option<R> {
        let Self { paths, index, changed, displaced } = self;
        let ownership = paths.get_mut(path)?;
        index.remove(path, ownership);
        let before = ownership.owner;
        let result = change(ownership);
        displaced.extend(before.filter(|_| before != ownership.owner).map(|owner| (path.clone(), owner.claim)));
        index.add(path, ownership);
        changed.push(path.clone());
        Some(result)
    }

    /// Replaces or removes a path's record, in a view.
    pub(super) fn put(&mut self, path: &PathName, record: Option<PathRecord>) {
        if let Some(before) = self.paths.remove(path) {
            self.index.remove(path, &before);
        }
        if let Some(record) = record {
            self.index.add(path, &record);
            self.paths.insert(path.clone(), record);
        }
        self.changed.push(path.clone());
    }

    /// Assigns a path to a new owner, replacing any previous one.
    pub(super) fn own(
        &mut self,
        path: &PathName,
        owner: Owner,
        epoch: Epoch,
        now_micros: i64,
    ) -> Result<(), EntryRefusal> {
        if !self.paths.contains_key(path) {
            if self.paths.len() >= PATHS_MAX {
                return Err(EntryRefusal::TooMany);
            }
            let fresh = PathRecord { epoch, owner: None, born_micros: now_micros, standbys: Vec::new() };
            self.index.add(path, &fresh);
            self.paths.insert(path.clone(), fresh);
        }
        self.edit(path, |ownership| {
            ownership.epoch = epoch;
            ownership.owner = Some(owner);
            // The owner cannot also be a standby.
            ownership.standbys.retain(|standby| standby.claim.node != owner.claim.node);
        });
        Ok(())
    }

    /// Returns the path's record if it has this epoch.
    pub(super) fn at(&self, path: &PathName, epoch: Epoch) -> Result<&PathRecord, EntryRefusal> {
        self.paths.get(path).filter(|ownership| ownership.epoch == epoch).ok_or(EntryRefusal::OtherEpoch)
    }

    /// Clears the path's owner.
    pub(super) fn release(&mut self, path: &PathName, epoch: Epoch) -> Result<(), EntryRefusal> {
        self.at(path, epoch)?;
        self.edit(path, |ownership| ownership.owner = None);
        Ok(())
    }

    /// Removes a path that has no owner.
    pub(super) fn forget(&mut self, path: &PathName, epoch: Epoch) -> Result<(), EntryRefusal> {
        if self.at(path, epoch)?.owner.is_some() {
            return Err(EntryRefusal::OtherEpoch);
        }
        if let Some(ownership) = self.paths.remove(path) {
            self.index.remove(path, &ownership);
            self.changed.push(path.clone());
        }
        Ok(())
    }

    /// Releases all of a node's paths and removes its standbys.
    pub(super) fn take_from(&mut self, node: NodeId) {
        let its: Vec<PathName> = self.index.owned_by(node).chain(self.index.awaited_by(node)).cloned().collect();
        for path in its {
            self.edit(&path, |ownership| {
                ownership.owner = ownership.owner.filter(|owner| owner.claim.node != node);
                ownership.standbys.retain(|standby| standby.claim.node != node);
            });
        }
    }

    /// Registers a standby. A second claim from the same node replaces the first.
    pub(super) fn add_standby(&mut self, path: &PathName, standby: Standby) -> Result<(), EntryRefusal> {
        let ownership = self.paths.get(path).ok_or(EntryRefusal::OtherEpoch)?;
        let Some(owner) = ownership.owner_node() else { return Err(EntryRefusal::OtherEpoch) };
        if owner == standby.claim.node {
            return Err(EntryRefusal::Owned(owner));
        }
        let others = ownership.standbys.iter().filter(|known| known.claim.node != standby.claim.node);
        if others.count() >= STANDBYS_MAX {
            return Err(EntryRefusal::TooMany);
        }
        self.edit(path, |ownership| {
            ownership.standbys.retain(|known| known.claim.node != standby.claim.node);
            let at = ownership.standbys.partition_point(|known| known.rank <= standby.rank);
            ownership.standbys.insert(at, standby);
        });
        Ok(())
    }

    pub(super) fn remove_standby(&mut self, path: &PathName, id: ClaimId) -> Result<(), EntryRefusal> {
        let ownership = self.paths.get(path).ok_or(EntryRefusal::OtherEpoch)?;
        if ownership.standbys.iter().all(|standby| standby.claim != id) {
            return Err(EntryRefusal::OtherEpoch);
        }
        self.edit(path, |ownership| ownership.standbys.retain(|standby| standby.claim != id));
        Ok(())
    }

    /// Whether the index matches a full scan of the paths.
    #[cfg(test)]
    pub(super) fn is_indexed(&self) -> bool {
        self.index == PathIndex::of(&self.paths)
    }
}
