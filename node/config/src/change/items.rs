//! A [`Document`] as the items that the cluster replicates from protocol level 4 on.
//!
//! Each path is an item under its name. Its value is what the document's text has for that path: the keys in a whole
//! document, and otherwise the edit. The item with the empty key is the document without any paths.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use weft_cluster::ownership::ItemChange;

use super::document::{Document, RevisionInfo};
use crate::keys::stored_keys::{self, StoredKeys};

/// The key of the item that holds everything but the paths. No path has this name.
const SECTIONS: &str = "";

/// A revision's entry in the history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RevisionNote {
    /// Its time, author and summary.
    pub write: RevisionInfo,
    /// Whether its document is whole.
    pub whole: bool,
    /// See [`Document::minor`]. The cluster expects it as the last field.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub minor: bool,
}

impl RevisionNote {
    /// Describes a document.
    pub fn of(document: &Document) -> Self {
        Self { write: document.write.clone(), whole: document.whole.is_some(), minor: document.minor }
    }

    /// Parses a stored note; `None` if it is unreadable.
    pub fn parse(text: &str) -> Option<Self> {
        // An edge gets no notes.
        if text.is_empty() { Some(Self { whole: true, ..Self::default() }) } else { serde_json::from_str(text).ok() }
    }
}

impl Document {
    /// The note to store with this document's items.
    pub fn note(&self) -> String {
        // Cannot fail: it has no maps.
        serde_json::to_string(&RevisionNote::of(self)).unwrap_or_default()
    }

    /// The items that differ from those of `stored`, sorted by key. Only the `touched` paths may differ, unless there
    /// are no items yet or the document has just become whole.
    pub fn changed_items(&self, stored: Option<&Self>, touched: &BTreeSet<String>) -> Vec<ItemChange> {
        let comparable = stored.filter(|stored| stored.whole.is_some() == self.whole.is_some());
        let mut keys = BTreeSet::new();
        match comparable {
            Some(_) => keys.extend(touched.iter().map(String::as_str)),
            None => keys.extend(stored.into_iter().chain([self]).flat_map(Self::path_names)),
        }
        let paths = keys.into_iter().map(|key| (Arc::from(key), self.item(key)));
        let paths = paths.filter(|(key, value)| comparable.is_none_or(|stored| stored.item(key) != *value));
        // They are compared before they are written, because they have all users.
        let has_sections = comparable.is_none_or(|stored| stored.only([]) != self.only([]));
        has_sections.then(|| (SECTIONS.into(), self.item(SECTIONS))).into_iter().chain(paths).collect()
    }

    /// Applies changed items, which are sorted by key. Returns `None` if one is unreadable.
    pub fn with_items(mut self, items: &[ItemChange], note: &str) -> Option<Self> {
        for (key, value) in items {
            match &mut self.whole {
                _ if **key == *SECTIONS => self = self.with_sections(Self::parse(value.as_deref()?)?),
                Some(whole) => {
                    let keys = value.clone().map_or(Some(None), |text| StoredKeys::parse(text).map(Some))?;
                    stored_keys::set(&mut whole.paths, key, keys);
                }
                None => {
                    let edit = value.as_deref().map(serde_json::from_str).transpose().ok()?;
                    stored_keys::set(&mut self.edits.paths, key, edit);
                }
            }
        }
        let RevisionNote { write, minor, .. } = RevisionNote::parse(note)?;
        Some(Self { minor, write, ..self })
    }

    /// The names of the paths among these items.
    pub fn paths_of(items: &[ItemChange]) -> BTreeSet<String> {
        items.iter().filter(|(key, _)| **key != *SECTIONS).map(|(key, _)| key.to_string()).collect()
    }

    /// A copy with only these paths, and without metadata.
    pub fn only<'a>(&self, names: impl IntoIterator<Item = &'a str>) -> Self {
        let records = self.records.clone();
        match &self.whole {
            Some(whole) => Self { whole: Some(whole.only(names)), records, ..Self::default() },
            None => Self { edits: self.edits.only(names), records, ..Self::default() },
        }
    }

    /// Replaces everything but the paths. They are dropped if the kind of document changes.
    fn with_sections(self, mut sections: Self) -> Self {
        match (&mut sections.whole, self.whole) {
            (Some(new), Some(old)) => new.paths = old.paths,
            (None, None) => sections.edits.paths = self.edits.paths,
            _ => {}
        }
        sections
    }

    fn path_names(&self) -> impl Iterator<Item = &str> {
        self.whole.iter().flat_map(|whole| whole.paths.keys()).chain(self.edits.paths.keys()).map(String::as_str)
    }

    fn item(&self, key: &str) -> Option<Arc<str>> {
        match &self.whole {
            _ if key == SECTIONS => Some(self.only([]).text().into()),
            Some(whole) => whole.paths.get(key).map(|keys| keys.text().clone()),
            None => serde_json::to_string(self.edits.paths.get(key)?).ok().map(Arc::from),
        }
    }
}
