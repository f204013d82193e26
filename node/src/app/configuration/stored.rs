//! Reads revisions from the replicated state, in either of its two formats.
//!
//! A revision is copied under the state's lock and parsed afterwards, so that parsing never blocks the state machine.

use std::sync::Arc;

use weft_cluster::limits::REVISIONS_KEPT;
use weft_cluster::ownership::{ItemChange, State};
use weft_config::{Document, EffectiveConfig, LoadedConfig, LocalConfig, RevisionNote};

/// A revision that has not been parsed yet.
pub(super) struct StoredRevision {
    pub(super) number: u64,
    /// The newest revision that was not minor when this one was copied.
    settings_number: u64,
    content: StoredContent,
}

enum StoredContent {
    Text(String),
    /// All items.
    Items {
        items: Vec<ItemChange>,
        note: String,
    },
    /// The items that differ from the revision that the reader has.
    Changes {
        items: Vec<ItemChange>,
        note: String,
    },
}

impl StoredRevision {
    /// Copies a revision, if it is still kept.
    pub(super) fn at(state: &State, number: u64) -> Option<Self> {
        let content = match state.revisions().find(|(kept, _)| *kept == number) {
            Some((_, text)) => StoredContent::Text(text.to_owned()),
            None => {
                let items = state.config_items()?;
                StoredContent::Items { items: items.at(number)?, note: items.note(number)?.to_owned() }
            }
        };
        Some(Self { number, settings_number: state.settings_revision(), content })
    }

    /// Copies as little as is needed to get from revision `known` to the newest, if that is another one.
    pub(super) fn after(state: &State, known: u64) -> Option<Self> {
        let number = Some(state.revision()).filter(|newest| *newest > known)?;
        let changes = state.config_items().and_then(|items| {
            Some(StoredContent::Changes { items: items.changes_since(known)?, note: items.note(number)?.to_owned() })
        });
        let settings_number = state.settings_revision();
        changes.map(|content| Self { number, settings_number, content }).or_else(|| Self::at(state, number))
    }

    /// Parses a revision from [`Self::at`]; `None` if it is unreadable.
    pub(super) fn document(&self) -> Option<Document> {
        match &self.content {
            StoredContent::Text(text) => Document::parse(text),
            StoredContent::Items { items, note } => Document::default().with_items(items, note),
            StoredContent::Changes { .. } => None,
        }
    }

    /// Applies a revision from [`Self::after`] to the one that it follows; `None` if it is unreadable.
    pub(super) fn following(&self, known: &EffectiveConfig) -> Option<EffectiveConfig> {
        let changed = match &self.content {
            StoredContent::Changes { items, .. } => Some(Document::paths_of(items)),
            _ => None,
        };
        let mut effective = known.followed_by(self.number, self.document_after(&known.document)?, changed);
        effective.settings_revision = self.settings_number;
        Some(effective)
    }

    /// The configuration of a node with this file at the newest revision, from [`Self::at`]; `None` if it is unreadable.
    pub(super) fn over(&self, loaded: &LoadedConfig) -> Option<EffectiveConfig> {
        let mut effective = EffectiveConfig::of(Arc::new(LocalConfig::of(loaded)), self.number, self.document()?);
        effective.settings_revision = self.settings_number;
        Some(effective)
    }

    /// Like [`Self::following`], for the document alone.
    pub(super) fn document_after(&self, known: &Document) -> Option<Document> {
        match &self.content {
            StoredContent::Changes { items, note } => known.clone().with_items(items, note),
            _ => self.document(),
        }
    }
}

/// Copies the revisions. The returned function parses the notes of the history, oldest first; `None` is an unreadable one.
pub(super) fn history(state: &State) -> impl FnOnce() -> Vec<(u64, Option<RevisionNote>)> + use<> {
    let owned = |(number, text): (u64, &str)| (number, text.to_owned());
    let documents: Vec<_> = state.revisions().map(owned).collect();
    let notes: Vec<_> = state.config_items().into_iter().flat_map(|items| items.revisions()).map(owned).collect();
    move || {
        let describe = |text: &str| Document::parse(text).as_ref().map(RevisionNote::of);
        let documents = documents.iter().map(|(number, text)| (*number, describe(text)));
        let all = documents.chain(notes.iter().map(|(number, text)| (*number, RevisionNote::parse(text))));
        let listed = all.filter(|(_, note)| note.as_ref().is_none_or(|note| !note.minor));
        let mut newest: Vec<_> = listed.rev().take(REVISIONS_KEPT).collect();
        newest.reverse();
        newest
    }
}

/// The configuration that a node with this state and this file would have; `None` if it is unreadable.
pub(crate) fn stored_config(state: &State, loaded: &LoadedConfig) -> Option<EffectiveConfig> {
    match state.revision() {
        0 => Some(EffectiveConfig::of(Arc::new(LocalConfig::of(loaded)), 0, Document::default())),
        newest => StoredRevision::at(state, newest)?.over(loaded),
    }
}
