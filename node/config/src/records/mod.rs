//! The records beside the settings. Only its own routes make a record, so no file, import or PATCH can revive or
//! erase one.
//!
//! `stored` puts the records under the keys where every release looks for them.

pub(crate) mod history;
pub(crate) mod protections;
pub(crate) mod renames;
mod stored;

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;
use weft_proto::id::PathName;

use self::history::{PastName, RemovedCamera, name_history};
use self::protections::Protection;
use self::renames::PathRename;
use crate::keys::shared::SharedConfig;
use crate::settings::auth::{AccessLink, AuthConfig, SavedLogin};
use crate::settings::paths::Paths;

/// The records of a cluster, or of a standalone node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Records {
    /// The links. Some may have expired.
    pub links: Vec<AccessLink>,
    /// The saved logins.
    pub logins: Vec<SavedLogin>,
    /// The protected intervals, with their notes.
    pub protections: Vec<Protection>,
    /// The original id of each edited user, by the id that its entry would have now.
    pub(crate) user_ids: BTreeMap<Uuid, Uuid>,
    /// Earlier names of paths that still have permissions or links for playback.
    pub(crate) former_paths: BTreeSet<String>,
    /// The latest renames, oldest first.
    pub(crate) renames: Vec<PathRename>,
    /// The dates of renames, also for names that are in use again. Oldest first.
    pub(crate) past_names: Vec<PastName>,
    /// The latest removed cameras that had a title, oldest first.
    pub(crate) removed: Vec<RemovedCamera>,
}

/// Everything that a commit can change.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Contents {
    /// The settings.
    pub shared: SharedConfig,
    /// The records.
    pub records: Records,
}

impl Records {
    /// Gives the paths the records that concern footage.
    pub(crate) fn apply_to(&self, paths: &mut Paths) {
        paths.set_history(name_history(&self.renames, &self.past_names));
        let mut protections = BTreeMap::<_, Vec<_>>::new();
        for protection in &self.protections {
            if let Ok(path) = PathName::new(&protection.path) {
                protections.entry(path).or_default().push(protection.interval());
            }
        }
        paths.set_protections(protections);
    }

    /// Deletes the links whose makers could no longer make them, and the logins whose passwords have changed.
    pub(crate) fn retain_upheld(&mut self, auth: &AuthConfig) {
        self.links.retain(|link| link.is_upheld(auth));
        self.logins.retain(|login| auth.users().iter().any(|user| login.is_of(user)));
    }
}
