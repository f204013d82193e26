//! Tells apart two storages of which one lies inside the other.
//!
//! With `s3://video` and `s3://video/shop`, the folder `shop/door` may be the path `shop/door` of the outer storage, or
//! `door` of the inner one. It belongs to the inner one unless both are this installation's, and the configuration gives
//! more reason for the outer one.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::IgnoredAny;
use weft_base::json;
use weft_config::upload::UploadTarget;
use weft_proto::id::PathName;

use super::catalog::{LAYOUT_FRESHNESS, as_start};
use super::marker::MARKER_KEY;
use super::{Bucket, found};
use crate::files::NOTES_FILE;

const ROOT_LIFETIME: Duration = Duration::from_secs(30);

/// Recent readings, by folder.
#[derive(Default)]
pub(super) struct InnerRoots(Mutex<BTreeMap<String, (Arc<InnerRoot>, Instant)>>);

/// The marker and the notes of an inner storage.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct InnerRoot {
    #[serde(skip)]
    pub(super) is_own: bool,
    paths: BTreeMap<String, IgnoredAny>,
}

/// The reason to believe that a path has uploaded to a storage.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum UploadEvidence {
    None,
    /// A pattern matches it, or the storage's notes name it.
    Indirect,
    /// It has or had an entry of its own.
    Named,
}

impl Bucket {
    /// Whether a path's folder belongs to another storage.
    pub(crate) async fn is_taken(self: &Arc<Self>, path: &PathName) -> io::Result<bool> {
        let name = path.as_str();
        for (slash, _) in name.match_indices('/') {
            let folder = &name[..slash];
            if self.listing(folder, LAYOUT_FRESHNESS).await?.has_marker {
                let root = self.inner_root(folder).await?;
                if !self.outer_wins(&self.target, folder, &root, &name[slash + 1..]) {
                    return Ok(true);
                }
            }
        }
        for outer in self.shared.registry.load_full().0.values() {
            if let Some(folder) = self.target.folder_in(&outer.target).filter(|folder| !folder.is_empty())
                && self.outer_wins(&outer.target, &folder, &*self.inner_root("").await?, name)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(super) async fn inner_root(self: &Arc<Self>, folder: &str) -> io::Result<Arc<InnerRoot>> {
        if let Some((root, _)) = self.inner_roots.0.lock().get(folder).filter(|(_, at)| at.elapsed() < ROOT_LIFETIME) {
            return Ok(root.clone());
        }
        let mut root = InnerRoot::default();
        let start = as_start(folder);
        // An edge cannot read these. Its core node shows it only the markers of other installations.
        let is_relayed = self.call(|store| async move { store.given_claim().await }).await?.is_some();
        if !is_relayed && let Some(marker) = found(self.get_small(&format!("{start}{MARKER_KEY}")).await)? {
            let notes = found(self.get_small(&format!("{start}{NOTES_FILE}")).await)?;
            root = notes.and_then(|notes| json::parse(&notes).ok()).unwrap_or_default();
            let target = if folder.is_empty() { self.target.clone() } else { self.target.join(folder) };
            root.is_own = self.shared.owns(&target, &json::parse(&marker).unwrap_or_default()).await;
        }
        let root = Arc::new(root);
        self.inner_roots.0.lock().insert(folder.to_owned(), (root.clone(), Instant::now()));
        Ok(root)
    }

    /// Decides about `name` in the storage whose root is a `folder` of `outer`.
    fn outer_wins(&self, outer: &UploadTarget, folder: &str, root: &InnerRoot, name: &str) -> bool {
        let noted = if root.paths.contains_key(name) { UploadEvidence::Indirect } else { UploadEvidence::None };
        root.is_own
            && self.evidence(outer, &format!("{folder}/{name}")) > self.evidence(&outer.join(folder), name).max(noted)
    }

    fn evidence(&self, storage: &UploadTarget, name: &str) -> UploadEvidence {
        let config = self.shared.files.config.load();
        let registry = self.shared.registry.load();
        let is_storage = |target: &UploadTarget| target.folder_in(storage).is_some_and(|folder| folder.is_empty());
        let uses_it = |entry: &str| {
            config.paths.record_of_entry(entry).and_then(|record| record.upload()).is_some_and(is_storage)
                || registry
                    .0
                    .values()
                    .any(|known| is_storage(&known.target) && known.former_entries.contains_key(entry))
        };
        match PathName::new(name).ok().and_then(|path| config.paths.record(&path)) {
            _ if uses_it(name) => UploadEvidence::Named,
            Some((pattern, _)) if uses_it(pattern) => UploadEvidence::Indirect,
            _ => UploadEvidence::None,
        }
    }
}
